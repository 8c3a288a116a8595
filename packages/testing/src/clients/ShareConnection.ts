/**
 * The requests of a member of a Kafka share group, for one partition. They have the flexible encoding.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { Disconnected } from "../network/ClientSocket.js"
import { KafkaConnection, type Partition } from "./KafkaConnection.js"
import { type Bytes, int8, int32, int64 } from "./wire.js"

const noTags = int8(0)
const accept = 1
/** The lengths of all these lists and texts fit one byte. */
const list = (...items: ReadonlyArray<Bytes>) => [int8(items.length + 1), items]
const text = (value: string) => [int8(value.length + 1), Buffer.from(value)]
const lengthIn = (reader: ByteReader) => Math.max(0, reader.unsignedVarint() - 1)

const checkError = (request: string, reader: ByteReader): void => {
  const errorCode = reader.int16()
  reader.skip(lengthIn(reader))
  if (errorCode !== 0) throw new Disconnected(`${request}: error ${errorCode}`)
}

export class ShareConnection extends KafkaConnection {
  private place: Bytes = []
  private member: Bytes = []
  private index = 0
  private sessionEpoch = 0

  /** Asks the coordinator, which creates the group for its first member. */
  async join(groupId: string, memberId: string, { topic }: Partition): Promise<void> {
    const reader = await this.flexibleCall(76, 1, text(groupId), text(memberId), int32(0), int8(0), list(text(topic)))
    checkError("ShareGroupHeartbeat", reader)
  }

  async open(groupId: string, memberId: string, { index, topic }: Partition): Promise<void> {
    const reader = await this.flexibleCall(3, 12, list([Buffer.alloc(16), text(topic), noTags]), int8(0, 0))
    for (let brokers = lengthIn(reader); brokers > 0; brokers--) {
      reader.skip(4)
      reader.skip(lengthIn(reader) + 4)
      reader.skip(lengthIn(reader) + 1)
    }
    reader.skip(lengthIn(reader) + 4 + 1 + 2)
    reader.skip(lengthIn(reader))
    this.place = reader.bytes(16)
    this.member = [text(groupId), text(memberId)]
    this.index = index
  }

  /** The offsets of the records that the member has acquired. */
  async acquire(): Promise<ReadonlyArray<number>> {
    const limits = [int32(500), int32(1), int32(100_000), int32(3), int32(3)]
    const reader = await this.flexibleCall(78, 1, this.member, int32(this.sessionEpoch++), limits, this.topics([]), list())
    checkError("ShareFetch", reader)
    reader.skip(4)
    if (!this.reachesPartition("ShareFetch", reader)) return []
    checkError("ShareFetch", reader)
    reader.skip(9)
    reader.skip(lengthIn(reader))
    const offsets: Array<number> = []
    for (let ranges = lengthIn(reader); ranges > 0; ranges--) {
      for (let [offset, last] = [reader.int64(), reader.int64()]; offset <= last; offset++) offsets.push(offset)
      reader.skip(3)
    }
    return offsets
  }

  /** Throws unless the leader confirms it. */
  async accept(offsets: ReadonlyArray<number>): Promise<void> {
    const reader = await this.flexibleCall(79, 1, this.member, int32(this.sessionEpoch++), this.topics(offsets))
    checkError("ShareAcknowledge", reader)
    if (!this.reachesPartition("ShareAcknowledge", reader)) throw new Disconnected("ShareAcknowledge: no partition")
  }

  private topics(accepted: ReadonlyArray<number>): Bytes {
    const batches = accepted.map((offset) => [int64(offset), int64(offset), list(int8(accept)), noTags])
    return list([this.place, list([int32(this.index), list(...batches), noTags]), noTags])
  }

  private reachesPartition(request: string, reader: ByteReader): boolean {
    if (lengthIn(reader) === 0) return false
    reader.skip(16)
    if (lengthIn(reader) === 0) return false
    reader.skip(4)
    checkError(request, reader)
    return true
  }

  /** The reader stands behind the throttle time. */
  private async flexibleCall(apiKey: number, version: number, ...body: ReadonlyArray<Bytes>): Promise<ByteReader> {
    const reader = await this.call(apiKey, version, noTags, body, noTags)
    reader.skip(5)
    return reader
  }
}
