export const pages: ReadonlyArray<{ readonly modules: ReadonlyArray<readonly [path: string, purpose: string, exports?: RegExp]> }>
