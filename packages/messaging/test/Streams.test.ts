import { deltaOf } from "@effectmq/metadata/core/image/Delta"
import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { imageOfTopics } from "@effectmq/testing/fakes/imageOfTopics"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import type { TopicPartitionsService } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { StreamPositions } from "../src/bound/StreamPositions.js"
import { Streams } from "../src/bound/Streams.js"
import { RouteTable } from "../src/routing/core/RouteTable.js"
import { topicHash } from "../src/topics/core/topicHash.js"
import type { PendingTake } from "../src/routing/core/StreamBinding.js"
import { Message } from "../src/messages/Message.js"
import type { PendingPublish } from "../src/routing/Publish.js"

const topic = { tenant: "default", name: "t", topicId: 1, partitions: 1, engine: "file", mqttFilter: "t/#", config: {} }

it("a QoS 2 append to another node is neither given up nor overtaken, however often its partition moves", async () => {
  const local = new ManualShard()
  const engine = { open: () => Effect.succeed(local) } as unknown as ShardEngineService
  const appenders: Array<{ readonly shard: ManualShard; readonly needsOutcome: (() => boolean) | undefined }> = []
  let isHere = false
  const engines = { all: [engine], engine: () => Effect.succeed(engine) }
  const streams = new Streams("default", engines, new RouteTable(1), new ManualTime(), undefined, {
    has: () => isHere,
    appender: (_, __, needsOutcome) => {
      const shard = new ManualShard()
      appenders.push({ shard, needsOutcome })
      return shard
    }
  })
  for (const [at, place] of [false, true, false, true, false].entries()) {
    isHere = place
    const image = imageOfTopics({ ...topic })
    await Effect.runPromise(streams.follow(image))
    if (at > 0) expect(appenders[0]?.needsOutcome?.()).toBe(true)
    const message = new Message("t/a", Buffer.from("x"), 0, 1, 2, false, undefined, 0, 0, "p", `origin-${at}`)
    streams.append({ topic: "t", filter: "t/#" }, message, undefined)
    streams.flush()
  }
  expect([local, ...appenders.map(({ shard }) => shard)].map((shard) => shard.endOffset())).toEqual([0, 5, 0, 0])
  appenders[0]?.shard.commit()
  expect(appenders[0]?.needsOutcome?.()).toBe(false)
})

it("appends to another node are unawaited only while no publisher waits and the partition is not congested", async () => {
  const isCongested = vi.fn(() => false)
  const shard = Object.assign(new ManualShard(), { isCongested })
  const appender = vi.fn<TopicPartitionsService["appender"]>(() => shard)
  const engine = {} as ShardEngineService
  const engines = { all: [engine], engine: () => Effect.succeed(engine) }
  const streams = new Streams("default", engines, new RouteTable(1), new ManualTime(), undefined, { has: () => false, appender })
  await Effect.runPromise(streams.follow(imageOfTopics({ ...topic })))
  const isUnawaited = appender.mock.calls[0]?.[3]
  const append = (publish?: PendingPublish) => {
    const message = new Message(
      "t/a",
      Buffer.from("x"),
      0,
      1,
      publish === undefined ? 0 : 1,
      false,
      undefined,
      0,
      0,
      "p",
      undefined
    )
    streams.append({ topic: "t", filter: "t/#" }, message, publish)
    streams.flush()
  }
  append()
  expect(isUnawaited?.()).toBe(true)
  append({ done: () => {} } as unknown as PendingPublish)
  expect(isUnawaited?.()).toBe(false)
  shard.commit()
  expect(isUnawaited?.()).toBe(true)
  isCongested.mockReturnValue(true)
  expect(isUnawaited?.()).toBe(false)
})

it.each([
  ["its node was fenced", 100_000, 85_000],
  ["the move was seen", undefined, 285_000]
])("a slow takeover replays a partition from 15 s before %s", async (_, fencedAtMs, expectedMs) => {
  const time = new ManualTime()
  const beganMs = time.nowMs()
  const offsetForTimestamp = vi.fn((_: number) => Effect.succeed(0))
  const shard = Object.assign(new ManualShard(), { offsetForTimestamp })
  const open = () =>
    Effect.as(
      Effect.sync(() => time.advance(180_000)),
      shard
    )
  const engine = { isShared: true, open } as unknown as ShardEngineService
  const engines = { all: [engine], engine: () => Effect.succeed(engine) }
  const elsewhere = { has: ({ owners }: Topic) => owners?.[0] === 1, appender: () => new ManualShard() }
  const streams = new Streams("default", engines, new RouteTable(1), time, undefined, elsewhere)
  const node = { nodeId: 2, roles: ["broker"], fencedAtMs: fencedAtMs && beganMs + fencedAtMs }
  const tables = { groupsById: new Map([["2", implicitGroup(2)]]), nodesById: new Map([["2", node]]) }
  for (const owner of [2, 1]) {
    const { topicsByName } = imageOfTopics({ ...topic, owners: [owner] })
    await Effect.runPromise(streams.follow({ ...tables, topicsByName } as unknown as Image))
    time.advance(300_000)
  }
  expect(offsetForTimestamp.mock.calls).toEqual([[beganMs + expectedMs]])
})

it("an added partition is followed from its start, also in a group that does not have the first partition", async () => {
  const [added, time] = [new ManualShard(), new ManualTime()]
  const engine = { open: () => Effect.succeed(added) } as unknown as ShardEngineService
  const engines = { all: [engine], engine: () => Effect.succeed(engine) }
  const positions = await Effect.runPromise(StreamPositions.open(new ManualShard(), time))
  const elsewhere = { has: (_: Topic, index: number) => index === 1, appender: () => new ManualShard() }
  const streams = new Streams("default", engines, new RouteTable(1), time, { positions, run: Effect.runFork }, elsewhere)
  const follow = (partitions: number) => Effect.runPromise(streams.follow(imageOfTopics({ ...topic, partitions })))
  await follow(1)
  const builder = new RecordBatchBuilder()
  builder.append(0, "t/a", Buffer.from("produced before the partition is bound"))
  added.append(builder.finish(), () => {})
  added.commit()
  await follow(2)
  expect([added.committedOffset(), positions.get(topic.topicId, 1)]).toEqual([1, 0])
})

it("a record that is passed to a queue again has the same source id, and an equal record has another", async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const engine = { open: () => Effect.succeed(shard) } as unknown as ShardEngineService
  const builder = new RecordBatchBuilder()
  for (let count = 0; count < 2; count++) builder.append(0, "t/a", Buffer.from("x"))
  shard.append(builder.finish(), () => {})
  shard.commit()
  const sourceIds: Array<string | undefined> = []
  for (const count of [2, 4]) {
    const routes = new RouteTable(1)
    routes.bindStream({ topic: "queue", filter: "t/#", taker: { take: ({ sourceId }) => void sourceIds.push(sourceId) } })
    const positions = await Effect.runPromise(StreamPositions.open(new ManualShard(), time))
    positions.set(topic.topicId, 0, 0)
    const engines = { all: [engine], engine: () => Effect.succeed(engine) }
    const streams = new Streams("default", engines, routes, time, { positions, run: Effect.runFork })
    await Effect.runPromise(streams.follow(imageOfTopics(topic)))
    streams.start({ wants: () => false, relay: () => false })
    await vi.waitFor(() => {
      time.endTick()
      expect(sourceIds).toHaveLength(count)
    })
  }
  expect(sourceIds.map((sourceId) => sourceId && sourceIds.indexOf(sourceId))).toEqual([0, 1, 0, 1])
})

it("a save looks only at the partitions that have moved, and at those that wait for a queue", async () => {
  const [shards, time] = [[0, 1, 2].map(() => new ManualShard()), new ManualTime()]
  const open = ({ partition }: { readonly partition: number }) => Effect.succeed(shards[partition])
  const engine = { open } as unknown as ShardEngineService
  const routes = new RouteTable(1)
  const takes: Array<PendingTake | undefined> = []
  routes.bindStream({ topic: "queue", filter: "other/#", taker: { take: (_, pending) => void takes.push(pending) } })
  const positions = await Effect.runPromise(StreamPositions.open(new ManualShard(), time))
  const engines = { all: [engine], engine: () => Effect.succeed(engine) }
  const streams = new Streams("default", engines, routes, time, { positions, run: Effect.runFork })
  await Effect.runPromise(streams.follow(imageOfTopics({ ...topic, partitions: 3, mqttFilter: "#" })))
  streams.start({ wants: () => false, relay: () => false })
  const set = vi.spyOn(positions, "set")
  const saved = () => {
    set.mockClear()
    streams.save()
    return set.mock.calls.map(([, index, position]) => `${index} at ${position}`)
  }
  expect([saved(), saved()]).toEqual([["0 at 0", "1 at 0", "2 at 0"], []])
  const builder = new RecordBatchBuilder()
  builder.append(0, "other/a", Buffer.from("x"))
  shards[1].append(builder.finish(), () => {})
  shards[1].commit()
  await vi.waitFor(() => expect(takes).toHaveLength(1))
  expect([saved(), saved()]).toEqual([["1 at 0"], ["1 at 0"]])
  takes[0]?.done(undefined)
  expect([saved(), saved()]).toEqual([["1 at 1"], []])
  const message = new Message("t/a", Buffer.from("x"), 0, 1, 0, false, undefined, 0, 0, "p", undefined)
  streams.append({ topic: "t", filter: "#" }, message, undefined)
  streams.flush()
  const index = topicHash("t/a") % 3
  shards[index].commit()
  expect(saved()).toEqual([`${index} at ${shards[index].committedOffset()}`])
})

it("an earlier table of topics is released, and only a topic that is created with its filter is followed from its start", async () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const builder = new RecordBatchBuilder()
  builder.append(0, "t/a", Buffer.from("produced before the topic is bound"))
  shard.append(builder.finish(), () => {})
  shard.commit()
  const engine = { open: () => Effect.succeed(shard) } as unknown as ShardEngineService
  const engines = { all: [engine], engine: () => Effect.succeed(engine) }
  const positions = await Effect.runPromise(StreamPositions.open(new ManualShard(), time))
  const streams = new Streams("default", engines, new RouteTable(1), time, { positions, run: Effect.runFork })
  let image = imageOfTopics({ tenant: "other", name: "deleted", topicId: 9 })
  const follow = () => Effect.runPromise(streams.follow(image))
  const change = (...topics: ReadonlyArray<Pick<Topic, "name" | "tenant">>) => {
    const delta = deltaOf(image, imageOfTopics(...topics))
    image = delta.after
    return streams.noteChange(delta.topics, delta)
  }
  await follow()
  const unbound = { ...topic, mqttFilter: undefined }
  expect(change(unbound)).toBe(false)
  expect(streams["topics"]["followedTopics"]).toBe(image.topicsByName)
  const created = { ...topic, name: "created", topicId: 2 }
  expect(change(topic, created)).toBe(true)
  await follow()
  expect([positions.get(topic.topicId, 0), positions.get(created.topicId, 0)]).toEqual([1, 0])
})
