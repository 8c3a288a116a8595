/**
 * Work that is done in steps because there are many partitions, groups or producers. Its results must be those of a small size.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { GroupOffsets } from "../src/groups/core/GroupOffsets.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import type { Group } from "../src/groups/Group.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { Coordinators } from "../src/groups/Coordinators.js"
import { LagReader } from "../src/groups/lag/LagReader.js"
import { lagSlices } from "../src/groups/lag/lagSlices.js"
import { ProducerMap } from "../src/producers/ProducerMap.js"
import { ProducerStore } from "../src/producers/ProducerStore.js"
import { TenantTopics } from "../src/topics/TenantTopics.js"
import { batchOf, type Fields, KafkaWorld, produceOf, until, type WorldOptions } from "./support/KafkaWorld.js"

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

const largeCommit = async (options: WorldOptions = {}) => {
  world = await KafkaWorld.make(options)
  for (const name of names) await world.createTopic(name, { partitions: 1000 })
  const client = world.connect()
  await client.call("Metadata", 9, { topics: [] })
  // The last offset of a partition counts, and the partition 1000 does not exist.
  const partitions = range(3003).map((at) => ({ partitionIndex: at % 1001, committedOffset: at, committedMetadata: "" }))
  const request = { groupId: "g", memberId: "", topics: names.map((name) => ({ name, partitions })) }
  const committed = async () => (await client.call("OffsetFetch", 5, { groupId: "g", topics: null })).topics
  return { client, request, committed }
}

it("a large commit is one write of records that were encoded ahead, and answers for each partition", async () => {
  const { client, committed, request } = await largeCommit()
  const storeOffsets = vi.spyOn(GroupCoordinator.prototype, "storeOffsets")
  const { topics } = await client.call("OffsetCommit", 8, request)
  const given = storeOffsets.mock.calls.map(([, commits]) => commits.filter(({ record }) => record !== undefined).length)
  storeOffsets.mockRestore()
  expect(given).toEqual([6000])
  expect(partitionsOf(topics).map(({ errorCode }) => errorCode)).toEqual(range(6006).map((at) => (at % 1001 === 1000 ? 3 : 0)))
  expect(partitionsOf(await committed()).map(({ committedOffset }) => committedOffset)).toEqual(
    range(2000).map((at) => 2002 + (at % 1000))
  )
  const refused = await client.call("OffsetCommit", 8, { ...request, generationIdOrMemberEpoch: 3, memberId: "unknown" })
  expect(partitionsOf(refused.topics).filter(({ errorCode }) => errorCode === 0)).toEqual([])
})

it("a large commit refuses the offsets of a topic that is deleted between its steps", async () => {
  const { client, committed, request } = await largeCommit()
  const { get } = TenantTopics.prototype
  let lookups = 0
  const deletion = vi.spyOn(TenantTopics.prototype, "get").mockImplementation(function (this: TenantTopics, name) {
    return name === "b" && lookups++ > 0 ? undefined : get.call(this, name)
  })
  const { topics } = await client.call("OffsetCommit", 8, request)
  deletion.mockRestore()
  expect(topics.map(({ partitions }: Fields) => partitions[0].errorCode)).toEqual([0, 3])
  expect((await committed()).map(({ name }: Fields) => name)).toEqual(["a"])
})

it.each([
  { lost: "group", errorCode: 30 },
  { lost: "topics", errorCode: 29 },
  { lost: "coordinator", errorCode: 16 }
])("a large commit is refused if its client loses the $lost between its steps", async ({ errorCode, lost }) => {
  let isLost = false
  const subscribe = (name: string) => {
    const isGroup = name === "$groups/g"
    if (isGroup) setImmediate(() => (isLost = true))
    return !isLost || lost !== (isGroup ? "group" : "topics")
  }
  const { client, request } = await largeCommit({ permissions: () => ({ publish: () => true, subscribe }) })
  const hosting = vi.spyOn(Coordinators.prototype, "has").mockImplementation(() => !isLost || lost !== "coordinator")
  const { topics } = await client.call("OffsetCommit", 8, request)
  hosting.mockRestore()
  expect(new Set(partitionsOf(topics).map((partition) => partition.errorCode))).toEqual(new Set([errorCode]))
})

it("the slices of a pass over the lag look at each partition once, and at a bounded number at a time", async () => {
  const groupOf = (topics: ReadonlyArray<number>, offset: number) => {
    const offsets = new GroupOffsets()
    const committed = { offset, leaderEpoch: -1, metadata: "", committedMs: 0 }
    for (const topic of topics) for (const partition of range(10)) offsets.set(`t${topic}`, partition, committed)
    return { offsets } as Group
  }
  const groups = [groupOf(range(250), 1), groupOf([0, 249], 2)]
  const looks: Array<number> = []
  const lagByGroup = new Map<Group, number>()
  const add = (group: Group, { lag }: { readonly lag: number }) => lagByGroup.set(group, (lagByGroup.get(group) ?? 0) + lag)
  for (const slice of finishAtOnce(lagSlices(groups))) {
    const reader = new LagReader({
      get: (name) => ({ name, topicId: 1, partitions: 10 }) as Topic,
      endsOf: (wanted) => {
        looks.push(wanted.length)
        return Effect.succeed(wanted.map(() => ({ startOffset: 0, endOffset: 5 })))
      }
    })
    await Effect.runPromise(reader.forEach(slice.groups, add, slice.names))
  }
  expect([looks, [...lagByGroup.values()]]).toEqual([
    [1000, 1000, 500],
    [10_000, 60]
  ])
})

it.each(["", "metadata"])(
  "the size of a group's offsets returns to zero with their topics, if their metadata is %j",
  (metadata) => {
    const offsets = new GroupOffsets(3)
    const committed = { offset: 1, leaderEpoch: -1, metadata: "", committedMs: 0 }
    for (const name of names) for (const at of range(5)) offsets.set(name, at, at === 2 ? { ...committed, metadata } : committed)
    const { sizeBytes } = offsets
    offsets.deleteTopic("a")
    expect(offsets.sizeBytes).toBe(sizeBytes / 2)
    offsets.set("b", 2, committed)
    offsets.deleteTopic("b")
    expect(offsets.sizeBytes).toBe(0)
  }
)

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
  const encoded = producers.encoded(300_000, { bytesMax: 2 ** 20 })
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

it("the deletion of a topic does not go through the other topics of a group", async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const coordinator = await Effect.runPromise(GroupCoordinator.open(shard, time))
  const committed = { offset: 1, leaderEpoch: -1, metadata: "", committedMs: time.nowMs() }
  const commits = range(1000).map((at) => ({ topic: `t${at}`, partition: 0, committed }))
  coordinator.storeOffsets("g", commits, () => {})
  time.endTick()
  shard.commit()
  const lookups = vi.spyOn(coordinator.group("g")?.offsets.topics() as Map<string, unknown>, "has")
  coordinator.forgetTopicsNamed(new Set(["t7", "unread"]))
  expect(lookups.mock.calls.length).toBeLessThanOrEqual(2)
  expect(coordinator.group("g")?.offsets.topics().size).toBe(999)
})

it("the snapshots of a deleted topic's producers are removed although its partitions were never opened", async () => {
  const [before, time] = [new ManualShard(), new ManualTime()]
  const writing = await Effect.runPromise(ProducerStore.open(before, time))
  for (const [topicId, topic] of ["deleted", "succeeded"].entries()) {
    const table = await Effect.runPromise(writing.table(topicId, new ManualShard({ tenant: "default", topic, partition: 1 })))
    table.append(batchOf(["v"], { producerId: 1, producerEpoch: 0, baseSequence: 0 }), () => {})
  }
  before.commit()
  const snapshots = before.afterCrash(0)
  const store = await Effect.runPromise(ProducerStore.open(snapshots, time))
  const groups = { all: () => [{ producersByTenant: new Map([["default", store]]) }] }
  // The snapshot under the second name belongs to a later topic.
  const removed = new Map(["deleted", "succeeded"].map((name) => [name, { tenant: "default", name, topicId: 0, partitions: 2 }]))
  const delta = { before: { topicsByName: {} }, topics: { added: new Map(), changed: new Map(), removed } }
  new TenantTopics("default", 1, {} as never, groups as never).follow(delta as never)
  snapshots.commit()
  for (const one of [store, await Effect.runPromise(ProducerStore.open(snapshots, time))])
    expect([one.snapshotOf("deleted", 1), one.snapshotOf("succeeded", 1)]).toEqual([undefined, expect.anything()])
})
