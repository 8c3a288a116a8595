export function withLazySchemas(script: string): string
