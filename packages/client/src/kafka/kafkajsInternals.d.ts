/** The part of KafkaJS that `adaptKafkaJs` corrects. */
declare module "kafkajs/src/network/requestQueue/index.js" {
  class RequestQueue {
    readonly pending: ReadonlyArray<unknown>
    scheduleCheckPendingRequests(): void
  }
  export = RequestQueue
}

/** The writer and the reader that `fetchTopicId` uses. */
declare module "kafkajs/src/protocol/encoder.js" {
  class Encoder {
    writeBuffer(bytes: Buffer): this
    writeUVarInt(value: number): this
    writeUVarIntString(text: string): this
  }
  export = Encoder
}

declare module "kafkajs/src/protocol/decoder.js" {
  class Decoder {
    constructor(bytes: Buffer)
    forward(sizeBytes: number): void
    readInt16(): number
    readUVarInt(): number
    readUVarIntString(): string | null
    readBytes(sizeBytes: number): Buffer
  }
  export = Decoder
}
