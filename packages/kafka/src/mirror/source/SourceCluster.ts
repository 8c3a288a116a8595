/**
 * The source cluster of a mirror: its connections, and what it says of its topics.
 */
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { table as describeConfigs } from "../../apis/DescribeConfigs.js"
import { table as listOffsets } from "../../apis/ListOffsets.js"
import { table as metadataTable } from "../../apis/Metadata.js"
import type { ApiTable } from "../../codec/ApiTable.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { type Received, zeroUuid } from "../../codec/Field.js"
import { resource } from "../../configs/describeConfigs.js"
import type { SourceConfig } from "../core/copiedConfigs.js"
import { parseAddress } from "../core/options.js"
import type { BrokerAddress, Connections } from "../../client/Connections.js"
import { brokersMax, KnownBrokers } from "../../client/KnownBrokers.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"
import { sourceError } from "./SourceError.js"

export interface SourcePartition {
  /** Undefined while it has none. */
  readonly leader: BrokerAddress | undefined
  /** -1 if the source does not say. */
  readonly leaderEpoch: number
}

export interface SourceTopic {
  readonly name: string
  readonly topicId: string
  readonly partitions: ReadonlyArray<SourcePartition>
}

export interface SourceMetadata {
  /** When the request was sent, on the monotonic clock. */
  readonly requestedAtMs: number
  readonly clusterId: string
  readonly brokers: ReadonlyArray<BrokerAddress>
  /** The id of the first of `brokers`. */
  readonly firstBrokerId?: number | undefined
  readonly topicsByName: ReadonlyMap<string, SourceTopic>
}

export interface PartitionName {
  readonly topic: string
  readonly partition: number
}

export const groupBy = <A, K>(items: Iterable<A>, keyOf: (item: A) => K): Map<K, Array<A>> => {
  const groups = new Map<K, Array<A>>()
  for (const item of items) {
    const group = groups.get(keyOf(item))
    if (group === undefined) groups.set(keyOf(item), [item])
    else group.push(item)
  }
  return groups
}

const timestampByEnd = { start: -2, end: -1, stable: -1 } as const

/** The state of every mirrored topic contains the id. */
const clusterIdLengthMax = 255

type MetadataResponse = Received<typeof metadataTable extends ApiTable<infer _, infer Response> ? Response : never>

/** Leaves out the topics with an error or a missing partition. It yields after each topic. */
function* topicsOf(topics: MetadataResponse["topics"], brokersById: ReadonlyMap<number, BrokerAddress>) {
  const topicsByName = new Map<string, SourceTopic>()
  let lacksLeader = false
  for (const { errorCode, name, partitions, topicId } of topics) {
    yield
    if (errorCode !== ErrorCode.none || name === null || partitions.length === 0) continue
    const inOrder = partitions.toSorted((left, right) => left.partitionIndex - right.partitionIndex)
    if (inOrder.some(({ partitionIndex }, index) => partitionIndex !== index)) continue
    const leaders = inOrder.map(({ leaderEpoch, leaderId }) => ({ leader: brokersById.get(leaderId), leaderEpoch }))
    lacksLeader ||= leaders.some(({ leader }) => leader === undefined)
    topicsByName.set(name, { name, topicId, partitions: leaders })
  }
  return { lacksLeader, topicsByName }
}

export class SourceCluster {
  private readonly brokers: KnownBrokers

  constructor(
    private readonly connections: Connections,
    bootstrapBrokers: ReadonlyArray<string>
  ) {
    this.brokers = new KnownBrokers(bootstrapBrokers.flatMap((broker) => parseAddress(broker) ?? []))
  }

  connectionTo(address: BrokerAddress, use?: "fetch" | "control"): Promise<BrokerConnection> {
    return this.connections.to(address, use)
  }

  anyConnection(): Promise<BrokerConnection> {
    return this.brokers.connect(this.connections)
  }

  /** Without `names`, of all topics that the login may see. */
  async metadata(names?: ReadonlyArray<string>): Promise<SourceMetadata> {
    const requestedAtMs = performance.now()
    const request = {
      topics: names?.map((name) => ({ name, topicId: zeroUuid })) ?? null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false
    }
    const answer = await (await this.anyConnection()).call(metadataTable, [4, 12], request, { inSteps: true }).catch((error) => {
      this.brokers.forgetPreferred()
      throw error
    })
    if (!answer.clusterId) throw new Error("the source has not told its cluster id")
    if (answer.clusterId.length > clusterIdLengthMax)
      throw new Error(`the source's cluster id has more than ${clusterIdLengthMax} characters`)
    if (answer.brokers.length > brokersMax) throw new Error(`the source names more than ${brokersMax} brokers`)
    const brokersById = new Map(answer.brokers.map(({ host, nodeId, port }) => [nodeId, { host, port }]))
    const { lacksLeader, topicsByName } = await finishInSteps("kafka.mirror-source-cluster", topicsOf(answer.topics, brokersById))
    const brokers = [...brokersById.values()]
    this.brokers.learn(brokers)
    if (lacksLeader) this.distrust()
    return {
      requestedAtMs,
      clusterId: answer.clusterId,
      brokers,
      firstBrokerId: answer.brokers[0]?.nodeId,
      topicsByName
    }
  }

  /** The next request for metadata goes to another broker. */
  distrust(): void {
    this.brokers.rotate()
  }

  /** One offset for each partition, in their order. The broker must lead them all. */
  async offsets(
    connection: BrokerConnection,
    partitions: ReadonlyArray<PartitionName>,
    which: keyof typeof timestampByEnd
  ): Promise<ReadonlyArray<number>> {
    const topics = Array.from(
      groupBy(partitions, ({ topic }) => topic),
      ([name, some]) => ({
        name,
        partitions: some.map(({ partition }) => ({ partitionIndex: partition, timestamp: timestampByEnd[which] }))
      })
    )
    const request = { replicaId: -1, isolationLevel: which === "stable" ? 1 : 0, topics, timeoutMs: 0 }
    const answer = await connection.call(listOffsets, [2, 7], request)
    const answers = new Map(
      answer.topics.flatMap(({ name, partitions }) => partitions.map((one) => [`${name}/${one.partitionIndex}`, one]))
    )
    return partitions.map(({ partition, topic }) => {
      const { errorCode = ErrorCode.unknownTopicOrPartition, offset = -1 } = answers.get(`${topic}/${partition}`) ?? {}
      if (errorCode !== ErrorCode.none || offset < 0)
        throw sourceError(`ListOffsets for partition ${partition} of ${topic}`, errorCode)
      return offset
    })
  }

  /** By topic, its configs or why the source does not show them. Without `keys`, all configs. Without `connection`, any broker is asked. */
  async configs(
    names: ReadonlyArray<string>,
    keys: ReadonlyArray<string> | null = null,
    connection?: BrokerConnection
  ): Promise<ReadonlyMap<string, ReadonlyArray<SourceConfig> | Error>> {
    if (names.length === 0) return new Map()
    const resources = names.map((resourceName) => ({ resourceType: resource.topic, resourceName, configurationKeys: keys }))
    const request = { resources, includeSynonyms: false, includeDocumentation: false }
    const { results } = await (connection ?? (await this.anyConnection())).call(describeConfigs, [1, 4], request)
    return new Map(
      results.map(({ configs, errorCode, resourceName }) => [
        resourceName,
        errorCode === ErrorCode.none ? configs : sourceError(describeConfigs.name, errorCode)
      ])
    )
  }

  close(): void {
    this.connections.close("the mirror has stopped")
  }
}
