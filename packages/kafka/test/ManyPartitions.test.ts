/**
 * The requests of one consumer that reads 100,000 partitions, and the work for many topics and offsets.
 */
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as TopicShards from "@effectmq/storage/topics/TopicShards"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { GroupOffsets } from "../src/groups/core/GroupOffsets.js"
import { GroupCoordinator } from "../src/groups/GroupCoordinator.js"
import { defaultGroupLimits } from "../src/options/GroupCoordinatorLimits.js"
import { GroupOperations } from "../src/groups/GroupOperations.js"
import { KafkaServer } from "../src/KafkaServer.js"
import { TenantTopics } from "../src/topics/TenantTopics.js"
import { batchOf, type Fields, KafkaWorld, until } from "./support/KafkaWorld.js"

const range = (length: number) => Array.from({ length }, (_, at) => at)

let world: KafkaWorld | undefined
afterEach(async () => {
  vi.restoreAllMocks()
  await world?.close()
  world = undefined
})

/** The topics do not exist, which keeps the answers cheap. */
const topicsOf = (count: number) => {
  const partitions = range(10).map((partition) => ({ partition, partitionIndex: partition }))
  return range(count).map((at) => ({ name: `t${at}`, topic: `t${at}`, partitions, partitionIndexes: range(10) }))
}

it.each([
  ["Fetch", 12],
  ["ListOffsets", 7],
  ["OffsetForLeaderEpoch", 4],
  ["OffsetFetch", 7],
  ["OffsetCommit", 8]
])("%s takes 100,000 partitions in 10,000 topics, but not 110,000 in 11,000", async (api, version) => {
  world = await KafkaWorld.make()
  const client = world.connect()
  await client.call("Metadata", 9, { topics: [] })
  client.send(api, version, { groupId: "g", topics: topicsOf(10_000) })
  const outcome = await until(() => (client.socket.closed() ? "closed" : client.socket.take().length > 0 && "answered"))
  expect(outcome).toBe("answered")
  client.send(api, version, { groupId: "g", topics: topicsOf(11_000) })
  await until(() => client.socket.closed())
})

it("a commit of 100,000 offsets is stored, unless its records exceed one batch", async () => {
  world = await KafkaWorld.make()
  const names = range(100).map((at) => `orders-of-region-${at}`)
  for (const name of names) await world.createTopic(name, { partitions: 1000 })
  const client = world.connect()
  const partitions = range(1000).map((at) => ({ partitionIndex: at, committedOffset: at, committedMetadata: "" }))
  const commit = async (groupId: string) => {
    const { topics } = await client.call("OffsetCommit", 8, { groupId, topics: names.map((name) => ({ name, partitions })) })
    return [...new Set(topics.flatMap((topic: Fields) => topic.partitions.map(({ errorCode }: Fields) => errorCode)))]
  }
  expect([await commit("g".repeat(80)), await commit("g".repeat(100))]).toEqual([[0], [28]])
  const { topics } = await client.call("OffsetFetch", 5, { groupId: "g".repeat(80), topics: null })
  expect(topics.map((topic: Fields) => topic.partitions[999].committedOffset)).toEqual(names.map(() => 999))
})

it("the lag of a group does not create its unused partitions", async () => {
  world = await KafkaWorld.make()
  await world.createTopic("t", { partitions: 3 })
  const shard = await world.shard("t")
  await new Promise((resolve) => shard.append(batchOf(["a", "b"]), resolve))
  const partitions = range(3).map((partitionIndex) => ({ partitionIndex, committedOffset: 0, committedMetadata: "" }))
  await world.connect().call("OffsetCommit", 8, { groupId: "g", topics: [{ name: "t", partitions }] })
  const [progress, stored] = await world.run(
    Effect.gen(function* () {
      const groups = yield* (yield* KafkaServer).groups("default")
      const progress = yield* groups.progress(yield* groups.find("g"))
      return [progress, yield* TopicShards.list(yield* ShardEngines, { tenant: "default", name: "t", engine: "memory" })] as const
    })
  )
  expect(progress.map(({ lag }) => lag)).toEqual([2, 0, 0])
  expect(stored).toMatchObject([{ partition: 0 }])
})

it("a page of DescribeTopicPartitions does not read the topics of other pages", async () => {
  world = await KafkaWorld.make()
  for (const at of range(100)) await world.createTopic(`t${100 + at}`, { partitions: 1 })
  const { list } = TenantTopics.prototype
  let reads = 0
  vi.spyOn(TenantTopics.prototype, "list").mockImplementation(function (this: TenantTopics) {
    return new Proxy(list.call(this), {
      get: (topics, key) => {
        reads++
        return Reflect.get(topics, key)
      }
    })
  })
  const request = { topics: [], responsePartitionLimit: 2, cursor: { topicName: "t150x", partitionIndex: 0 } }
  const { nextCursor, topics } = await world.connect().call("DescribeTopicPartitions", 0, request)
  expect([topics.map(({ name }: Fields) => name), nextCursor.topicName]).toEqual([["t151", "t152"], "t153"])
  expect(reads).toBeLessThan(30)
})

it("the sweep reads a group's offsets only once one of them may have expired", async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const hourMs = 3_600_000
  const limits = { ...defaultGroupLimits, offsetRetentionMs: 10 * hourMs }
  const coordinator = await Effect.runPromise(GroupCoordinator.open(shard, time, limits))
  const store = () => {
    time.endTick()
    shard.commit()
  }
  const commit = (partition: number, committedMs = time.nowMs()) => {
    const committed = { offset: 1, leaderEpoch: -1, metadata: "", committedMs }
    coordinator.storeOffsets("g", [{ topic: "t", partition, committed }], () => {})
    store()
  }
  const leftAfter = (hours: number) => {
    time.advance(hours * hourMs)
    coordinator.maintain()
    store()
    return [...(coordinator.group("g")?.offsets.topics().get("t")?.keys() ?? [])]
  }
  const scans = vi.spyOn(GroupOffsets.prototype, "places")
  commit(0)
  expect(leftAfter(5)).toEqual([0])
  commit(0)
  expect(leftAfter(6)).toEqual([0])
  expect(scans).not.toHaveBeenCalled()
  // The clock was behind during this commit.
  commit(1, time.nowMs() - 9 * hourMs)
  expect([leftAfter(1), leftAfter(3)]).toEqual([[0], []])
})

it("a reset of offsets lets the event loop turn between slow partitions", async () => {
  let hasTurned = false
  const turnsSeen: Array<boolean> = []
  const look = () => {
    turnsSeen.push(hasTurned)
    setImmediate(() => (hasTurned = true))
    // It takes longer than one step on any machine.
    for (const untilMs = performance.now() + 11; performance.now() < untilMs;);
    return Effect.succeed(new ManualShard())
  }
  const topics = { nodeId: 1, get: () => ({ partitions: 2, topicId: 1, createdAtMs: 0 }), look }
  const coordinator = { group: () => undefined, commit: () => "unknownMemberId" }
  await Effect.runPromiseExit(new GroupOperations(coordinator as never, topics as never).reset("g", "t", { to: "latest" }))
  expect(turnsSeen).toEqual([false, true])
})

/** Returns while a commit of 50,000 offsets is durable and partly applied. */
const duringLargeCommit = async (topics?: Parameters<typeof GroupCoordinator.open>[3]) => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const coordinator = await Effect.runPromise(GroupCoordinator.open(shard, time, defaultGroupLimits, topics))
  const answered: Array<number> = []
  const store = () => {
    while (time.pending + shard.waiting > 0) {
      time.endTick()
      shard.commit()
    }
  }
  const commit = (partitions: ReadonlyArray<number>, offset: number) => {
    const committed = { offset, leaderEpoch: -1, metadata: "", committedMs: time.nowMs() }
    const commits = partitions.map((partition) => ({ topic: "t", partition, committed }))
    coordinator.storeOffsets("g", commits, () => answered.push(offset))
    store()
  }
  let nowMs = 0
  vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  commit(range(50_000), 1)
  // The records are encoded in steps too.
  await expect.poll(() => shard.waiting).toBe(1)
  store()
  expect(answered).toEqual([])
  return { answered, commit, coordinator, replay: () => Effect.runPromise(GroupCoordinator.open(shard, time)), store }
}

it("a commit that is applied in steps is answered after the last, and does not overwrite a later commit", async () => {
  const { answered, commit, coordinator } = await duringLargeCommit()
  commit([49_999], 2)
  await new Promise(setImmediate)
  const offsetOf = (partition: number) => coordinator.group("g")?.offsets.get("t", partition)?.offset
  expect([answered, offsetOf(49_998), offsetOf(49_999)]).toEqual([[1, 2], 1, 2])
})

it("a member's heartbeats are answered while a commit is applied in steps", async () => {
  const { coordinator, store } = await duringLargeCommit()
  const member = { memberId: "m", instanceId: undefined, clientId: "c", clientHost: "/h", sessionTimeoutMs: 45_000 }
  const join = { ...member, type: "consumer", epoch: 0, isFull: true, rebalanceTimeoutMs: 1000, topicNames: ["t"] } as const
  const answer = vi.fn()
  coordinator.modernHeartbeat("g", { ...join, owned: new Set() }, answer)
  store()
  coordinator.modernHeartbeat("g", { ...member, type: "consumer", epoch: answer.mock.calls[0][0].epoch, isFull: false }, answer)
  await expect.poll(() => coordinator.group("g")?.offsets.get("t", 49_999)).toBeDefined()
  store()
  expect(answer).toHaveBeenCalledTimes(2)
})

it("a group that is deleted while a commit is applied in steps keeps no part of it", async () => {
  const { answered, coordinator, replay, store } = await duringLargeCommit()
  coordinator.remove("g", () => {})
  store()
  expect([answered, coordinator.size, (await replay()).size]).toEqual([[1], 0, 0])
})

it("a topic that is deleted while a commit is applied in steps keeps no part of it", async () => {
  let topics = [{ name: "t", topicId: 1, partitions: 50_000 }]
  const { answered, coordinator } = await duringLargeCommit({ get: () => topics[0], list: () => topics })
  topics = [{ ...topics[0], topicId: 2 }]
  coordinator.forgetTopicsNamed(new Set(["t"]))
  await expect.poll(() => answered).toEqual([1])
  expect(coordinator.group("g")?.offsets.isEmpty).toBe(true)
})
