/**
 * Topics that are changed or deleted while requests for them are under way.
 */
import { keyOf, replayState } from "@effectmq/eventsource/tables/replayState"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterEach, beforeEach, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { decodeProducerSnapshot, type ProducerSnapshot } from "../src/producers/ProducerRecords.js"
import { batchOf, KafkaWorld, until } from "./support/KafkaWorld.js"

let world: KafkaWorld
/** Partition 0 of the topic `slow` does not open until this is called. */
let finishOpening: (() => void) | undefined
let opened: Array<{ readonly topic: string; readonly partition: number; readonly retentionMs: number | undefined }>

const slowEngine = Layer.effect(
  ShardEngine,
  Effect.map(ShardEngine, (engine) => ({
    ...engine,
    name: "slow",
    open: (id: Parameters<typeof engine.open>[0], options: Parameters<typeof engine.open>[1]) =>
      Effect.callback<void>((resume) => {
        opened.push({ topic: id.topic, partition: id.partition, retentionMs: options.retentionMs })
        if (id.topic === "slow" && finishOpening === undefined) finishOpening = () => resume(Effect.void)
        else resume(Effect.void)
      }).pipe(Effect.andThen(engine.open(id, options)))
  }))
).pipe(Layer.provide(MemoryEngine.layer()))

beforeEach(async () => {
  finishOpening = undefined
  opened = []
  world = await KafkaWorld.make({ engines: [slowEngine] })
})

afterEach(() => {
  finishOpening?.()
  return world.close()
})

const topic = { tenant: "default", name: "t" }

it("simultaneous changes of one topic's configs are all kept", async () => {
  await world.createTopic("t")
  const configs = { "retention.ms": "3600000", "retention.bytes": "1000000", "segment.ms": "70000", "max.message.bytes": "5000" }
  const answers = Object.entries(configs).map(([name, value]) =>
    world.connect().call("IncrementalAlterConfigs", 1, {
      validateOnly: false,
      resources: [{ resourceType: 2, resourceName: "t", configs: [{ name, configOperation: 0, value }] }]
    })
  )
  expect((await Promise.all(answers)).map(({ responses }) => responses[0].errorCode)).toEqual([0, 0, 0, 0])
  expect(await world.run(Effect.map(Metadata, (metadata) => topicOf(metadata.image(), "default", "t")))).toMatchObject({
    retentionMs: 3_600_000,
    retentionBytes: 1_000_000,
    settings: [
      { key: "kafka.given.retention.ms", value: "3600000" },
      { key: "max.message.bytes", value: "5000" },
      { key: "segment.ms", value: "70000" }
    ]
  })
})

it("a partition that has waited to be opened does not get an earlier retention", async () => {
  await world.createTopic("slow", { engine: "slow", partitions: 2, retentionMs: 1000 })
  const partitionData = [0, 1].map((index) => ({ index, records: [batchOf(["a"])] }))
  const answer = world.connect().call("Produce", 9, { acks: -1, timeoutMs: 1000, topicData: [{ name: "slow", partitionData }] })
  const finish = await until(() => finishOpening)
  await world.submit({ _tag: "ConfigureTopic", ...topic, name: "slow", retentionMs: 3_600_000 })
  finish()
  await answer
  expect(opened.filter(({ partition }) => partition === 1).map(({ retentionMs }) => retentionMs)).toEqual([3_600_000])
})

it("a deleted topic takes no records for its successor while another partition is being opened", async () => {
  await world.createTopic("slow", { engine: "slow" })
  await world.createTopic("t")
  const client = world.connect()
  await client.produce("t", ["old"])
  const other = world.connect().produce("slow", ["a"])
  const finish = await until(() => finishOpening)
  await world.submit({ _tag: "DeleteTopic", ...topic })
  await world.createTopic("t", { engine: "slow" })
  const answer = client.produce("t", ["new"])
  // Another connection's round trip shows that the request has arrived.
  await world.connect().call("ApiVersions", 0)
  finish()
  await other
  expect(await answer).toMatchObject({ errorCode: ErrorCode.none, baseOffset: 0 })
})

it("a DeleteRecords that is under way does not trim the successor of its topic", async () => {
  await world.createTopic("slow", { engine: "slow", partitions: 2 })
  const partitions = [0, 1].map((partitionIndex) => ({ partitionIndex, offset: -1 }))
  const answer = world.connect().call("DeleteRecords", 1, { timeoutMs: 1000, topics: [{ name: "slow", partitions }] })
  const finish = await until(() => finishOpening)
  await world.submit({ _tag: "DeleteTopic", ...topic, name: "slow" })
  await world.createTopic("slow", { engine: "slow", partitions: 2 })
  finish()
  const refused = { errorCode: ErrorCode.notLeaderOrFollower }
  expect((await answer).topics[0].partitions).toMatchObject([refused, refused])
})

it.each(["retention.ms", "retention.bytes"])("a change of %s first stores a snapshot of the producers", async (name) => {
  await world.createTopic("t")
  const client = world.connect()
  await client.produce("t", ["a", "b"], { producerId: 7, producerEpoch: 0, baseSequence: 0 })
  await client.call("IncrementalAlterConfigs", 1, {
    validateOnly: false,
    resources: [{ resourceType: 2, resourceName: "t", configs: [{ name, configOperation: 0, value: "1" }] }]
  })
  const newestSnapshot = Effect.gen(function* () {
    const engine = yield* (yield* ShardEngines).engine("memory")
    const id = { tenant: "default", topic: "__producers", partition: 0 }
    let snapshot: ProducerSnapshot | undefined
    yield* replayState(yield* engine.open(id, { durability: "fsync", cleanup: "compact" }), (record) => {
      if (keyOf(record) === "t/0") snapshot = record.value && decodeProducerSnapshot(record.value)
    })
    return snapshot
  })
  await expect.poll(() => world.run(newestSnapshot)).toMatchObject({ offset: 2, producers: [{ producerId: 7 }] })
})
