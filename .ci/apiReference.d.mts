export const listPath: string
export function exportList(): string
export function supportedExports(): ReadonlyArray<{
  readonly path: string
  readonly values: ReadonlyArray<string>
  readonly types: ReadonlyArray<string>
}>
