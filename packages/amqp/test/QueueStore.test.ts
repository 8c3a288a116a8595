/**
 * Messages that wait in a shard: their expiry, their space, and their properties where the broker rewrites them.
 */
import { ManualShard } from "@effectmq/testing/ManualShard"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import { framedMessage } from "../src/AmqpMessage.js"
import type { QueueSettings } from "../src/queue/QueueSettings.js"
import { noStorage } from "../src/queue/QueueStorage.js"
import { ShardLane } from "../src/queue/ShardLane.js"
import { WritePressure } from "../src/queue/WritePressure.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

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
  return { world, store, queue, commit, dropped }
}

describe("a queue with a shard", () => {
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
    expect(store.wantsTrim()).toBe(false)
    if (how === "purged") queue.purge()
    else queue.consume(new TestConsumer(), { ...plainConsume, noAck: true })
    commit()
    expect(store.wantsTrim()).toBe(true)
    Effect.runSync(store.trim)
    expect(store.wantsTrim()).toBe(false)
  })

  it("frees the space of a few large messages behind one that is not acknowledged", () => {
    const { commit, dropped, queue, store, world } = make()
    for (let id = 1; id <= 20; id++) queue.publish(messageOf(id, { bodySize: mebibyte }), world, id)
    commit()
    queue.get(false, () => {})
    queue.consume(new TestConsumer(), { ...plainConsume, noAck: true })
    commit()
    store.takeDrop()?.()
    expect(dropped).toEqual([[1, 20]])
  })

  const deadLetterOf = (properties: Buffer) => {
    const { commit, queue, world } = make({ lengthMax: 0, deadLetterExchange: "x" })
    const facts = { persistent: true, priority: -1, expirationMs: -1, publishedAtMs: 0 }
    queue.publish(framedMessage("", "q", properties, Buffer.from("body"), facts), world, 1)
    commit()
    return world.letters[0]?.message
  }

  it.each([16, 200])("keeps a binary correlation id of %i bytes in a dead letter", (size) => {
    const id = Buffer.alloc(size, 0xfe)
    expect(deadLetterOf(Buffer.of(4, 0, size, ...id))?.properties.subarray(-size)).toEqual(id)
  })

  it.each([
    ["a type that is not known", [1, 0x61, 0x55, 0, 1]],
    ["a long name that is no text", [200, ...Buffer.alloc(200, 0xfe), 0x56]]
  ])("dead-letters a message whose header has %s", (_, field) => {
    expect(String(deadLetterOf(Buffer.of(0x20, 0, 0, 0, 0, field.length, ...field))?.body)).toBe("body")
  })
})
