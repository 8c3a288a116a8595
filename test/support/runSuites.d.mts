export declare const namesLines: (file: { readonly testLines?: ReadonlyArray<number> }) => boolean
