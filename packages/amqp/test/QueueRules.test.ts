/**
 * Rules of queues that the comparison with a sorted list does not cover.
 */
import { ManualShard } from "@effectmq/testing/ManualShard"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import type { AmqpMessage } from "../src/AmqpMessage.js"
import { readProperties } from "../src/codec/ContentHeader.js"
import { bool, type Field, text } from "../src/codec/FieldTable.js"
import type { MessageQueue } from "../src/queue/MessageQueue.js"
import type { StreamStart } from "../src/queue/Queue.js"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { plainSettings } from "../src/queue/QueueSettings.js"
import { StreamQueue } from "../src/queue/StreamQueue.js"
import { idOf, messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const headersOf = (message: AmqpMessage) => readProperties(message.properties).headers ?? new Map<string, Field>()

const deathsOf = (message: AmqpMessage) => {
  const deaths = headersOf(message).get("x-death")
  const tables = deaths?.type === "A" ? deaths.value : []
  return tables.map((one) =>
    one.type === "F" ? [one.value.get("queue")?.value, one.value.get("reason")?.value, one.value.get("count")?.value] : []
  )
}

describe("dead letters", () => {
  it("go round for ever between a queue that is rejected from and one that waits, counted in x-death", () => {
    const world = new QueueWorld()
    const work = world.queue({ deadLetterExchange: "x", deadLetterRoutingKey: "wait" }, { name: "work" })
    const wait = world.queue({ deadLetterExchange: "x", deadLetterRoutingKey: "work", messageTtlMs: 1000 }, { name: "wait" })
    const queues: Record<string, MessageQueue> = { work, wait }
    world.onLetter = ({ mayEnter, message, routingKeys }) => {
      for (const key of routingKeys) if (mayEnter(key)) queues[key]?.publish(message, undefined, 0)
    }
    const consumer = new TestConsumer()
    work.consume(consumer, plainConsume)
    work.publish(messageOf(7, { expirationMs: 50_000 }), undefined, 0)
    for (let round = 1; round <= 5; round++) {
      world.time.endTick()
      expect(consumer.ids).toHaveLength(round)
      work.reject(consumer.take(7))
      world.time.endTick()
      world.time.advance(1000)
    }
    world.time.endTick()
    const last = consumer.messages[5] as AmqpMessage
    expect(deathsOf(last)).toEqual([
      ["wait", "expired", 5],
      ["work", "rejected", 5]
    ])
    expect(headersOf(last).get("x-first-death-queue")?.value).toBe("work")
    expect(headersOf(last).get("x-last-death-reason")?.value).toBe("expired")
    expect(readProperties(last.properties).expiration).toBeUndefined()
  })

  it("do not go round by themselves", () => {
    const world = new QueueWorld()
    const queue = world.queue({ deadLetterExchange: "x", messageTtlMs: 10 })
    const entered: Array<boolean> = []
    world.onLetter = ({ mayEnter, message }) => {
      entered.push(mayEnter("q"))
      if (entered.length < 2) queue.publish(message, undefined, 0)
    }
    queue.publish(messageOf(1), undefined, 0)
    for (let round = 0; round < 3; round++) {
      world.time.endTick()
      world.time.advance(10)
    }
    expect(entered).toEqual([false, false])
  })

  it("stay in their queue until they have arrived, at least once", () => {
    const world = new QueueWorld()
    const queue = world.queue({
      deadLetterExchange: "x",
      deadLetterAtLeastOnce: true,
      overflow: "reject-publish",
      lengthMax: 1,
      messageTtlMs: 10
    })
    let isThere = false
    world.onLetter = (_letter, publisher, tag) => publisher?.settled(tag, isThere)
    queue.publish(messageOf(1), world, 1)
    world.time.endTick()
    world.time.advance(10)
    world.time.endTick()
    queue.publish(messageOf(2), world, 2)
    world.time.endTick()
    isThere = true
    world.time.advance(1000)
    world.time.endTick()
    queue.publish(messageOf(3), world, 3)
    world.time.endTick()
    expect(world.accepted).toEqual([1, 3])
    expect(world.refused).toEqual([2])
  })
})

describe("consumers", () => {
  it("get messages by priority, in turn, one alone where the queue says so, and lose them after too long", () => {
    const world = new QueueWorld()
    const shared = world.queue()
    const [low, first, second] = [new TestConsumer(), new TestConsumer(), new TestConsumer()]
    shared.consume(low, plainConsume)
    shared.consume(first, { ...plainConsume, priority: 1, prefetch: 2 })
    shared.consume(second, { ...plainConsume, priority: 1, prefetch: 1 })
    for (let id = 1; id <= 5; id++) shared.publish(messageOf(id), undefined, 0)
    world.time.endTick()
    expect([first.ids, second.ids, low.ids]).toEqual([[1, 3], [2], [4, 5]])

    const single = world.queue({ singleActiveConsumer: true, consumerTimeoutMs: 500, deliveryLimit: 0, deadLetterExchange: "x" })
    const [active, next] = [new TestConsumer(), new TestConsumer()]
    single.consume(active, plainConsume)
    single.consume(next, plainConsume)
    for (let id = 1; id <= 2; id++) single.publish(messageOf(id), undefined, 0)
    world.time.endTick()
    expect([active.ids, next.ids]).toEqual([[1, 2], []])
    world.time.advance(500)
    world.time.endTick()
    expect(active.ended).toEqual(["timeout"])
    expect(world.letters.map(({ message }) => [idOf(message), world.reasonOf(message)])).toEqual([
      [1, "delivery_limit"],
      [2, "delivery_limit"]
    ])
    single.publish(messageOf(3), undefined, 0)
    world.time.endTick()
    expect(next.ids).toEqual([3])
  })

  it("lose a message after too long also where the queue's timer served something else meanwhile", () => {
    const world = new QueueWorld()
    const queue = world.queue({ consumerTimeoutMs: 500, messageTtlMs: 100 })
    const consumer = new TestConsumer()
    queue.consume(consumer, { ...plainConsume, prefetch: 1 })
    for (const id of [1, 2]) queue.publish(messageOf(id), undefined, 0)
    world.time.endTick()
    for (const delayMs of [100, 400]) {
      world.time.advance(delayMs)
      world.time.endTick()
    }
    expect(consumer.ended).toEqual(["timeout"])
  })

  it("of a quorum queue hear how often a message came back, and wait for it longer each time it failed", () => {
    const world = new QueueWorld()
    const retryDelay = { after: "failed", minMs: 100, maxMs: 150 } as const
    const queue = world.queue({ retryDelay, deliveryLimit: 3 }, { kind: "quorum" })
    const consumer = new TestConsumer()
    queue.consume(consumer, plainConsume)
    queue.publish(messageOf(1), undefined, 0)
    world.time.endTick()
    const comesAfter = (delayMs: number, failed: boolean) => {
      const before = consumer.ids.length
      queue.release(consumer.take(1), failed)
      world.time.endTick()
      if (delayMs > 0) {
        expect(queue.counts()).toMatchObject({ ready: 0, unacknowledged: 1 })
        world.time.advance(delayMs - 1)
        world.time.endTick()
        expect(consumer.ids).toHaveLength(before)
        world.time.advance(1)
        world.time.endTick()
      }
      expect(consumer.ids).toHaveLength(before + 1)
      const headers = headersOf(consumer.messages[before] as AmqpMessage)
      return [headers.get("x-acquired-count")?.value, headers.get("x-delivery-count")?.value]
    }
    expect(comesAfter(0, false)).toEqual([1, undefined])
    expect(comesAfter(100, true)).toEqual([2, 1])
    expect(comesAfter(150, true)).toEqual([3, 2])
    queue.ack(consumer.take(1))
    expect(queue.counts()).toMatchObject({ ready: 0, unacknowledged: 0 })
  })

  it("end a queue with the last of them, or when nobody used it for long", () => {
    const world = new QueueWorld()
    const passing = world.queue({}, { name: "passing", autoDelete: true })
    world.queue({ expiresMs: 1000 }, { name: "unused" })
    const subscription = passing.consume(new TestConsumer(), plainConsume)
    world.time.endTick()
    expect(world.endedQueues).toEqual([])
    subscription?.cancel()
    world.time.endTick()
    expect(world.endedQueues).toEqual(["passing"])
    world.time.advance(1000)
    world.time.endTick()
    expect(world.endedQueues).toEqual(["passing", "unused"])
  })
})

describe("a stream", () => {
  it("is read by each consumer from where it wants, and keeps what was read", () => {
    const world = new QueueWorld()
    const shard = new ManualShard()
    const declaration = { name: "s", kind: "stream", durable: true, autoDelete: false, settings: plainSettings } as const
    const stream = new StreamQueue(declaration, shard, world.turns, (effect) => Effect.runSync(effect), Effect.void)
    for (let id = 0; id < 5; id++) stream.publish(messageOf(id, { routingKey: `key ${id}` }), world, id)
    world.time.endTick()
    expect(world.accepted).toEqual([])
    shard.commit()
    expect(world.accepted).toEqual([0, 1, 2, 3, 4])
    const read = (start: StreamStart, prefetch: number) => {
      const consumer = new TestConsumer()
      stream.consume(consumer, { ...plainConsume, prefetch, start })
      world.time.endTick()
      return consumer
    }
    const all = read({ at: "first" }, 3)
    expect(all.ids).toEqual([0, 1, 2])
    stream.ack(all.take(0))
    stream.ack(all.take(1))
    world.time.endTick()
    expect(all.ids).toEqual([0, 1, 2, 3, 4])
    const late = read({ at: "offset", offset: 3 }, 0)
    expect(late.ids).toEqual([3, 4])
    const coloured = text("red")
    stream.publish(messageOf(5, { headers: new Map([["x-stream-filter-value", coloured]]) }), undefined, 0)
    world.time.endTick()
    shard.commit()
    const filter = { values: new Set(["red"]), matchesUnfiltered: false }
    const picky = new TestConsumer()
    stream.consume(picky, { ...plainConsume, start: { at: "first" }, filter })
    stream.consume(all, { ...plainConsume, start: { at: "offset", offset: 4 }, filter: { ...filter, matchesUnfiltered: true } })
    world.time.endTick()
    expect(picky.ids).toEqual([5])
    expect(all.ids.slice(-2)).toEqual([4, 5])
    expect(
      late.messages.slice(0, 2).map((message) => [message.routingKey, headersOf(message).get("x-stream-offset")?.value])
    ).toEqual([
      ["key 3", 3],
      ["key 4", 4]
    ])
  })
})

describe("arguments", () => {
  const declare = (fields: Record<string, Field>, policy: Record<string, Field> = {}) =>
    declarationOf(
      { name: "q", durable: true, autoDelete: false, arguments: new Map(Object.entries(fields)) },
      new Map(Object.entries(policy))
    )
  const byte = (value: number): Field => ({ type: "b", value })

  it("join those of a policy: the lower number, else what the queue says", () => {
    const { kind, settings } = declare(
      { "x-queue-type": text("quorum"), "x-max-length": byte(10), "x-overflow": text("drop-head"), "x-unknown": byte(1) },
      { "max-length": { type: "l", value: 5 }, overflow: text("reject-publish"), "message-ttl": byte(100), expires: text("soon") }
    )
    expect(kind).toBe("quorum")
    expect(settings).toMatchObject({ lengthMax: 5, overflow: "reject-publish", messageTtlMs: 100, deliveryLimit: 20 })
    expect(settings.expiresMs).toBeUndefined()
    const retry = declare(
      { "x-queue-type": text("quorum"), "x-delayed-retry-type": text("all") },
      { "delayed-retry-min": byte(9) }
    )
    expect(retry.settings.retryDelay).toEqual({ after: "all", minMs: 9, maxMs: 315_360_000_000 })
  })

  it("are refused where they are wrong", () => {
    const wrong: ReadonlyArray<Record<string, Field>> = [
      { "x-message-ttl": byte(-1) },
      { "x-message-ttl": text("10") },
      { "x-expires": byte(0) },
      { "x-overflow": text("drop-tail") },
      { "x-delivery-limit": byte(3) },
      { "x-dead-letter-routing-key": text("key") },
      { "x-queue-type": text("stream"), "x-single-active-consumer": bool(true) },
      { "x-queue-type": text("quorum"), "x-overflow": text("reject-publish-dlx") }
    ]
    for (const fields of wrong) expect(() => declare(fields)).toThrow(/^PRECONDITION_FAILED - invalid arg/)
  })
})
