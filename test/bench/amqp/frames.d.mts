export declare const queueDeclare: (name: string, durable: boolean, fields?: Readonly<Record<string, string>>) => Buffer
export declare const publish: (exchange: string, key: string, body: Buffer, persistent: boolean) => Buffer

export type Fields = Readonly<Record<string, string | number>>

export interface Properties {
  readonly contentType?: string
  readonly headers?: Fields
  readonly deliveryMode?: number
  readonly priority?: number
  readonly correlationId?: string
  readonly replyTo?: string
  readonly expiration?: string
  readonly messageId?: string
}

export declare const publishWith: (exchange: string, key: string, body: Buffer, properties: Properties) => Buffer
export declare const confirmSelect: Buffer
export declare const txSelect: Buffer
export declare const txCommit: Buffer
export declare const qos: (prefetch: number) => Buffer
export declare const consume: (queue: string, noAck: boolean, consumerTag?: string, fields?: Fields) => Buffer
export declare const ackOne: (tag: number) => Buffer
export declare const reject: (tag: number, requeue: boolean) => Buffer
