export declare const range: (count: number) => Array<number>
export declare const sum: (numbers: ReadonlyArray<number>) => number
export declare const until: (what: string, isDone: () => boolean, secondsMax?: number) => Promise<void>
export declare const pooled: <A>(count: number, width: number, task: (index: number) => A | Promise<A>) => Promise<Array<A>>
