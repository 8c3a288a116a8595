/**
 * An external Kafka cluster. The client library connects, logs in and frames requests. Records travel as raw batches, which this
 * broker's own code reads and writes: it knows every compression, bounds what it unpacks, and keeps headers exactly.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type { TopicCleanup } from "@effectmq/schemas/metadata/Topic"
import {
  type Broker,
  type Connection,
  ConnectionPool,
  createAPI,
  protocolErrorsCodesById,
  type Reader,
  Writer
} from "@platformatic/kafka"
import type { Commit } from "../../core/copyPositions.js"
import { Outage } from "../Connector.js"
import { kafkaLength, limitPackets } from "./limitPackets.js"

export interface Leader extends Broker {
  readonly nodeId: number
}

export type Position = readonly [partition: number, offset: number]

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

export interface Fetched {
  readonly partition: number
  readonly errorCode: number
  /** The end of the committed records. */
  readonly stableOffset: number
  readonly aborted: ReadonlyArray<AbortedTransaction>
  /** The last one may be cut off. */
  readonly batches: Buffer
}

const requestMsMax = 30_000
const fetchWaitMs = 500
const fetchBytesMax = 1024 * 1024
/** A fetch returns its first batch whatever its size. This is above Kafka's own limit for a request. */
const responseBytesMax = 128 * 1024 * 1024
const readCommitted = 1
const earliest = -2n
const groupKey = 0
const topicResource = 2

export const errorNameOf = (code: number): string => protocolErrorsCodesById[code] ?? `error ${code}`

const list = <A>(reader: Reader, item: () => A): ReadonlyArray<A> => {
  const count = reader.readInt32()
  if (count > reader.buffer.length) throw new Outage("the answer of the Kafka cluster is malformed")
  return Array.from({ length: Math.max(0, count) }, item)
}

const check = (errorCode: number): void => {
  if (errorCode !== 0) throw new Outage(`the Kafka cluster answered ${errorNameOf(errorCode)}`)
}

/** The items of all topics of an answer. Every request names one topic. */
const ofTopics = <A>(reader: Reader, item: () => A): ReadonlyArray<A> =>
  list(reader, () => {
    reader.readString(false)
    return list(reader, item)
  }).flat()

const brokerOf = (reader: Reader): Leader => ({
  nodeId: reader.readInt32(),
  host: reader.readString(false),
  port: reader.readInt32()
})

/** Versions without tagged fields, which Kafka serves from 2.1 to 4. Produce 7 and Fetch 10 are the first with zstd. */
const api = <Given extends Array<unknown>, A>(
  key: number,
  version: number,
  write: (...given: Given) => Writer,
  read: (reader: Reader) => A
) => createAPI<Given, A>(key, version, write, (_id, _key, _version, reader) => read(reader), false, false).async

const metadataApi = api(
  3,
  4,
  (topic: string) => Writer.create().appendInt32(1).appendString(topic, false).appendBoolean(false),
  (reader) => {
    const brokers = list(reader.skip(4), () => {
      const broker = brokerOf(reader)
      reader.readNullableString(false)
      return broker
    })
    reader.readNullableString(false)
    // The controller and the count of topics.
    check(reader.skip(8).readInt16())
    reader.readString(false)
    const partitions = list(reader.skip(1), () => {
      const [partition, leader] = [reader.skip(2).readInt32(), reader.readInt32()]
      for (const _ of ["replicas", "in sync"]) reader.skip(4 * Math.max(0, reader.readInt32()))
      return { partition, leader: brokers.find(({ nodeId }) => nodeId === leader) }
    })
    return partitions.toSorted((left, right) => left.partition - right.partition).map(({ leader }) => leader)
  }
)

const listOffsetsApi = api(
  2,
  2,
  (topic: string, partition: number) =>
    Writer.create()
      .appendInt32(-1)
      .appendInt8(readCommitted)
      .appendInt32(1)
      .appendString(topic, false)
      .appendInt32(1)
      .appendInt32(partition)
      .appendInt64(earliest),
  (reader) =>
    ofTopics(reader.skip(4), () => {
      check(reader.skip(4).readInt16())
      return Number(reader.skip(8).readInt64())
    })[0]
)

const findCoordinatorApi = api(
  10,
  1,
  (group: string) => Writer.create().appendString(group, false).appendInt8(groupKey),
  (reader) => {
    check(reader.skip(4).readInt16())
    reader.readNullableString(false)
    return brokerOf(reader)
  }
)

const offsetFetchApi = api(
  9,
  3,
  (group: string, topic: string, partitions: ReadonlyArray<number>) => {
    const writer = Writer.create().appendString(group, false).appendInt32(1).appendString(topic, false)
    writer.appendInt32(partitions.length)
    for (const partition of partitions) writer.appendInt32(partition)
    return writer
  },
  (reader) => {
    const commits = ofTopics(reader.skip(4), (): readonly [number, Commit] => {
      const partition = reader.readInt32()
      const commit = { offset: Number(reader.readInt64()), metadata: reader.readNullableString(false) ?? "" }
      check(reader.readInt16())
      return [partition, commit]
    })
    check(reader.readInt16())
    return new Map(commits.filter(([, { offset }]) => offset >= 0))
  }
)

const offsetCommitApi = api(
  8,
  5,
  (group: string, topic: string, commits: ReadonlyMap<number, Commit>) => {
    // Without a generation or a member: the connector does not join the group.
    const writer = Writer.create().appendString(group, false).appendInt32(-1).appendString("", false)
    writer.appendInt32(1).appendString(topic, false).appendInt32(commits.size)
    for (const [partition, { metadata, offset }] of commits) {
      writer.appendInt32(partition).appendInt64(BigInt(offset)).appendString(metadata, false)
    }
    return writer
  },
  (reader) => void ofTopics(reader.skip(4), () => check(reader.skip(4).readInt16()))
)

const cleanupPolicyApi = api(
  32,
  2,
  (topic: string) =>
    Writer.create()
      .appendInt32(1)
      .appendInt8(topicResource)
      .appendString(topic, false)
      .appendInt32(1)
      .appendString("cleanup.policy", false)
      .appendBoolean(false),
  (reader): TopicCleanup | { readonly problem: string } => {
    const errorCode = reader.skip(8).readInt16()
    if (errorCode !== 0) return { problem: `the Kafka cluster answered ${errorNameOf(errorCode)}` }
    reader.readNullableString(false)
    reader.skip(1).readString(false)
    if (reader.readInt32() === 0) return "delete"
    reader.readString(false)
    const policy = reader.readNullableString(false) ?? ""
    if (!policy.includes("compact")) return "delete"
    return policy.includes("delete") ? "compact,delete" : "compact"
  }
)

const produceApi = api(
  0,
  7,
  (topic: string, partition: number, batch: Buffer) =>
    Writer.create()
      .appendString(null, false)
      .appendInt16(-1)
      .appendInt32(requestMsMax / 2)
      .appendInt32(1)
      .appendString(topic, false)
      .appendInt32(1)
      .appendInt32(partition)
      .appendBytes(batch, false),
  (reader) => {
    reader.skip(4).readString(false)
    return reader.skip(8).readInt16()
  }
)

const fetchApi = api(
  1,
  10,
  (topic: string, offsets: ReadonlyArray<Position>) => {
    const writer = Writer.create()
      .appendInt32(-1)
      .appendInt32(fetchWaitMs)
      .appendInt32(1)
      .appendInt32(fetchBytesMax)
      .appendInt8(readCommitted)
    // Without a fetch session.
    writer.appendInt32(0).appendInt32(-1).appendInt32(1).appendString(topic, false).appendInt32(offsets.length)
    for (const [partition, offset] of offsets) {
      writer.appendInt32(partition).appendInt32(-1).appendInt64(BigInt(offset)).appendInt64(-1n).appendInt32(fetchBytesMax)
    }
    return writer.appendInt32(0)
  },
  (reader): ReadonlyArray<Fetched> => {
    check(reader.skip(4).readInt16())
    const partitionOf = (): Fetched => ({
      partition: reader.readInt32(),
      errorCode: reader.readInt16(),
      stableOffset: Number(reader.skip(8).readInt64()),
      aborted: list(reader.skip(8), () => ({ producerId: Number(reader.readInt64()), firstOffset: Number(reader.readInt64()) })),
      batches: reader.readNullableBytes(false) ?? Buffer.alloc(0)
    })
    return ofTopics(reader.skip(4), partitionOf)
  }
)

export class KafkaCluster {
  private readonly firstBrokers: ReadonlyArray<Broker>
  private coordinator: Leader | undefined
  private readonly pool: ConnectionPool
  private readonly topic: string

  constructor(clientId: string, { brokers = [], mechanism = "PLAIN", remoteTopic, url }: OptionsOf<"kafka">) {
    const { hostname, password, port, protocol, username } = new URL(url)
    const connecting = {
      connectTimeout: 15_000,
      requestTimeout: requestMsMax,
      ...(protocol === "kafkas:" && { tls: {}, tlsServerName: true }),
      ...(username !== "" && {
        sasl: { mechanism, username: decodeURIComponent(username), password: decodeURIComponent(password) }
      })
    }
    this.firstBrokers = [`${hostname}:${port || 9092}`, ...brokers].map((address) => ({
      host: address.slice(0, address.lastIndexOf(":")).replace(/^\[|\]$/g, ""),
      port: Number(address.slice(address.lastIndexOf(":") + 1))
    }))
    this.pool = new ConnectionPool(clientId, connecting)
    // A reset during the login emits two errors, and the pool listens for one. The second would end the process. Requests fail by themselves.
    this.pool.on("connecting", ({ connection }) => connection.on("error", () => undefined))
    this.pool.on("connecting", ({ connection }) =>
      // The socket is created right after this event.
      queueMicrotask(() => {
        const { socket } = connection
        if (socket !== undefined)
          limitPackets(socket, kafkaLength, responseBytesMax, (reason) => socket.destroy(new Error(reason)))
      })
    )
    this.topic = remoteTopic
  }

  /** By partition. Undefined stands for a partition that has no leader now. */
  async leaders(): Promise<ReadonlyArray<Leader | undefined>> {
    return metadataApi(await this.anyConnection(), this.topic)
  }

  /** A login that may read the topic does not always have the right to its configs. */
  async cleanupPolicy(): Promise<TopicCleanup | { readonly problem: string }> {
    return cleanupPolicyApi(await this.anyConnection(), this.topic)
  }

  /** Waits for all in-sync replicas, and returns the error code. */
  async produce(leader: Leader, partition: number, batch: Buffer): Promise<number> {
    return produceApi(await this.connectionTo(leader), this.topic, partition, batch)
  }

  async fetch(leader: Leader, offsets: ReadonlyArray<Position>): Promise<ReadonlyArray<Fetched>> {
    return fetchApi(await this.connectionTo(leader), this.topic, offsets)
  }

  async startOffset(leader: Leader, partition: number): Promise<number> {
    return listOffsetsApi(await this.connectionTo(leader), this.topic, partition)
  }

  /** By partition, for those that have one. */
  async committedOffsets(group: string, partitions: ReadonlyArray<number>): Promise<Map<number, Commit>> {
    return offsetFetchApi(await this.coordinatorOf(group), group, this.topic, partitions)
  }

  async commit(group: string, commits: ReadonlyMap<number, Commit>): Promise<void> {
    return offsetCommitApi(await this.coordinatorOf(group), group, this.topic, commits)
  }

  close(): void {
    void this.pool.close().catch(() => undefined)
  }

  /** After any failure the caller makes a new `KafkaCluster`, which asks again. */
  private async coordinatorOf(group: string): Promise<Connection> {
    this.coordinator ??= await findCoordinatorApi(await this.anyConnection(), group)
    return this.connectionTo(this.coordinator)
  }

  private anyConnection(): Promise<Connection> {
    return Promise.any(this.firstBrokers.map((broker) => this.connectionTo(broker)))
  }

  private connectionTo({ host, port }: Broker): Promise<Connection> {
    // The library says only that the connection failed. Its cause says why, such as a certificate that is not trusted.
    return this.pool.get({ host, port }).catch((error: Error) => {
      throw new Error(error.cause instanceof Error ? `${error.message} ${error.cause.message}` : error.message)
    })
  }
}
