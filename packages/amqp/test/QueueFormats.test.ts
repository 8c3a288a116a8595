/**
 * What AMQP adds to the queue engine: the headers of dead letters, redeliveries and streams, and the arguments of a queue.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import { type AmqpMessage, framedMessage } from "../src/messages/AmqpMessage.js"
import { readProperties } from "../src/codec/ContentHeader.js"
import { bool, type Field, text } from "../src/codec/FieldTable.js"
import type { MessageQueue } from "../src/queue/MessageQueue.js"
import type { StreamStart } from "@effectmq/queues/Queue"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { plainSettings } from "@effectmq/queues/QueueSettings"
import { StreamQueue } from "../src/queue/StreamQueue.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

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

  const deadLetterOf = (properties: Buffer) => {
    const world = new QueueWorld()
    const queue = world.queue({ lengthMax: 0, deadLetterExchange: "x" })
    const facts = { persistent: true, priority: -1, expirationMs: -1, publishedAtMs: 0 }
    queue.publish(framedMessage("", "q", properties, Buffer.from("body"), facts), world, 1)
    world.time.endTick()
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

it("a quorum queue tells its consumers in headers how often a message came back", () => {
  const world = new QueueWorld()
  const queue = world.queue({}, { kind: "quorum" })
  const consumer = new TestConsumer()
  queue.consume(consumer, plainConsume)
  queue.publish(messageOf(1), undefined, 0)
  world.time.endTick()
  for (const failed of [false, true, true]) {
    queue.release(consumer.take(1), failed)
    world.time.endTick()
  }
  const counts = consumer.messages
    .map(headersOf)
    .map((one) => [one.get("x-acquired-count")?.value, one.get("x-delivery-count")?.value])
  expect(counts.slice(1)).toEqual([
    [1, undefined],
    [2, 1],
    [3, 2]
  ])
})

describe("a stream", () => {
  it("delivers a record whose emq-amqp header a Kafka client has mangled", () => {
    const { time, turns } = new QueueWorld()
    const [builder, shard, consumer] = [new RecordBatchBuilder(), new ManualShard(), new TestConsumer()]
    for (const id of [0, 1, 2]) builder.append(0, "", messageOf(id).body, id === 1 ? [{ name: "emq-amqp", value: "" }] : [])
    shard.append(builder.finish(), () => {})
    shard.commit()
    const declaration = { name: "s", kind: "stream", durable: true, autoDelete: false, settings: plainSettings } as const
    const stream = new StreamQueue(declaration, shard, turns, (effect) => Effect.runSync(effect), Effect.void)
    stream.consume(consumer, { ...plainConsume, start: { at: "first" } })
    time.endTick()
    expect(consumer.ids).toEqual([0, 1, 2])
  })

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
