/**
 * Work that is done in steps because there are many partitions, groups or producers. Its results must be those of a small size.
 */
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { ManualShard } from "@effectmq/testing/ManualShard"
import { ManualTime } from "@effectmq/testing/ManualTime"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { defaultGroupLimits, GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { ProducerMap } from "../src/internal/ProducerMap.js"
import { ProducerStore } from "../src/producers/ProducerStore.js"
import { batchOf, type Fields, KafkaWorld, produceOf, until } from "./support/KafkaWorld.js"

const range = (length: number) => Array.from({ length }, (_, at) => at)

let world: KafkaWorld | undefined
afterEach(async () => {
  await world?.close()
  world = undefined
})

const names = ["a", "b"]
const partitionsOf = (topics: Fields): Array<Fields> => topics.flatMap(({ partitions }: Fields) => partitions)

const withManyPartitions = async () => {
  world = await KafkaWorld.make()
  for (const name of names) await world.createTopic(name, { partitions: 600 })
  return world.connect()
}

it("a fetch from many partitions has small and large batches in their places", async () => {
  const client = await withManyPartitions()
  const values = ["small", "x".repeat(20_000), "y".repeat(100_000)]
  for (const [at, value] of values.entries()) await client.produce("b", [value], { partition: 200 * at })
  const wanted = range(600).map((partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 2 ** 20 }))
  const topics = names.map((topic) => ({ topic, partitions: wanted }))
  const { responses } = await client.call("Fetch", 12, { maxWaitMs: 0, minBytes: 1, isolationLevel: 0, topics })
  const answers = partitionsOf(responses)
  expect(answers.map(({ partitionIndex }) => partitionIndex)).toEqual([...range(600), ...range(600)])
  expect(answers.filter(({ records }) => records.length > 0)).toHaveLength(3)
  for (const [at, value] of values.entries()) {
    const { records } = answers[600 + 200 * at]
    expect([batchRecordCount(records), records.includes(value)]).toEqual([1, true])
  }
})

it.each([5, 8])("OffsetFetch %i returns the offsets of many partitions", async (version) => {
  const client = await withManyPartitions()
  const partitions = range(600).map((at) => ({ partitionIndex: at, committedOffset: at, committedMetadata: "" }))
  await client.call("OffsetCommit", 8, { groupId: "g", memberId: "", topics: names.map((name) => ({ name, partitions })) })
  const all = { groupId: "g", topics: null }
  const answer = await client.call("OffsetFetch", version, { ...all, groups: [all] })
  const offsets = partitionsOf((version >= 8 ? answer.groups[0] : answer).topics).map(({ committedOffset }) => committedOffset)
  expect(offsets).toEqual([...range(600), ...range(600)])
})

it("DescribeProducers lists many producers", async () => {
  world = await KafkaWorld.make()
  await world.createTopic("t")
  const client = world.connect()
  const partitionData = range(1100).map((producerId) => ({
    index: 0,
    records: [batchOf(["v"], { producerId, producerEpoch: 0, baseSequence: 0 })]
  }))
  await client.call("Produce", 9, { ...produceOf("t", batchOf(["v"])), topicData: [{ name: "t", partitionData }] })
  const { topics } = await client.call("DescribeProducers", 0, { topics: [{ name: "t", partitionIndexes: [0] }] })
  expect(topics[0].partitions[0].activeProducers.map(({ producerId }: Fields) => producerId)).toEqual(range(1100))
})

it("CreateTopics answers many topics in their order, and the list of topics follows later changes", async () => {
  world = await KafkaWorld.make()
  const client = world.connect()
  const listed = async () =>
    (await client.call("Metadata", 9, { topics: null })).topics.map(({ name, partitions }: Fields) => [name, partitions.length])
  expect(await listed()).toEqual([])
  const wanted = range(40).map((at) => (at === 20 ? "not valid" : `t${(at * 7) % 40}`))
  const topics = wanted.map((name) => ({ name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }))
  const answer = await client.call("CreateTopics", 4, { topics, timeoutMs: 1000, validateOnly: false })
  expect(answer.topics.map(({ errorCode, name }: Fields) => [name, errorCode === 0])).toEqual(
    wanted.map((name) => [name, name !== "not valid"])
  )
  await world.submit({ _tag: "DeleteTopic", tenant: "default", name: "t7" })
  await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "t14", partitions: 2 })
  const left = wanted.filter((name) => name !== "not valid" && name !== "t7").sort()
  expect(await listed()).toEqual(left.map((name) => [name, name === "t14" ? 2 : 1]))
})

it("the tombstones of a deleted topic are written in steps, and never after a commit for its successor", async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const topic = { name: "t", topicId: 1, partitions: 12 }
  const open = () =>
    Effect.runPromise(GroupCoordinator.open(shard, time, defaultGroupLimits, { get: () => topic, list: () => [topic] }))
  const store = () => {
    time.endTick()
    shard.commit()
  }
  const coordinator = await open()
  const commit = (groupId: string, partitions: ReadonlyArray<number>, offset: number) => {
    const committed = { offset, leaderEpoch: -1, metadata: "", committedMs: time.nowMs() }
    const commits = partitions.map((partition) => ({ topic: "t", partition, committed }))
    coordinator.storeOffsets(groupId, commits, () => {})
  }
  for (const at of range(500)) commit(`g${at}`, range(12), 1)
  store()
  topic.topicId = 2
  let nowMs = 0
  const slowMachine = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  coordinator.forgetTopicsNamed(new Set(["t"]))
  slowMachine.mockRestore()
  expect([...coordinator.groups()].every(({ offsets }) => offsets.isEmpty)).toBe(true)
  commit("g499", [3], 2)
  store()
  expect(shard.endOffset()).toBeLessThan(2 * 6000)
  await until(() => {
    store()
    return shard.endOffset() === 2 * 6000 + 1
  })
  const restored = [...(await open()).groups()]
  expect(restored.map(({ classic, offsets }) => [classic.groupId, offsets.places()])).toEqual([
    ["g499", [{ topic: "t", partition: 3 }]]
  ])
})

it("maintenance looks at a changed table at once, and at the idle ones in turn", async () => {
  const [snapshots, time] = [new ManualShard(), new ManualTime()]
  const store = await Effect.runPromise(ProducerStore.open(snapshots, time))
  const shards = range(2500).map((partition) => new ManualShard({ tenant: "default", topic: "t", partition }))
  const tables = await Effect.runPromise(Effect.forEach(shards, (shard) => store.table(1, shard)))
  for (const [at, table] of tables.entries()) {
    table.append(batchOf(["v"], { producerId: 1, producerEpoch: 0, baseSequence: 0 }), () => {})
    shards[at].commit()
  }
  snapshots.commit()
  store.maintain()
  time.advance(2 * 86_400_000)
  tables[2499].append(batchOf(["v"]), () => {})
  const withProducersAfterMaintenance = () => {
    store.maintain()
    return tables.filter(({ sequences }) => sequences.size > 0).length
  }
  expect(range(3).map(withProducersAfterMaintenance)).toEqual([1499, 500, 0])
})

it("a snapshot leaves out the uncommitted batches of packed producers", () => {
  const producers = new ProducerMap()
  for (const producerId of range(2000)) {
    const offset = 1000 * producerId
    const batches = [{ firstSequence: 0, lastSequence: 0, baseOffset: offset, lastOffset: offset }]
    producers.set({ producerId, epoch: 0, seenMs: 1, firstSequence: 0, batches })
  }
  const encoded = producers.encoded(300_000, { bytesMax: 2 ** 20, countMax: 2000 })
  expect(Array.from(encoded, ({ batches }) => batches.length)).toEqual(range(2000).map((at) => Number(at < 300)))
})

it("a listing of producers has each once, although others write and arrive during its pauses", () => {
  const producers = new ProducerMap()
  const write = (producerId: number) => producers.setNewest({ producerId, epoch: 0, seenMs: 1, firstSequence: 0, batches: [] })
  for (const producerId of range(1100)) write(producerId)
  const listed: Array<number> = []
  for (const { producerId } of producers.copiedValues()) {
    listed.push(producerId)
    if (producerId === 600) for (const other of [0, ...range(1024).map((at) => 2000 + at)]) write(other)
  }
  expect(listed).toEqual(range(1100))
})
