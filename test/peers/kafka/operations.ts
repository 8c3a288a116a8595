/**
 * Seeded sequences of requests, as plain data that can be printed and shrunk.
 *
 * Each run fills in what only it knows: `@` is its prefix for names, a `topicId` is given by the topic's name, `records` by a plan, and
 * `"last"` is the member id or generation that the broker gave last.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { type BatchPlan, codecs, type Defect } from "../../../packages/kafka/test/support/batches.js"
import { type Fields, tableNamed } from "../../conformance/RawKafkaClient.js"

export interface Operation {
  readonly api: string
  readonly version: number
  readonly request: Fields
}

/** Within every retention that is set here. */
export const baseMs = Date.now() - 600_000

const longMax = "9223372036854775807"

const configValues: Readonly<Record<string, ReadonlyArray<string>>> = {
  "cleanup.policy": ["delete", "compact", "compact,delete", "delete, compact", "other"],
  "retention.ms": ["604800000", "-1", " 86400000 ", longMax, "-2", "soon"],
  "retention.bytes": ["-1", "-5", "+1000000000", "1.5"],
  "max.message.bytes": ["1048588", "400", "-1"],
  "message.timestamp.type": ["CreateTime", "LogAppendTime", "createtime"],
  "message.timestamp.before.max.ms": [longMax, "7200000", "-1"],
  "message.timestamp.after.max.ms": ["3600000", longMax],
  "segment.ms": ["604800000", "1604800000", "0"],
  "delete.retention.ms": ["86400000", "0", "-1"],
  "min.compaction.lag.ms": ["0", "900000000"],
  "max.compaction.lag.ms": [longMax, "800000000", "0"],
  "min.cleanable.dirty.ratio": ["0.5", "1", ".010", "1.1", "NaNa"],
  "min.insync.replicas": ["1", "0"],
  "compression.type": ["producer", "brotli", "gzip", "uncompressed"],
  "index.interval.bytes": ["4096", "4294967296"],
  "unclean.leader.election.enable": ["false", "TRUE", "yes"],
  "no.such.config": ["1"]
}

const defects: ReadonlyArray<Defect> = [
  "checksum",
  "more-counted",
  "fewer-counted",
  "cut-off",
  "garbage",
  "control",
  "last-offset",
  "max-timestamp"
]

/** Kafka 4 has dropped the versions before these. */
const firstVersions: Readonly<Record<string, number>> = {
  OffsetCommit: 2,
  DescribeConfigs: 1,
  Produce: 3,
  Fetch: 4,
  ListOffsets: 1,
  OffsetForLeaderEpoch: 2,
  CreateTopics: 2,
  DeleteTopics: 1
}

const requestsOf = (random: SeededRandom) => {
  const rarely = <A>(usual: A, ...others: ReadonlyArray<A>): A => (random.chance(0.12) ? random.pick(others) : usual)
  const many = <A>(countMax: number, make: () => A) => Array.from({ length: random.int(1, countMax) }, make)
  const some = <A>(countMax: number, make: () => A) => [...new Set(many(countMax, make))]
  const topic = () => rarely(random.pick(["@a", "@a", "@b"]), "@c", "__@d")
  const anyName = () => rarely(random.pick(["@a", "@b", "@c", "__@d"]), "@ x", "..", "", `@${"x".repeat(250)}`)
  const group = () => rarely("@g", "@h")
  const epoch = () => rarely(-1, 0, 0, 1)
  const offset = () => rarely(random.pick([0, random.int(0, 8)]), -1, -2, 1000)
  /** Under each name that any API has for these fields. */
  const topics = (fields: (place: string) => Fields) =>
    some(2, topic).map((name) => {
      const partitionIndexes = some(3, () => rarely(random.int(0, 1), 2, 9))
      const partitions = partitionIndexes.map((index) => ({
        index,
        partition: index,
        partitionIndex: index,
        ...fields(name + index)
      }))
      return { name, topic: name, topicId: name, partitions, partitionData: partitions, partitionIndexes }
    })
  const configs = () =>
    some(2, () => random.pick(Object.keys(configValues))).map((name) => ({ name, value: random.pick(configValues[name]) }))
  // Each once: Kafka does not answer an AlterConfigs that names one twice.
  const resources = (fields: () => Fields) =>
    some(2, topic).map((resourceName) => ({ resourceType: 2, resourceName, ...fields() }))
  const sequences = new Map<string, number>()
  const batch = (place: string): BatchPlan => {
    const codec = random.pick(codecs)
    const record = () =>
      [random.pick(["k1", "k2", "", rarely("k3", null)]), rarely(random.int(0, 120), null), baseMs + random.int(0, 50)] as const
    if (random.chance(0.12))
      return { codec, records: many(3, () => ["k", 5, baseMs + random.int(0, 50)] as const), defect: random.pick(defects) }
    if (random.chance(0.1)) return { codec, records: [record(), ["k", 1, baseMs + random.pick([-1, 1]) * 36_000_000]] }
    if (random.chance(0.7)) return { codec, records: many(4, record) }
    const next = sequences.get(place) ?? 0
    const baseSequence = rarely(random.pick([next, next, Math.max(next - 2, 0)]), next + 2, 0)
    if (baseSequence === next) sequences.set(place, next + 2)
    return { codec, records: [record(), record()], producer: { producerId: 7, producerEpoch: rarely(1, 0, 2), baseSequence } }
  }
  const member = () => ({ groupId: group(), memberId: rarely("last", "stranger"), generationId: rarely<unknown>("last", 99) })
  return {
    Produce: () => ({ acks: rarely(-1, 1, 1, 2), timeoutMs: 30_000, topicData: topics((place) => ({ records: batch(place) })) }),
    Fetch: () => ({
      maxBytes: random.pick([0, random.int(1, 1200), 1_000_000]),
      isolationLevel: random.int(0, 1),
      topics: topics(() => ({
        fetchOffset: offset(),
        currentLeaderEpoch: epoch(),
        partitionMaxBytes: random.pick([0, random.int(1, 600), 100_000])
      }))
    }),
    ListOffsets: () => ({
      replicaId: -1,
      timeoutMs: 30_000,
      topics: topics(() => ({
        currentLeaderEpoch: epoch(),
        timestamp: random.pick([random.int(-7, 0), baseMs + random.int(0, 55)])
      }))
    }),
    OffsetForLeaderEpoch: () => ({
      replicaId: -1,
      topics: topics(() => ({ currentLeaderEpoch: epoch(), leaderEpoch: rarely(0, -1, 1) }))
    }),
    DeleteRecords: () => ({ timeoutMs: 30_000, topics: topics(() => ({ offset: offset() })) }),
    Metadata: (version: number) => ({
      // Earlier versions always create a topic that is missing.
      topics: version < 4 ? [{ name: "barrier" }] : many(3, () => ({ name: anyName() })),
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: random.chance(0.5),
      includeClusterAuthorizedOperations: random.chance(0.5)
    }),
    DescribeTopicPartitions: () => ({
      topics: many(3, () => ({ name: anyName() })),
      responsePartitionLimit: rarely(2000, 1, 2, 3)
    }),
    DescribeCluster: () => ({ includeClusterAuthorizedOperations: random.chance(0.5), endpointType: rarely(1, 2, 3) }),
    CreateTopics: () => ({
      validateOnly: rarely(false, true),
      topics: many(2, () => ({
        name: anyName(),
        ...random.pick<Fields>([
          { numPartitions: rarely(2, -1, 0, -2), replicationFactor: 1 },
          { numPartitions: 1, replicationFactor: rarely(-1, 0, 2) },
          { numPartitions: 3, replicationFactor: 1, configs: configs() },
          {
            numPartitions: rarely(-1, 1),
            replicationFactor: -1,
            assignments: [{ partitionIndex: rarely(0, 1), brokerIds: rarely([1], [], [2], [1, 1]) }]
          }
        ])
      }))
    }),
    DeleteTopics: () => {
      const topicNames = many(2, anyName)
      return { timeoutMs: 30_000, topicNames, topics: topicNames.map((name) => ({ name })) }
    },
    CreatePartitions: () => ({
      timeoutMs: 30_000,
      validateOnly: rarely(false, true),
      topics: many(2, () => ({
        name: topic(),
        count: random.int(0, 4),
        assignments: rarely<Fields>(null, [{ brokerIds: [1] }], [{ brokerIds: [2] }])
      }))
    }),
    DescribeConfigs: () => ({
      resources: [{ resourceType: 2, resourceName: anyName(), configurationKeys: rarely(null, ["retention.ms", "none"]) }]
    }),
    AlterConfigs: () => ({ validateOnly: rarely(false, true), resources: resources(() => ({ configs: configs() })) }),
    IncrementalAlterConfigs: () => ({
      validateOnly: rarely(false, true),
      resources: resources(() => ({
        configs: configs().map((one) => ({ ...one, configOperation: rarely(random.pick([0, 0, 1]), 2) }))
      }))
    }),
    ElectLeaders: () => ({ topicPartitions: [{ topic: topic(), partitions: [random.int(0, 3)] }] }),
    AlterPartitionReassignments: () => ({ topics: topics(() => ({ replicas: random.pick([null, [1], [2], []]) })) }),
    GetTelemetrySubscriptions: () => ({}),
    FindCoordinator: () => ({ key: group(), coordinatorKeys: many(2, group) }),
    // One member at a time: a second would wait for the first.
    JoinGroup: () => ({
      ...member(),
      sessionTimeoutMs: rarely(600_000, 1),
      rebalanceTimeoutMs: 600_000,
      protocolType: rarely("other", ""),
      protocols: rarely([{ name: "range", metadata: Buffer.from(random.pick(["x", "y"])) }], [])
    }),
    SyncGroup: () => ({
      ...member(),
      protocolType: "other",
      protocolName: rarely("range", "sticky"),
      assignments: [{ memberId: "last", assignment: Buffer.from("part") }]
    }),
    Heartbeat: member,
    LeaveGroup: () => ({ ...member(), members: [{ memberId: rarely("last", "stranger") }] }),
    OffsetCommit: () => {
      const isMember = random.chance(0.5)
      // A first commit that stores nothing leaves Kafka a group that it shows only after the next write of any other.
      const metadata = () => rarely("m", null, "m".repeat(isMember ? 4097 : 4096))
      return {
        groupId: group(),
        ...(isMember ? { memberId: "last", generationIdOrMemberEpoch: rarely<unknown>("last", 99) } : {}),
        topics: topics(() => ({ committedOffset: offset(), committedLeaderEpoch: epoch(), committedMetadata: metadata() }))
      }
    },
    OffsetFetch: (version: number) => {
      const one = { groupId: group(), topics: version > 1 && random.chance(0.3) ? null : topics(() => ({})) }
      return { ...one, groups: [one] }
    },
    OffsetDelete: () => ({ groupId: group(), topics: topics(() => ({})) }),
    DescribeGroups: () => ({ groups: some(2, group), includeAuthorizedOperations: random.chance(0.5) }),
    DeleteGroups: () => ({ groupsNames: many(2, group) })
  }
}

type ApiName = keyof ReturnType<typeof requestsOf>

/** How often each API is called. */
export const mixes = {
  records: { Produce: 10, Fetch: 8, ListOffsets: 4, DeleteRecords: 1, OffsetForLeaderEpoch: 1, IncrementalAlterConfigs: 1 },
  admin: {
    CreateTopics: 5,
    DeleteTopics: 1,
    CreatePartitions: 2,
    AlterConfigs: 2,
    IncrementalAlterConfigs: 5,
    DescribeConfigs: 6,
    Metadata: 3,
    DescribeTopicPartitions: 2,
    DescribeCluster: 1,
    ElectLeaders: 1,
    AlterPartitionReassignments: 1,
    GetTelemetrySubscriptions: 1,
    Produce: 5,
    Fetch: 2
  },
  groups: {
    JoinGroup: 5,
    SyncGroup: 4,
    Heartbeat: 2,
    LeaveGroup: 3,
    OffsetCommit: 6,
    OffsetFetch: 6,
    OffsetDelete: 2,
    DescribeGroups: 3,
    DeleteGroups: 1,
    FindCoordinator: 1,
    DeleteTopics: 0.3,
    CreateTopics: 1
  }
} satisfies Record<string, Partial<Record<ApiName, number>>>

export const operationsOf = (mix: Partial<Record<ApiName, number>>, seed: number, count: number): ReadonlyArray<Operation> => {
  const random = new SeededRandom(seed)
  const requests = requestsOf(random)
  const configs = [
    random.pick([
      { name: "cleanup.policy", value: "compact" },
      { name: "message.timestamp.type", value: "LogAppendTime" },
      { name: "message.timestamp.before.max.ms", value: "7200000" }
    ])
  ]
  const topics = [{ name: "@a" }, { name: "@b", configs }].map((one) => ({ ...one, numPartitions: 2, replicationFactor: 1 }))
  const next = (): Operation => {
    const api = random.weighted(Object.entries(mix).map(([name, weight]) => [weight, name as ApiName]))
    const [first, last] = tableNamed(api).versions
    const version = random.int(firstVersions[api] ?? first, last)
    return { api, version, request: requests[api](version) }
  }
  return [{ api: "CreateTopics", version: 7, request: { topics } }, ...Array.from({ length: count }, next)]
}
