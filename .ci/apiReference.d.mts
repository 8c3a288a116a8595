export const folder: string
export function apiReference(): Map<string, string>
