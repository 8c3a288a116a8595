/**
 * A scenario for each API that Kafka's tools use, in its oldest and its newest version.
 */
import { gzipSync } from "node:zlib"
import {
  batchEndOffset,
  batchHeaderSizeBytes,
  batchLayout,
  batchRecordCount,
  sealBatch
} from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { zeroUuid } from "../src/codec/Field.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { type Fields, KafkaWorld, produceOf, tableNamed, type TestClient, until } from "./support/KafkaWorld.js"

const codesOf = (answers: ReadonlyArray<Fields>) => answers.map(({ errorCode }) => errorCode)

/** Earlier versions lack fields that these scenarios need. The suites named kafka3 test them. */
const oldestVersions: Readonly<Record<string, number>> = { Fetch: 4, ListOffsets: 1, OffsetForLeaderEpoch: 2 }

describe.each(["oldest", "newest"] as const)("in the %s version", (age) => {
  let world: KafkaWorld
  let client: TestClient
  let topicId = ""
  let logged: Array<string>

  const call = (name: string, request: Fields = {}) => {
    const [first, last] = tableNamed(name).versions
    return client.call(name, age === "oldest" ? (oldestVersions[name] ?? first) : last, request)
  }
  const described = async (name: string) =>
    (await client.call("Metadata", 12, { topics: [{ name }], allowAutoTopicCreation: false })).topics[0]
  const offsetAt = async (timestamp: number) =>
    (await call("ListOffsets", { topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp }] }] })).topics[0]
      .partitions[0]
  const fetched = async (fetchOffset: number, more: Fields = {}) => {
    const topics = [{ topic: "t", topicId, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 }] }]
    return (await call("Fetch", { topics, ...more })).responses[0].partitions[0]
  }
  const resource = { resourceType: 2, resourceName: "t" }
  const alter = async (name: string, ...configs: ReadonlyArray<Fields>) =>
    (await call(name, { resources: [{ ...resource, configs }] })).responses[0].errorCode

  beforeEach(async () => {
    logged = []
    world = await KafkaWorld.make({
      kafka: { partitions: 2, groups: { ...defaultGroupLimits, initialRebalanceDelayMs: 0 } },
      onLog: (message) => logged.push(message)
    })
    client = world.connect()
    await call("Metadata", { topics: [{ name: "t" }] })
    topicId = (await described("t")).topicId
  })
  afterEach(() => world.close())

  it("ListOffsets finds a record by its time inside a compressed batch, and knows the special times", async () => {
    const builder = new RecordBatchBuilder()
    for (const timestampMs of [1000, 2000, 4000, 3000]) builder.append(timestampMs, undefined, Buffer.from("v"))
    const plain = builder.finish()
    const batch = Buffer.concat([plain.subarray(0, batchHeaderSizeBytes), gzipSync(plain.subarray(batchHeaderSizeBytes))])
    batch[batchLayout.attributes + 1] = 1
    sealBatch(batch, 0, batch.length, 4)
    await client.call("Produce", 9, produceOf("t", batch))
    expect(await offsetAt(1500)).toMatchObject({ offset: 1, timestamp: 2000 })
    const special: Array<number> = []
    for (const timestamp of [-1, -2, -3, -4, -5, -6]) special.push((await offsetAt(timestamp)).offset)
    expect(special).toEqual([4, 0, 2, 0, -1, -1])
  })

  it("Fetch does not make a consumer that is behind wait for its least bytes", async () => {
    for (const value of ["a", "b"]) await client.produce("t", [value])
    expect(batchEndOffset((await fetched(0, { minBytes: 100, maxWaitMs: 60_000 })).records)).toBe(1)
  })

  it("Fetch leads to the end of a partition whose last records compaction took", async () => {
    await alter("AlterConfigs", { name: "cleanup.policy", value: "compact" }, { name: "delete.retention.ms", value: "0" })
    await client.produce("t", ["stays"], { key: "a" })
    const tombstone = new RecordBatchBuilder()
    tombstone.append(1000, "b", undefined)
    await client.call("Produce", 9, produceOf("t", tombstone.finish()))
    await world.clean()
    const { highWatermark, records } = await fetched(1)
    expect([batchRecordCount(records), batchEndOffset(records), highWatermark]).toEqual([0, 2, 2])
  })

  it("DeleteRecords moves the start, OffsetForLeaderEpoch tells the end, DescribeLogDirs the size", async () => {
    for (const value of ["a", "b", "c"]) await client.produce("t", [value])
    const partitions = [0, 1, 2].map((partitionIndex) => ({ partitionIndex, offset: 2 }))
    const deleted = (await call("DeleteRecords", { topics: [{ name: "t", partitions }] })).topics[0].partitions
    expect(codesOf(deleted)).toEqual([0, ErrorCode.offsetOutOfRange, ErrorCode.unknownTopicOrPartition])
    expect([deleted[0].lowWatermark, (await offsetAt(-2)).offset, (await offsetAt(0)).offset]).toEqual([2, 2, 2])
    expect((await fetched(1)).errorCode).toBe(ErrorCode.offsetOutOfRange)
    const epochs = [0, 7].map((currentLeaderEpoch) => ({ partition: 0, leaderEpoch: 0, currentLeaderEpoch }))
    const ends = await call("OffsetForLeaderEpoch", { topics: [{ topic: "t", partitions: epochs }] })
    expect(ends.topics[0].partitions).toMatchObject([{ endOffset: 3 }, { errorCode: ErrorCode.unknownLeaderEpoch }])
    const { results } = await call("DescribeLogDirs", { topics: null })
    expect(results[0].topics[0].partitions[0].partitionSize).toBe((await fetched(2)).records.length)
  })

  it("IncrementalAlterConfigs changes one config, AlterConfigs all; DescribeConfigs without names shows all", async () => {
    const changed = async () => {
      const { configs } = (await call("DescribeConfigs", { resources: [{ ...resource, configurationKeys: [] }] })).results[0]
      const own = configs.filter(({ configSource, isDefault }: Fields) => (age === "oldest" ? !isDefault : configSource === 1))
      return Object.fromEntries(own.map(({ name, value }: Fields) => [name, value]))
    }
    const [set, remove, append] = [0, 1, 2]
    const change = (configOperation: number, name: string, value: string | null) =>
      alter("IncrementalAlterConfigs", { configOperation, name, value })
    await change(set, "retention.ms", "5000")
    await change(append, "cleanup.policy", "compact")
    expect(await change(set, "no.such.config", "1")).toBe(ErrorCode.invalidConfig)
    expect(await changed()).toEqual({ "retention.ms": "5000", "cleanup.policy": "delete,compact" })
    await change(remove, "cleanup.policy", null)
    expect(await changed()).toEqual({ "retention.ms": "5000" })
    await alter("AlterConfigs", { name: "retention.bytes", value: "9000" })
    expect(await changed()).toEqual({ "retention.bytes": "9000" })
  })

  it("AlterReplicaLogDirs accepts only the directory that a partition is in", async () => {
    const dirs = ["/memory", "/other"].map((path) => ({ path, topics: [{ name: "t", partitions: [0, 9] }] }))
    const { results } = await call("AlterReplicaLogDirs", { dirs })
    expect(results.map(({ partitions }: Fields) => codesOf(partitions))).toEqual([
      [0, ErrorCode.unknownTopicOrPartition],
      [ErrorCode.logDirNotFound, ErrorCode.unknownTopicOrPartition]
    ])
  })

  it("DescribeLogDirs names a directory also where there is no topic", async () => {
    await world.submit({ _tag: "DeleteTopic", tenant: "default", name: "t" })
    expect((await call("DescribeLogDirs", { topics: null })).results).toMatchObject([{ logDir: "/memory", topics: [] }])
  })

  it("IncrementalAlterConfigs clears the throttles of a broker, and sets none", async () => {
    const resources = [1, 0].map((configOperation) => ({
      resourceType: 4,
      resourceName: "1",
      configs: [{ configOperation, name: "leader.replication.throttled.rate", value: "1" }]
    }))
    expect(codesOf((await call("IncrementalAlterConfigs", { resources })).responses)).toEqual([0, ErrorCode.invalidRequest])
  })

  it.each([
    ["flush.messages", "1", "os", "fsync"],
    ["flush.messages", "9223372036854775807", "os", "os"],
    ["flush.ms", "10", "interval", "fsync"],
    ["flush.ms", "60000", "os", "interval"],
    ["flush.ms", "60000", "fsync", "fsync"]
  ])("%s=%s with durability %s gives %s", async (name, value, before, after) => {
    await alter("AlterConfigs", { name, value }, { name: "effectmq.durability", value: before })
    const { results } = await call("DescribeConfigs", {
      resources: [{ ...resource, configurationKeys: ["effectmq.durability"] }]
    })
    expect(results[0].configs[0].value).toBe(after)
  })

  it("a config without effect is taken, and named in the log once", async () => {
    const passive = { name: "preallocate", value: "true" }
    expect(await alter("AlterConfigs", passive)).toBe(0)
    await alter("AlterConfigs", passive, { name: "flush.ms", value: "1" }, { name: "segment.ms", value: "1" })
    await world.createTopic("u", { durability: "os", settings: [{ key: "flush.messages", value: "1" }] })
    const named = () => logged.flatMap((line) => /^topic config (\S+)/.exec(line)?.[1] ?? [])
    await until(() => named().includes("flush.messages"))
    expect(named()).toEqual(["preallocate", "flush.messages"])
  })

  it("CreateTopics, CreatePartitions and DeleteTopics change topics; DescribeTopicPartitions shows them by pages", async () => {
    const topics = [
      { name: "u" },
      { name: "t" },
      { name: "a b" },
      { name: "v", numPartitions: 0 },
      { name: "w", replicationFactor: 3 }
    ]
    const created = await call("CreateTopics", {
      topics: topics.map((one) => ({ numPartitions: 1, replicationFactor: 1, ...one }))
    })
    const { invalidPartitions, invalidReplicationFactor, invalidTopic, topicAlreadyExists } = ErrorCode
    expect(codesOf(created.topics)).toEqual([0, topicAlreadyExists, invalidTopic, invalidPartitions, invalidReplicationFactor])
    const grown = await call("CreatePartitions", { topics: ["u", "t"].map((name) => ({ name, count: 2, assignments: null })) })
    expect(codesOf(grown.results)).toEqual([0, invalidPartitions])
    const { nextCursor: cursor } = await call("DescribeTopicPartitions", { responsePartitionLimit: 3 })
    expect(await call("DescribeTopicPartitions", { cursor })).toMatchObject({
      topics: [{ name: "u", partitions: [{ partitionIndex: 1, eligibleLeaderReplicas: [] }] }],
      nextCursor: null
    })
    await call("DeleteTopics", { topicNames: ["t"], topics: [{ name: null, topicId }] })
    expect((await fetched(0)).errorCode).toBe(age === "oldest" ? ErrorCode.unknownTopicOrPartition : ErrorCode.unknownTopicId)
  })

  it("DescribeCluster, ElectLeaders and reassignments answer as one node; telemetry asks for nothing", async () => {
    expect(await call("DescribeCluster")).toMatchObject({ controllerId: 1, brokers: [{ brokerId: 1, port: 9092 }] })
    const asking = { topics: [], includeClusterAuthorizedOperations: true }
    const { clusterAuthorizedOperations } = await call("DescribeCluster", asking)
    expect(clusterAuthorizedOperations).toBeGreaterThan(0)
    expect(await client.call("Metadata", 8, asking)).toMatchObject({ clusterAuthorizedOperations })
    const missing = { topics: [{ name: "none" }], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true }
    expect((await client.call("Metadata", 8, missing)).topics[0].topicAuthorizedOperations).toBe(0)
    const elected = await call("ElectLeaders", { topicPartitions: [{ topic: "t", partitions: [0] }] })
    expect(codesOf(elected.replicaElectionResults[0].partitionResult)).toEqual([ErrorCode.electionNotNeeded])
    const partitions = [[1], [2], null].map((replicas) => ({ partitionIndex: 0, replicas }))
    const { responses } = await call("AlterPartitionReassignments", { topics: [{ name: "t", partitions }] })
    expect(codesOf(responses[0].partitions)).toEqual([0, ErrorCode.invalidReplicaAssignment, ErrorCode.noReassignmentInProgress])
    expect(await call("ListPartitionReassignments")).toMatchObject({ errorCode: 0, topics: [] })
    const { clientInstanceId, requestedMetrics } = await call("GetTelemetrySubscriptions")
    expect([clientInstanceId === zeroUuid, requestedMetrics]).toEqual([false, []])
    expect((await call("PushTelemetry", { clientInstanceId })).errorCode).toBe(0)
  })

  it("FindCoordinator names this node for a group, and for a transactional id", async () => {
    const found = await call("FindCoordinator", { key: "g", coordinatorKeys: ["g"] })
    expect(age === "oldest" ? found : found.coordinators[0]).toMatchObject({ errorCode: 0, nodeId: 1 })
    expect(await client.call("FindCoordinator", 2, { key: "x", keyType: 1 })).toMatchObject({ errorCode: 0, nodeId: 1 })
  })

  it("a group is joined, listed and described; its offsets and itself can be deleted once it is left", async () => {
    const groupId = "g"
    const subscription = Buffer.from("000000000001000174ffffffff", "hex")
    const join = {
      groupId,
      sessionTimeoutMs: 60_000,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: subscription }]
    }
    const first = await call("JoinGroup", join)
    expect(first.errorCode).toBe(age === "oldest" ? 0 : ErrorCode.memberIdRequired)
    const { memberId } = first
    const { generationId } = age === "oldest" ? first : await call("JoinGroup", { ...join, memberId })
    const member = { groupId, memberId, generationId, generationIdOrMemberEpoch: generationId }
    const assignment = Buffer.from("all")
    await call("SyncGroup", {
      ...member,
      protocolType: "consumer",
      protocolName: "range",
      assignments: [{ memberId, assignment }]
    })
    expect((await call("Heartbeat", member)).errorCode).toBe(0)
    expect((await call("ListGroups")).groups).toMatchObject([{ groupId, protocolType: "consumer" }])
    const { groups } = await call("DescribeGroups", { groups: [groupId] })
    expect(groups).toMatchObject([{ groupState: "Stable", members: [{ memberId, memberAssignment: assignment }] }])

    const partitions = [{ partitionIndex: 0, committedOffset: 7, committedMetadata: "m" }]
    const topics = [{ name: "t", topicId, partitions, partitionIndexes: [0] }]
    const committed = async () => {
      const answer = await call("OffsetFetch", { groupId, topics, groups: [{ groupId, topics }] })
      return (age === "oldest" ? answer : answer.groups[0]).topics[0].partitions[0]
    }
    const forget = async () => (await call("OffsetDelete", { groupId, topics })).topics[0].partitions[0].errorCode
    const remove = async () => (await call("DeleteGroups", { groupsNames: [groupId] })).results[0].errorCode
    const both = [...partitions, { ...partitions[0], partitionIndex: 1 }]
    await call("OffsetCommit", { ...member, topics: [{ name: "t", topicId, partitions: both }] })
    expect(await committed()).toMatchObject({ committedOffset: 7, metadata: "m" })
    expect([await forget(), await remove()]).toEqual([ErrorCode.groupSubscribedToTopic, ErrorCode.nonEmptyGroup])
    // On a slow disk, the last member is answered only when its leaving is stored.
    const shard = await (world as KafkaWorld).shard("__consumer_offsets")
    const append = shard.append.bind(shard)
    let isStored = false
    shard.append = (batch, done) =>
      append(batch, async (error, baseOffset) => {
        for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate)
        isStored = true
        done(error, baseOffset)
      })
    await call("LeaveGroup", { ...member, members: [{ memberId }] })
    expect(isStored).toBe(true)
    expect([await forget(), (await committed()).committedOffset]).toEqual([0, -1])
    expect([await remove(), await remove()]).toEqual([0, ErrorCode.groupIdNotFound])
  })
})
