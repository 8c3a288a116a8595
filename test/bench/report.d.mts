export declare const number: (value: number | undefined) => string
export declare const median: (values: ReadonlyArray<number>) => number
