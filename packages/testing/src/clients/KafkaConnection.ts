/**
 * The Kafka requests that the simulated clients send, in one version each.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { Client } from "../cluster/Run.js"
import { type ClientSocket, Disconnected, type FrameSize } from "../network/ClientSocket.js"
import { type Bytes, int8, int16, int32, int64, sized, text16 } from "./wire.js"

export interface Partition {
  readonly topic: string
  readonly index: number
}

export interface KafkaClient extends Pick<Client, "rack"> {
  connect(port: number, frameSize: FrameSize, nodeId?: number): Pick<ClientSocket, "write" | "next">
}

const none = int16(-1)
const unknownTopic = 3
const topicExists = 36
const timeout = int32(4000)
const only = ({ index, topic }: Partition) => [int32(1), text16(topic), int32(1), int32(index)]
const skipText = (reader: ByteReader) => reader.skip(Math.max(0, reader.int16()))

const skipPartition = (reader: ByteReader): void => {
  reader.skip(4)
  skipText(reader)
  reader.skip(8)
}

const check = (request: string, errorCode: number): void => {
  if (errorCode !== 0) throw new Disconnected(`${request}: error ${errorCode}`)
}

const readFetched = (reader: ByteReader, version: 4 | 11) => {
  reader.skip(version === 4 ? 4 : 10)
  skipPartition(reader)
  return {
    errorCode: reader.int16(),
    highWatermark: reader.int64(),
    stableOffset: reader.int64(),
    startOffset: version === 4 ? -1 : reader.int64(),
    aborted: Array.from({ length: Math.max(0, reader.int32()) }, () => ({
      producerId: reader.int64(),
      firstOffset: reader.int64()
    })),
    preferredReplica: version === 4 ? -1 : reader.int32(),
    records: reader.bytes(Math.max(0, reader.int32()))
  }
}

type Fetched = ReturnType<typeof readFetched>

/** Those of a fetch that are whole. */
export const batchesOf = (records: Buffer): ReadonlyArray<Buffer> => {
  const size = records.length < 12 ? Number.POSITIVE_INFINITY : 12 + records.readInt32BE(8)
  return size > records.length ? [] : [records.subarray(0, size), ...batchesOf(records.subarray(size))]
}

export class KafkaConnection {
  private readonly socket: Pick<ClientSocket, "write" | "next">
  private follower: KafkaConnection | undefined

  constructor(
    private readonly client: KafkaClient,
    private readonly nodeId?: number
  ) {
    this.socket = client.connect(9092, (bytes) => (bytes.length < 4 ? undefined : 4 + bytes.readUInt32BE()), nodeId)
  }

  /** `replicas` -1: as the cluster has it. */
  async createTopic(topic: string, partitions: number, replicas: number, mqttFilter?: string): Promise<void> {
    const settings = mqttFilter === undefined ? [] : [{ key: "effectmq.mqtt.filter", value: mqttFilter }]
    await this.createTopicWith(topic, partitions, replicas, settings)
  }

  async createTopicWith(
    topic: string,
    partitions: number,
    replicas: number,
    settings: ReadonlyArray<{ readonly key: string; readonly value: string }>
  ): Promise<void> {
    const configs = [int32(settings.length), settings.map(({ key, value }) => [text16(key), text16(value)])]
    const reader = await this.call(
      19,
      4,
      int32(1),
      text16(topic),
      int32(partitions),
      int16(replicas),
      int32(0),
      configs,
      timeout,
      int8(0)
    )
    reader.skip(8)
    skipText(reader)
    const errorCode = reader.int16()
    if (errorCode !== topicExists) check("CreateTopics", errorCode)
  }

  async deleteTopic(topic: string): Promise<void> {
    const reader = await this.call(20, 1, int32(1), text16(topic), timeout)
    reader.skip(8)
    skipText(reader)
    const errorCode = reader.int16()
    if (errorCode !== unknownTopic) check("DeleteTopics", errorCode)
  }

  async leaderOf({ index, topic }: Partition): Promise<{ readonly nodeId: number; readonly epoch: number }> {
    const reader = await this.call(3, 7, int32(1), text16(topic), int8(0))
    reader.skip(4)
    for (let brokers = reader.int32(); brokers > 0; brokers--) {
      reader.skip(4)
      skipText(reader)
      reader.skip(4)
      skipText(reader)
    }
    skipText(reader)
    reader.skip(8)
    check("Metadata", reader.int16())
    skipText(reader)
    reader.skip(5)
    for (;;) {
      const [errorCode, at, nodeId, epoch] = [reader.int16(), reader.int32(), reader.int32(), reader.int32()]
      for (let lists = 3; lists > 0; lists--) reader.skip(4 * reader.int32())
      if (at !== index) continue
      check("Metadata", errorCode)
      return { nodeId, epoch }
    }
  }

  async coordinatorOf(group: string): Promise<number> {
    const reader = await this.call(10, 0, text16(group))
    check("FindCoordinator", reader.int16())
    return reader.int32()
  }

  async initProducerId(): Promise<number> {
    const reader = await this.call(22, 0, none, int32(0))
    reader.skip(4)
    check("InitProducerId", reader.int16())
    return reader.int64()
  }

  /** With acks=all. Several may be in flight; `produced` gives the answers in order. */
  produce(partition: Partition, batch: Uint8Array): void {
    this.send(0, 3, none, int16(-1), timeout, only(partition), sized(int32, batch))
  }

  /** With acks=0. */
  produceUnanswered(partition: Partition, batch: Uint8Array): void {
    this.send(0, 3, none, int16(0), timeout, only(partition), sized(int32, batch))
  }

  async produced(): Promise<{ readonly errorCode: number; readonly baseOffset: number }> {
    const reader = await this.answer()
    skipPartition(reader)
    return { errorCode: reader.int16(), baseOffset: reader.int64() }
  }

  async fetch(partition: Partition, offset: number, { bytesMax = 20_000, isCommittedOnly = false } = {}): Promise<Fetched> {
    const { rack } = this.client
    const limits = [int32(-1), int32(1000), int32(1), int32(bytesMax), int8(isCommittedOnly ? 1 : 0)]
    if (rack === undefined) return readFetched(await this.call(1, 4, limits, only(partition), int64(offset), int32(bytesMax)), 4)
    const { epoch } = await this.leaderOf(partition)
    const wanted = [only(partition), int32(epoch), int64(offset), int64(-1), int32(bytesMax)]
    for (;;) {
      const { follower } = this
      const fetched = readFetched(
        await (follower ?? this).call(1, 11, limits, int32(0), int32(-1), wanted, int32(0), text16(rack.name)),
        11
      )
      const { errorCode, highWatermark, preferredReplica, records } = fetched
      if (records.length > 0) rack.count(follower === undefined ? "fetches from leaders" : "fetches from followers")
      if (preferredReplica >= 0) {
        rack.count(follower === undefined ? "redirects by leaders" : "redirects by followers")
        this.follower = preferredReplica === this.nodeId ? undefined : new KafkaConnection(this.client, preferredReplica)
      } else if (errorCode !== 0 || highWatermark >= 0) return fetched
    }
  }

  /** The end of the partition, by ListOffsets. */
  async endOffset(partition: Partition): Promise<number> {
    const reader = await this.call(2, 1, int32(-1), only(partition), int64(-1))
    skipPartition(reader)
    check("ListOffsets", reader.int16())
    reader.skip(8)
    return reader.int64()
  }

  async commit(group: string, partition: Partition, offset: number): Promise<void> {
    const reader = await this.call(
      8,
      2,
      text16(group),
      int32(-1),
      text16(""),
      int64(-1),
      only(partition),
      int64(offset),
      text16("")
    )
    skipPartition(reader)
    check("OffsetCommit", reader.int16())
  }

  async committed(group: string, partition: Partition): Promise<number> {
    const reader = await this.call(9, 1, text16(group), only(partition))
    skipPartition(reader)
    const offset = reader.int64()
    skipText(reader)
    check("OffsetFetch", reader.int16())
    return offset
  }

  private send(apiKey: number, version: number, ...body: ReadonlyArray<Bytes>): void {
    this.socket.write(sized(int32, int16(apiKey), int16(version), int32(0), text16("simulation"), body))
  }

  private async answer(): Promise<ByteReader> {
    return new ByteReader(await this.socket.next(), 8)
  }

  protected call(apiKey: number, version: number, ...body: ReadonlyArray<Bytes>): Promise<ByteReader> {
    this.send(apiKey, version, body)
    return this.answer()
  }
}
