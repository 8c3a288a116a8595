/**
 * Messages that wait in a shard: their expiry and their space.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import type { QueueSettings } from "../src/QueueSettings.js"
import { noStorage } from "../src/QueueStorage.js"
import { ShardLane } from "../src/storage/ShardLane.js"
import { WritePressure } from "../src/scheduling/WritePressure.js"
import { idOf, messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const mebibyte = 1024 * 1024

const make = (settings: Partial<QueueSettings> = {}) => {
  const world = new QueueWorld()
  const dropped: Array<ReadonlyArray<number>> = []
  const shard = Object.assign(new ManualShard(), { drop: (from: number, to: number) => void dropped.push([from, to]) })
  const store = new ShardLane("q", {
    pressure: new WritePressure(),
    flushLater: (writer) => world.turns.addWriter(writer),
    changed: () => {},
    run: (effect) => world.time.afterTick(() => Effect.runSync(effect)),
    after: (delayMs, task) => void world.time.after(delayMs, task)
  })
  store.open(shard)
  const queue = world.queue(
    settings,
    {},
    {
      ...noStorage,
      lane: (_, owner) => {
        store.owner = owner
        return { store, fromOffset: 0, count: 0, bytes: 0 }
      }
    }
  )
  const commit = () => {
    world.time.endTick()
    shard.commit()
    world.time.endTick()
  }
  return { world, store, queue, commit, dropped, shard }
}

describe("a queue with a shard", () => {
  /** A consumer holds 200 stored messages, which were published in batches of that size. */
  const holding = (batchCount: number) => {
    const made = make({ deadLetterExchange: "dead" })
    const consumer = new TestConsumer()
    made.queue.consume(consumer, plainConsume)
    for (let id = 1; id <= 200; id++) {
      made.queue.publish(messageOf(id), made.world, id)
      if (id % batchCount === 0) made.commit()
    }
    return { ...made, consumer, ids: [...consumer.ids] }
  }

  it.each([
    [200, "in order"],
    [200, "in reverse"],
    [1, "in order"],
    [1, "in reverse"]
  ])("reads rejected messages together (batches of %i, rejected %s)", (batchCount, order) => {
    const { commit, consumer, ids, queue, shard, world } = holding(batchCount)
    const rejected = order === "in order" ? ids : ids.toReversed()
    for (const id of rejected) queue.reject(consumer.take(id))
    commit()
    expect([rejected.length, world.letters.map(({ message }) => idOf(message))]).toEqual([200, rejected])
    expect(shard.reads).toBeLessThan(5)
  })

  it("finds a rejected message behind a much larger one that was rejected later", () => {
    const { commit, queue, world } = make({ deadLetterExchange: "dead" })
    const consumer = new TestConsumer()
    queue.consume(consumer, plainConsume)
    for (const id of [1, 2]) {
      queue.publish(messageOf(id, { bodySize: id === 1 ? 100_000 : 8 }), world, id)
      commit()
    }
    for (const id of [2, 1]) queue.reject(consumer.take(id))
    commit()
    expect(world.letters.map(({ message }) => idOf(message))).toEqual([2, 1])
  })

  it("reads requeued messages together although they were published one at a time", () => {
    const { commit, consumer, ids, queue, shard } = holding(1)
    for (const id of ids) queue.release(consumer.take(id), false)
    commit()
    expect([ids.length, consumer.redelivered]).toEqual([200, ids])
    expect(shard.reads).toBeLessThan(5)
  })

  it("does not deliver what expired there", () => {
    const { commit, queue, world } = make()
    for (let id = 1; id <= 8; id++)
      queue.publish(messageOf(id, { bodySize: mebibyte, expirationMs: id === 1 ? -1 : 10 }), world, id)
    commit()
    world.time.advance(1000)
    const consumer = new TestConsumer()
    queue.consume(consumer, plainConsume)
    commit()
    expect([consumer.ids, queue.counts().ready]).toEqual([[1], 0])
  })

  it.each(["consumed", "purged"])("frees the space of a few large messages that were %s", (how) => {
    const { commit, queue, store, world } = make()
    for (let id = 1; id <= 8; id++) queue.publish(messageOf(id, { bodySize: mebibyte }), world, id)
    commit()
    expect(store.trimmer.wantsTrim()).toBe(false)
    if (how === "purged") queue.purge()
    else queue.consume(new TestConsumer(), { ...plainConsume, noAck: true })
    commit()
    expect(store.trimmer.wantsTrim()).toBe(true)
    Effect.runSync(store.trimmer.trim)
    expect(store.trimmer.wantsTrim()).toBe(false)
  })

  it("frees the space of a few large messages behind one that is not acknowledged", () => {
    const { commit, dropped, queue, store, world } = make()
    for (let id = 1; id <= 20; id++) queue.publish(messageOf(id, { bodySize: mebibyte }), world, id)
    commit()
    queue.get(false, () => {})
    queue.consume(new TestConsumer(), { ...plainConsume, noAck: true })
    commit()
    store.trimmer.takeDrop()?.()
    expect(dropped).toEqual([[1, 20]])
  })
})
