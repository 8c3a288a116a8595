export declare const queues: number
export declare const askRoute: (port: number, topic: string) => Promise<void>
export declare const send: (port: number, topic: string, seconds: number, body?: Buffer) => Promise<number>
export declare const consume: (port: number, topic: string, seconds: number) => Promise<number>
