/**
 * Answers that once differed from Apache Kafka's. test/peers/kafka compares with the real one.
 */
import { batchMaxTimestampMs, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type BatchPlan, buildBatch, codecs, splitBatches } from "./support/batches.js"
import { type Fields, KafkaWorld, produceOf, type TestClient } from "./support/KafkaWorld.js"

let world: KafkaWorld
let client: TestClient
const nowMs = Date.now()

beforeEach(async () => {
  world = await KafkaWorld.make()
  await world.createTopic("t", { partitions: 3 })
  client = world.connect()
})
afterEach(() => world.close())

const produce = async (batch: Buffer, partition = 0, topic = "t") =>
  (await client.call("Produce", 9, produceOf(topic, batch, { partition }))).responses[0].partitionResponses[0]

const at = (...deltasMs: ReadonlyArray<number>): BatchPlan["records"] => deltasMs.map((deltaMs) => ["k", 100, nowMs + deltaMs])

const fetch = async (maxBytes: number, partitionMaxBytes: number, topic = "t") => {
  const partitions = [0, 1, 2].map((partition) => ({ partition, partitionMaxBytes }))
  return (await client.call("Fetch", 11, { maxBytes, topics: [{ topic, partitions }] })).responses[0].partitions
}

const create = async (name: string, configs: Record<string, string> = {}, validateOnly = false) => {
  const topic = {
    name,
    numPartitions: 1,
    replicationFactor: 1,
    configs: Object.entries(configs).map(([name, value]) => ({ name, value }))
  }
  return (await client.call("CreateTopics", 7, { validateOnly, topics: [topic] })).topics[0]
}

describe.each(codecs)("a batch with compression %s", (codec) => {
  it("is refused where consumers could not read it", async () => {
    const plan = { codec, records: at(0, 1) }
    const defects = ["garbage", "cut-off", "more-counted", "fewer-counted"] as const
    const wrongOffset = buildBatch(plan, (bytes) => bytes.fill(2, 4, 5))
    const missingHeader = buildBatch(plan, (bytes) => bytes.fill(2, bytes.length - 1))
    for (const batch of [...defects.map((defect) => buildBatch({ ...plan, defect })), wrongOffset, missingHeader]) {
      expect((await produce(batch)).errorCode).toBe(ErrorCode.invalidRecord)
    }
    expect(await produce(buildBatch(plan))).toMatchObject({ errorCode: 0, baseOffset: 0 })
  })

  it("is judged by the timestamps of its records, not by its header", async () => {
    const ahead = await produce(buildBatch({ codec, records: at(0, 7_200_000), defect: "max-timestamp" }))
    expect(ahead).toMatchObject({ errorCode: ErrorCode.invalidTimestamp, recordErrors: [{ batchIndex: 1 }] })
    await produce(buildBatch({ codec, records: at(0, 9, 5), defect: "max-timestamp" }))
    expect(batchMaxTimestampMs((await fetch(1, 1))[0].records)).toBe(nowMs + 9)
  })
})

describe("Fetch", () => {
  it("exceeds its limits with the first batch alone, and tells the end of every partition", async () => {
    const batch = buildBatch({ records: at(0) })
    for (const partition of [0, 1, 2]) await produce(batch, partition)
    const counts = async (...limits: [number, number]) =>
      (await fetch(...limits)).map(({ records }: Fields) => splitBatches(records).length)
    expect(await counts(0, 0)).toEqual([1, 0, 0])
    expect(await counts(10_000, batch.length - 1)).toEqual([1, 0, 0])
    expect(await counts(3 * batch.length - 1, 10_000)).toEqual([1, 1, 0])
    expect(await counts(3 * batch.length, batch.length)).toEqual([1, 1, 1])
    expect((await fetch(1, 1)).map(({ highWatermark }: Fields) => highWatermark)).toEqual([1, 1, 1])
  })

  it("passes over batches that compaction has emptied", async () => {
    await create("c", { "cleanup.policy": "compact" })
    for (const producerId of [1, 2]) await client.produce("c", ["v"], { key: "k", producerId, producerEpoch: 0, baseSequence: 0 })
    await world.clean()
    expect(batchRecordCount((await fetch(1, 1, "c"))[0].records)).toBe(1)
  })
})

it("ListOffsets finds no time in deleted records", async () => {
  for (const records of [at(9, 1), at(2), at(5)]) await produce(buildBatch({ records }))
  await client.call("DeleteRecords", 2, { topics: [{ name: "t", partitions: [{ offset: 1 }] }] })
  const find = async (timestamp: number) =>
    (await client.call("ListOffsets", 7, { topics: [{ name: "t", partitions: [{ timestamp }] }] })).topics[0].partitions[0]
  expect(await find(nowMs + 3)).toMatchObject({ offset: 3, timestamp: nowMs + 5 })
  expect(await find(-3)).toMatchObject({ offset: 3, timestamp: nowMs + 5 })
  expect(await find(nowMs + 6)).toMatchObject({ offset: -1, timestamp: -1, leaderEpoch: -1 })
})

describe("configs", () => {
  const resource = { resourceType: 2, resourceName: "c" }
  const setIn = ({ configs }: Fields) =>
    Object.fromEntries(
      configs.filter(({ configSource }: Fields) => configSource === 1).map(({ name, value }: Fields) => [name, value])
    )
  const shown = async () => setIn((await client.call("DescribeConfigs", 4, { resources: [resource] })).results[0])

  it("that are set to their default stay set until they are deleted, or changed by another tool", async () => {
    const configs = { "retention.ms": "604800000", "cleanup.policy": "delete", "max.message.bytes": "1048588" }
    await create("c", configs)
    expect(await shown()).toEqual(configs)
    await client.call("IncrementalAlterConfigs", 1, {
      resources: [{ ...resource, configs: [{ name: "cleanup.policy", configOperation: 1 }] }]
    })
    await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "c", retentionMs: 5 })
    expect(await shown()).toEqual({ "retention.ms": "5", "max.message.bytes": "1048588" })
  })

  it("are shown in Kafka's spelling, also when only validated", async () => {
    const given = {
      "retention.ms": " +0 ",
      preallocate: "TRUE",
      "min.cleanable.dirty.ratio": "1",
      "cleanup.policy": "delete, compact"
    }
    expect(setIn(await create("c", given, true))).toEqual({
      "retention.ms": "0",
      preallocate: "true",
      "min.cleanable.dirty.ratio": "1.0",
      "cleanup.policy": "delete,compact"
    })
  })

  it("take a greatest compaction lag that is not below the least", async () => {
    expect((await create("c", { "max.compaction.lag.ms": "5", "min.compaction.lag.ms": "6" })).errorCode).toBe(
      ErrorCode.invalidConfig
    )
    expect((await create("c", { "max.compaction.lag.ms": "5", "min.compaction.lag.ms": "5" })).errorCode).toBe(0)
  })

  it("of loggers are refused with a reason", async () => {
    const { results } = await client.call("DescribeConfigs", 4, { resources: [{ resourceType: 8, resourceName: "1" }] })
    expect(results[0].errorMessage).toContain("only topics, groups and brokers")
  })
})

it("only the broker's own names are reserved", async () => {
  await create("__debezium-heartbeat.shop")
  expect((await client.produce("__debezium-heartbeat.shop", ["v"])).errorCode).toBe(0)
  for (const name of ["__sessions", "__effectmq.x", "__amqp.x"])
    expect((await create(name)).errorCode).toBe(ErrorCode.invalidTopic)
})

it("a topic that a request names twice is described once, and not changed", async () => {
  const topics = [
    { name: "t", count: 4 },
    { name: "t", count: 5 }
  ]
  const refused = [{ name: "t", errorCode: ErrorCode.invalidRequest }]
  expect((await client.call("CreatePartitions", 3, { topics })).results).toMatchObject(refused)
  expect((await client.call("DeleteTopics", 6, { topics })).responses).toMatchObject(refused)
  expect((await client.call("Metadata", 9, { topics })).topics).toMatchObject([{ name: "t", errorCode: 0 }])
})

it("a client that may do everything is told all of Kafka's operations", async () => {
  const request = { topics: [{ name: "t" }], includeClusterAuthorizedOperations: true, includeTopicAuthorizedOperations: true }
  expect(await client.call("Metadata", 9, request)).toMatchObject({
    clusterAuthorizedOperations: 8096,
    topics: [{ topicAuthorizedOperations: 3576 }]
  })
})

it("the telemetry interval fits 32 bits as microseconds", async () => {
  expect((await client.call("GetTelemetrySubscriptions", 0)).pushIntervalMs * 1000).toBeLessThan(2 ** 31)
})

it("a name that no topic can have is invalid, not unknown", async () => {
  const request = {
    topics: [{ name: ".." }],
    allowAutoTopicCreation: false,
    resources: [{ resourceType: 2, resourceName: ".." }]
  }
  const invalid = [{ errorCode: ErrorCode.invalidTopic }]
  expect((await client.call("Metadata", 9, request)).topics).toMatchObject(invalid)
  expect((await client.call("DescribeTopicPartitions", 0, request)).topics).toMatchObject(invalid)
  expect((await client.call("DescribeConfigs", 4, request)).results).toMatchObject(invalid)
})

it("a group whose only member was just given an id is empty; once it is deleted, a commit does not find it", async () => {
  const topics = [{ name: "t", partitions: [{}] }]
  await client.call("JoinGroup", 9, { groupId: "g", sessionTimeoutMs: 6000, protocolType: "t", protocols: [{ name: "range" }] })
  expect((await client.call("OffsetDelete", 0, { groupId: "g", topics })).errorCode).toBe(0)
  expect((await client.call("DeleteGroups", 2, { groupsNames: ["g"] })).results[0].errorCode).toBe(0)
  const commit = async (version: number) =>
    (await client.call("OffsetCommit", version, { groupId: "g", generationIdOrMemberEpoch: 1, topics })).topics[0].partitions[0]
      .errorCode
  expect([await commit(8), await commit(9)]).toEqual([ErrorCode.illegalGeneration, ErrorCode.groupIdNotFound])
})
