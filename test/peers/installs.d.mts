/** The folders that have a `peers.json`. */
export const suites: ReadonlyArray<string>
/** Installs what a folder pins, unless the cache has it. */
export const install: (suite: string, names?: ReadonlyArray<string>) => void
/** The folder of a peer: conda's programs are in `bin`, Maven's in `jars`, pip's in `python`. Throws if it is not installed. */
export const installed: (name: string) => string
/** The path of the tree's Python, for programs that run in another folder. */
export const pythonPath: () => string
