export const supportedPaths: ReadonlyArray<string>
export function fileOf(path: string, folder: string, ending: string): string
