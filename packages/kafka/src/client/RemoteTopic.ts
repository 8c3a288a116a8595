/**
 * One topic of another Kafka cluster, as a connector reads or writes it. It shares its connections' code and its logins with the mirrors.
 * Records travel as raw batches. All versions that it uses are served by Kafka 2.1 and later; Produce 7 and Fetch 10 are the first with zstd.
 */
import type { Dial } from "@effectmq/network/Dial"
import type { TopicCleanup } from "@effectmq/schemas/metadata/Topic"
import { table as describeConfigs } from "../apis/DescribeConfigs.js"
import { table as fetchTable } from "../apis/Fetch.js"
import { table as findCoordinator } from "../apis/FindCoordinator.js"
import { table as listOffsets } from "../apis/ListOffsets.js"
import { table as metadata } from "../apis/Metadata.js"
import { table as offsetCommit } from "../apis/OffsetCommit.js"
import { table as offsetFetch } from "../apis/OffsetFetch.js"
import { table as produce } from "../apis/Produce.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { zeroUuid } from "../codec/Field.js"
import type { BrokerConnection } from "./BrokerConnection.js"
import { type BrokerAddress, Connections } from "./Connections.js"
import { errorNameOf } from "./errorNameOf.js"
import type { KnownBrokers } from "./KnownBrokers.js"
import type { Login } from "./Login.js"
import { resource } from "../configs/describeConfigs.js"

export interface RemoteTopicOptions {
  readonly dial: Dial
  readonly login: Login
  readonly clientId: string
  readonly brokers: KnownBrokers
  readonly topic: string
}

export interface Leader extends BrokerAddress {
  readonly nodeId: number
}

export interface Commit {
  readonly offset: number
  readonly metadata: string
}

export interface Fetched {
  readonly partition: number
  readonly errorCode: number
  /** The end of the committed records. */
  readonly stableOffset: number
  readonly aborted: ReadonlyArray<{ readonly producerId: number; readonly firstOffset: number }>
  /** The last one may be cut off. */
  readonly batches: Buffer
}

const peer = "the Kafka cluster"
const silenceMsMax = 30_000
const fetchWaitMs = 500
const fetchBytesMax = 1024 * 1024
/** A fetch returns its first batch whatever its size. This is above Kafka's own limit for a request. */
const responseBytesMax = 128 * 1024 * 1024
const readCommitted = 1
const earliest = -2
const groupKey = 0
const acksAll = -1

const check = (errorCode: number): void => {
  if (errorCode !== ErrorCode.none) throw new Error(`${peer} answered ${errorNameOf(errorCode)}`)
}

/** The one item that the request has named. */
const only = <A>([item]: ReadonlyArray<A>): A => {
  if (item === undefined) throw new Error(`the answer of ${peer} is malformed`)
  return item
}

export class RemoteTopic {
  private readonly connections: Connections
  private readonly name: string
  private coordinator: BrokerAddress | undefined

  constructor(private readonly options: RemoteTopicOptions) {
    const { clientId, dial, login, topic } = options
    this.connections = new Connections(dial, login, { clientId, peer, silenceMsMax, responseBytesMax })
    this.name = topic
  }

  /** By partition. Undefined stands for a partition that has no leader now. */
  async leaders(): Promise<ReadonlyArray<Leader | undefined>> {
    const request = {
      topics: [{ name: this.name, topicId: zeroUuid }],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false
    }
    const { brokers, topics } = await this.withAnyBroker((connection) => connection.call(metadata, [4, 12], request))
    this.options.brokers.learn(brokers.map(({ host, port }) => ({ host, port })))
    const { errorCode, partitions } = only(topics)
    check(errorCode)
    const brokersById = new Map(brokers.map((broker) => [broker.nodeId, broker]))
    return partitions
      .toSorted((left, right) => left.partitionIndex - right.partitionIndex)
      .map(({ leaderId }) => brokersById.get(leaderId))
  }

  /** The next request for the leaders goes to another broker. */
  askAnotherBroker(): void {
    this.options.brokers.rotate()
  }

  /** A login that may read the topic does not always have the right to its configs. */
  async cleanupPolicy(): Promise<TopicCleanup | { readonly problem: string }> {
    const resources = [{ resourceType: resource.topic, resourceName: this.name, configurationKeys: ["cleanup.policy"] }]
    const request = { resources, includeSynonyms: false, includeDocumentation: false }
    const { results } = await this.withAnyBroker((connection) => connection.call(describeConfigs, [1, 4], request))
    const { configs, errorCode } = only(results)
    if (errorCode !== ErrorCode.none) return { problem: `${peer} answered ${errorNameOf(errorCode)}` }
    const policy = configs.find(({ name }) => name === "cleanup.policy")?.value ?? ""
    if (!policy.includes("compact")) return "delete"
    return policy.includes("delete") ? "compact,delete" : "compact"
  }

  /** Waits for all in-sync replicas, and returns the error code. */
  async produce(leader: Leader, partition: number, batch: Buffer): Promise<number> {
    const topicData = [{ name: this.name, topicId: zeroUuid, partitionData: [{ index: partition, records: batch }] }]
    const request = { acks: acksAll, timeoutMs: silenceMsMax / 2, topicData }
    const { responses } = await (await this.connections.to(leader)).call(produce, [3, 9], request)
    return only(only(responses).partitionResponses).errorCode
  }

  /** Reads committed records. */
  async fetch(
    leader: Leader,
    offsets: ReadonlyArray<readonly [partition: number, offset: number]>
  ): Promise<ReadonlyArray<Fetched>> {
    const partitions = offsets.map(([partition, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes: fetchBytesMax }))
    // From version 11 on, a broker may answer with another replica's address instead of records.
    const { errorCode, responses } = await (await this.connections.to(leader, "fetch")).call(fetchTable, [4, 10], {
      maxWaitMs: fetchWaitMs,
      minBytes: 1,
      maxBytes: fetchBytesMax,
      isolationLevel: readCommitted,
      sessionId: 0,
      topics: [{ topic: this.name, topicId: zeroUuid, partitions }],
      forgottenTopicsData: [],
      rackId: ""
    })
    check(errorCode)
    return responses
      .flatMap(({ partitions }) => partitions)
      .map(({ abortedTransactions, errorCode, lastStableOffset, partitionIndex, records }) => ({
        partition: partitionIndex,
        errorCode,
        stableOffset: lastStableOffset,
        aborted: abortedTransactions ?? [],
        batches: records ?? Buffer.alloc(0)
      }))
  }

  async startOffset(leader: Leader, partition: number): Promise<number> {
    const topics = [{ name: this.name, partitions: [{ partitionIndex: partition, timestamp: earliest }] }]
    const request = { replicaId: -1, isolationLevel: readCommitted, topics, timeoutMs: 0 }
    const answer = await (await this.connections.to(leader)).call(listOffsets, [2, 7], request)
    const { errorCode, offset } = only(only(answer.topics).partitions)
    check(errorCode)
    return offset
  }

  /** By partition, for those that have one. */
  async committedOffsets(groupId: string, partitionIndexes: ReadonlyArray<number>): Promise<Map<number, Commit>> {
    const request = { groupId, topics: [{ name: this.name, partitionIndexes }], groups: [] }
    return this.withCoordinator(groupId, async (connection) => {
      const answer = await connection.call(offsetFetch, [3, 7], request)
      check(answer.errorCode)
      const commits = new Map<number, Commit>()
      const partitions = answer.topics.flatMap(({ partitions }) => partitions)
      for (const { committedOffset, errorCode, metadata, partitionIndex } of partitions) {
        check(errorCode)
        if (committedOffset >= 0) commits.set(partitionIndex, { offset: committedOffset, metadata: metadata ?? "" })
      }
      return commits
    })
  }

  /** Commits without joining the group. */
  async commit(groupId: string, commits: ReadonlyMap<number, Commit>): Promise<void> {
    const partitions = Array.from(commits, ([partitionIndex, { metadata, offset }]) => ({
      partitionIndex,
      committedOffset: offset,
      committedMetadata: metadata
    }))
    const request = { groupId, memberId: "", topics: [{ name: this.name, topicId: zeroUuid, partitions }] }
    await this.withCoordinator(groupId, async (connection) => {
      const { topics } = await connection.call(offsetCommit, [3, 8], request)
      for (const { errorCode } of only(topics).partitions) check(errorCode)
    })
  }

  close(): void {
    this.connections.close("the connection was closed")
  }

  /** After a failure, the coordinator is looked up again. */
  private async withCoordinator<A>(groupId: string, ask: (connection: BrokerConnection) => Promise<A>): Promise<A> {
    try {
      this.coordinator ??= await this.findCoordinator(groupId)
      return await ask(await this.connections.to(this.coordinator))
    } catch (error) {
      this.coordinator = undefined
      throw error
    }
  }

  private findCoordinator(groupId: string): Promise<BrokerAddress> {
    return this.withAnyBroker(async (connection) => {
      const answer = await connection.call(findCoordinator, [1, 3], { key: groupId, keyType: groupKey, coordinatorKeys: [] })
      check(answer.errorCode)
      return answer
    })
  }

  private async withAnyBroker<A>(ask: (connection: BrokerConnection) => Promise<A>): Promise<A> {
    const { brokers } = this.options
    return ask(await brokers.connect(this.connections)).catch((error) => {
      brokers.forgetPreferred()
      throw error
    })
  }
}
