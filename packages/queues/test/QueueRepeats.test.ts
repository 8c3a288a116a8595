/**
 * A queue stores a message with a source id once, and gives its dead letters ids that a restart does not change.
 */
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { liveOf } from "@effectmq/schemas/config/Live"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import type { QueueDeclaration } from "../src/Queue.js"
import { plainSettings, type QueueSettings } from "../src/QueueSettings.js"
import { StoredQueues } from "../src/storage/StoredQueues.js"
import { WritePressure } from "../src/scheduling/WritePressure.js"
import { LinkedWorld } from "./LinkedWorld.js"
import { type MessageOptions, messageOf, plainConsume, TestConsumer } from "./QueueWorld.js"

const start = async (settings: Partial<QueueSettings> = {}, shards = new Map<string, ManualShard>()) => {
  const world = new LinkedWorld()
  const engine: ShardEngineService = {
    name: "file",
    open: (id) =>
      Effect.sync(() => {
        const shard = shards.get(shardIdToString(id)) ?? new ManualShard(id)
        shards.set(shardIdToString(id), shard)
        return shard
      }),
    list: Effect.sync(() => Array.from(shards.values(), ({ id }) => id)),
    remove: (id) => Effect.sync(() => void shards.delete(shardIdToString(id))),
    clean: Effect.void,
    fenced: () => undefined
  }
  const settle = async () => {
    for (let round = 0; round < 6; round++) {
      world.time.endTick()
      for (const shard of shards.values()) shard.commit()
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  const run = async <A, E>(effect: Effect.Effect<A, E>) => (await Promise.all([Effect.runPromise(effect), settle()]))[0]
  const options = { engine, turns: world.turns, durability: liveOf("fsync" as const), pressure: new WritePressure() }
  const stored = await run(StoredQueues.open({ ...options, run: Effect.runFork }))
  const declaration: QueueDeclaration = { name: "q", kind: "classic", durable: true, autoDelete: false, settings: plainSettings }
  const declare = async () => world.queue(settings, {}, await run(stored.storageOf("default", declaration)))
  const node = {
    world,
    stored,
    linked: () => {
      world.given = node.queue
      world.serverPorts.releaseSourceIds = (before) => stored.sources.numbered.release(before)
      return world.remote()
    },
    queue: await declare(),
    settle,
    publish: (id: number, more?: MessageOptions) =>
      node.queue.publish(Object.assign(messageOf(id, more), { sourceId: sourceIdOf(id) }), world, id),
    consume: async () => {
      const consumer = new TestConsumer()
      node.queue.consume(consumer, plainConsume)
      await settle()
      return consumer
    },
    recreate: async () => {
      await run(node.queue.remove().done)
      node.queue = await declare()
    },
    /** `extra`: how many of each shard's unanswered appends reached the disk. */
    crash: (extra = 0) => start(settings, new Map(Array.from(shards, ([name, shard]) => [name, shard.afterCrash(extra)])))
  }
  return node
}

it.each([{}, { persistent: false }, { bodySize: 3_000_000 }])("a repeat of %o is confirmed and not stored", async (options) => {
  const node = await start()
  for (const id of [1, 1, 2]) node.publish(id, options)
  await node.settle()
  node.publish(2, options)
  await node.settle()
  expect([node.queue.counts().ready, node.world.accepted.sort()]).toEqual([2, [1, 1, 2, 2]])
})

it("a repeat is not refused by a queue that its first copy has filled", async () => {
  const node = await start({ lengthMax: 1, overflow: "reject-publish" })
  for (const id of [1, 1, 2]) node.publish(id)
  await node.settle()
  expect([node.world.accepted, node.world.refused]).toEqual([[1, 1], [2]])
})

it.each([0, 1])("after a crash that keeps %i unanswered appends, each message is delivered once", async (extra) => {
  const before = await start()
  before.publish(1)
  await before.settle()
  before.queue.ack((await before.consume()).take(1))
  before.world.time.advance(100)
  await before.settle()
  before.queue.purge()
  before.publish(2)
  before.world.time.endTick()
  const after = await before.crash(extra)
  for (const id of [1, 2]) after.publish(id)
  expect((await after.consume()).ids).toEqual([2])
})

it.each([
  ["two lanes of a tick share one write of ids", 10, [true, false, false]],
  ["a large message has its own write of ids", 100_000, [true, false, true, false]]
])("%s, which precedes the messages", async (_, bodySize, areIds) => {
  const node = await start({ priorityMax: 1 })
  for (const priority of [0, 1]) node.publish(priority, { priority })
  await node.settle()
  const append = vi.spyOn(ManualShard.prototype, "append")
  onTestFinished(() => append.mockRestore())
  for (const priority of [0, 1]) node.publish(2 + priority, { priority, bodySize })
  node.world.time.endTick()
  expect(append.mock.contexts.map((shard) => (shard as ManualShard).id.topic === "__effectmq_sources_queues")).toEqual(areIds)
})

it("a queue that is declared again has no ids", async () => {
  const node = await start()
  node.publish(1)
  await node.settle()
  await node.recreate()
  node.publish(1)
  expect((await node.consume()).ids).toEqual([1])
})

it("a message that dies again after a crash has the same source id, and an equal message has another", async () => {
  const before = await start({ deadLetterExchange: "dead", messageTtlMs: 10, deadLetterAtLeastOnce: true })
  const expire = async (node: typeof before) => {
    node.world.onLetter = () => {}
    node.world.time.advance(100)
    await node.settle()
    return node.world.letters.map(({ message }) => message.sourceId)
  }
  for (const tag of [1, 2]) before.queue.publish(messageOf(7), undefined, tag)
  await before.settle()
  const sourceIds = await expire(before)
  expect(new Set(sourceIds).size).toBe(2)
  expect(await expire(await before.crash())).toEqual(sourceIds)
})

it.each([1, 2, 3])("a link that breaks stores each publish once and in order, and leaves no ids: seed %i", async (seed) => {
  const [node, random] = [await start(), new SeededRandom(seed)]
  const { stored, world } = node
  const queue = node.linked()
  const ids = [...Array(300).keys()]
  const isConfirmed = (id: number) => id % 2 === 0
  for (const id of ids) {
    queue.publish(messageOf(id, { persistent: random.chance(0.7) }), isConfirmed(id) ? world : undefined, id)
    for (let steps = random.int(0, 4); steps > 0; steps--) await world.step(random.int(0, 40))
    if (random.chance(0.3)) await node.settle()
    if (random.chance(0.05)) world.cut()
  }
  for (let round = 0; round < 6; round++) await world.settle(300).then(node.settle)
  expect((await node.consume()).ids).toEqual(ids)
  expect([world.accepted.sort((left, right) => left - right), world.refused, world.dropped]).toEqual([
    ids.filter(isConfirmed),
    [],
    []
  ])
  expect(stored.sources.destinations().map(({ weight }) => weight)).toEqual([0])
})

it("a link counts the bytes of a message once, however many queues get it", async () => {
  const node = await start()
  const [queue, message] = [node.linked(), messageOf(1, { bodySize: 50_000 })]
  for (const total of [20, 40]) {
    for (let copy = 0; copy < 20; copy++) queue.publish(message, node.world, copy)
    for (let round = 0; round < 2; round++) await node.world.settle().then(node.settle)
    expect([node.queue.counts().ready, node.world.refused]).toEqual([total, []])
  }
})

it("a link that stops reports the unanswered publishes that have no publisher to tell", async () => {
  const { linked, world } = await start()
  const queue = linked()
  await world.settle()
  queue.publish(messageOf(1), undefined, 0)
  queue.publish(messageOf(2), world, 2)
  world.link.stop()
  world.time.endTick()
  expect([world.dropped, world.refused]).toEqual([["q"], [2]])
})
