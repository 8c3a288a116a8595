type TargetsByPath = Map<string, Array<{ readonly target: string; readonly names: Array<string> | undefined }>>
export function fileOf(path: string, folder: string, ending: string): string
export function releasedPaths(): TargetsByPath
export function movedPaths(): TargetsByPath
