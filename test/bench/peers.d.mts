export declare const certFile: string
export declare const keyFile: string
export declare const temporaryFolder: () => string
export declare const remove: (folder: string) => void
export declare const programIn: (clone: string) => string
