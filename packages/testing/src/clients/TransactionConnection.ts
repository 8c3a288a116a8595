/**
 * The requests of Kafka's transactions that the simulated clients send, in one version for each protocol. All answer with their error code.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { KafkaConnection, type Partition } from "./KafkaConnection.js"
import { type Bytes, concat, int8, int16, int32, int64, text16 } from "./wire.js"

export interface Producer {
  readonly transactionalId: string
  readonly protocol: 1 | 2
  readonly producerId: number
  readonly epoch: number
}

const varint = (value: number): Buffer => (value < 0x80 ? int8(value) : concat(int8(value | 0x80), varint(value >>> 7)))
const compact = (bytes: Uint8Array): Bytes => [varint(bytes.length + 1), bytes]
const text = (value: string) => compact(Buffer.from(value))
const noTags = int8(0)
const one = int8(2)
const named = ({ epoch, producerId, transactionalId }: Producer): Bytes => [
  text(transactionalId),
  int64(producerId),
  int16(epoch)
]

/** To behind the index of the only partition. */
const skipPartition = (reader: ByteReader): ByteReader => {
  reader.skip(1)
  reader.skip(reader.uint8() - 1)
  reader.skip(5)
  return reader
}

export class TransactionConnection extends KafkaConnection {
  async coordinatorOfId(transactionalId: string) {
    const reader = await this.call(10, 1, text16(transactionalId), int8(1))
    reader.skip(4)
    const errorCode = reader.int16()
    reader.skip(Math.max(0, reader.int16()))
    return { errorCode, nodeId: reader.int32() }
  }

  async init(transactionalId: string, timeoutMs: number) {
    const reader = await this.throttled(22, 4, text(transactionalId), int32(timeoutMs), int64(-1), int16(-1))
    return { errorCode: reader.int16(), producerId: reader.int64(), epoch: reader.int16() }
  }

  async addPartition(producer: Producer, { index, topic }: Partition) {
    const reader = await this.throttled(24, 3, named(producer), one, text(topic), one, int32(index), noTags)
    return { errorCode: skipPartition(reader).int16() }
  }

  async addGroup(producer: Producer, group: string) {
    return { errorCode: (await this.throttled(25, 3, named(producer), text(group))).int16() }
  }

  async write({ protocol, transactionalId }: Producer, { index, topic }: Partition, batch: Uint8Array) {
    const data = [one, text(topic), one, int32(index), compact(batch), noTags, noTags]
    const reader = await this.flexible(0, protocol === 1 ? 9 : 12, text(transactionalId), int16(-1), int32(4000), data)
    return { errorCode: skipPartition(reader).int16() }
  }

  async commitWithin(producer: Producer, group: string, { index, topic }: Partition, offset: number) {
    const { epoch, producerId, protocol, transactionalId } = producer
    const who = [text(transactionalId), text(group), int64(producerId), int16(epoch), int32(-1), text(""), int8(0)]
    const offsets = [one, text(topic), one, int32(index), int64(offset), int32(-1), text(""), noTags, noTags]
    return { errorCode: skipPartition(await this.throttled(28, protocol === 1 ? 3 : 5, who, offsets)).int16() }
  }

  async end(producer: Producer, isCommit: boolean) {
    const reader = await this.throttled(26, producer.protocol === 1 ? 3 : 5, named(producer), int8(isCommit ? 1 : 0))
    const errorCode = reader.int16()
    return {
      errorCode,
      next: producer.protocol === 1 ? producer : { ...producer, producerId: reader.int64(), epoch: reader.int16() }
    }
  }

  async stableOffset(group: string, { index, topic }: Partition) {
    const reader = await this.throttled(9, 7, text(group), one, text(topic), one, int32(index), noTags, int8(1))
    if (reader.buffer[reader.position] === 1) {
      reader.skip(1)
      return { offset: -1, errorCode: reader.int16() }
    }
    const offset = skipPartition(reader).int64()
    reader.skip(4)
    reader.skip(Math.max(0, reader.uint8() - 1))
    return { offset, errorCode: reader.int16() }
  }

  fetchCommitted(partition: Partition, offset: number) {
    return this.fetch(partition, offset, { bytesMax: 3000, isCommittedOnly: true })
  }

  private async flexible(apiKey: number, version: number, ...body: ReadonlyArray<Bytes>): Promise<ByteReader> {
    const reader = await this.call(apiKey, version, noTags, body, noTags)
    reader.skip(1)
    return reader
  }

  private async throttled(apiKey: number, version: number, ...body: ReadonlyArray<Bytes>): Promise<ByteReader> {
    const reader = await this.flexible(apiKey, version, body)
    reader.skip(4)
    return reader
  }
}
