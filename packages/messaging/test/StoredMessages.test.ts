/**
 * The stores of retained, delayed and held messages: their golden bytes, unreadable records, and records that are too large for the engine.
 */
import * as References from "effect/References"
import { readFileSync } from "node:fs"
import { expect, it } from "@effect/vitest"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { AppendCallback } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { packRecord, unpackRecord } from "@effectmq/topics/LogRecord"
import type { PartitionWriters } from "@effectmq/topics/PartitionWriters"
import * as Effect from "effect/Effect"
import { vi } from "vitest"
import { Delayed } from "../src/delayed/Delayed.js"
import { HeldRecords } from "../src/delayed/HeldRecords.js"
import { Message } from "../src/messages/Message.js"
import { Retained } from "../src/retained/Retained.js"
import { systemTime } from "@effectmq/runtime/clock/Time"

const mebibyte = 1024 * 1024
const limits = { messagesMax: 100, countMax: 100, bytesMax: 100 * mebibyte, payloadBytesMax: 100 * mebibyte }
const [nowMs, dueMs] = [1_700_000_000_000, 4_000_000_000_000]
const external = { provider: "ldap", groups: ["ops"], roles: [] }
const oversized = "x".repeat(2 * mebibyte)

/** Commits in a microtask, and refuses batches of more than 2 MiB as an engine does. */
class LimitedShard extends ManualShard {
  readonly stored: Array<Uint8Array> = []

  override append(batch: Uint8Array, done: AppendCallback): number {
    if (batch.length > 2 * mebibyte) {
      queueMicrotask(() => done(new StorageError({ reason: "too-large", message: "over the limit" }), -1))
      return -1
    }
    this.stored.push(batch)
    queueMicrotask(() => this.commit())
    return super.append(batch, done)
  }
}

const golden = (name: string) => readFileSync(new URL(`../../../schemas/golden/state-${name}-1.bin`, import.meta.url))

const shardWith = (batch: Buffer) => {
  const shard = new ManualShard()
  shard.append(batch, () => {})
  shard.commit()
  return shard
}

const messageOf = (topic: string, text: string, properties?: Message["properties"], expiresAtMs = 0) =>
  new Message(topic, Buffer.from(text), 0, text.length, 1, true, properties, nowMs, expiresAtMs, "sensor", undefined)

const properties = { contentType: "text/plain", responseTopic: "replies", userProperties: [["unit", "°C"] as const] }
const summaryOf = ({ expiresAtMs, payload, properties, publisher, qos, retain, topic }: Message) =>
  [topic, String(payload), qos, retain, publisher, expiresAtMs, properties] as const

const openRetained = (shard: ManualShard, time = systemTime) => Effect.runSync(Retained.open(shard, time, limits, true))
const textsOf = (retained: Retained) =>
  Object.fromEntries(retained.match("#").map(({ message }) => [message.topic, String(message.payload).slice(0, 10)]))

const openHeld = (shard: ManualShard) =>
  HeldRecords.open("default", shard, {
    rules: { heldBytesMax: () => limits.bytesMax },
    metadata: {} as MetadataService,
    writers: {} as PartitionWriters,
    run: () => {}
  })

const holdOf = (id: string, text: string) => {
  const record = packRecord({ timestampMs: nowMs, key: Buffer.from("k"), value: Buffer.from(text), headers: [] })
  return { tenant: "default", topic: "orders", topicId: 7, partition: 1, id, record, dueMs, user: "ann" }
}

it("writes and reads the golden records of retained messages", () => {
  const [shard, time] = [new LimitedShard(), new ManualTime()]
  const retained = openRetained(shard, time)
  const kept = [messageOf("plain", "1"), messageOf("sensors/ü", "21.5", properties, dueMs)]
  for (const message of [...kept, messageOf("gone", "3"), messageOf("gone", "")]) retained.publish(message, undefined)
  retained.flush()
  expect(Buffer.concat(shard.stored)).toEqual(golden("retained"))
  const expected = [...kept.map((message) => [message.topic, summaryOf(message)]), ["gone", nowMs]]
  const read = Array.from(openRetained(shardWith(golden("retained")), time).contents(), ([topic, content]) => [
    topic,
    typeof content === "number" ? content : summaryOf(content)
  ])
  expect(Object.fromEntries(read)).toEqual(Object.fromEntries(expected))
})

it("writes and reads the golden records of delayed messages", () => {
  const [shard, time] = [new LimitedShard(), new ManualTime()]
  const delayed = Effect.runSync(Delayed.open(shard, time, limits))
  const [plain, rich] = [messageOf("plain", "1"), messageOf("sensors/ü", "21.5", properties, dueMs + 9)]
  delayed.schedule(plain, dueMs, undefined, 0)
  delayed.schedule(rich, dueMs + 1, undefined, 0, "ann", undefined, external)
  delayed.cancel(delayed.schedule(plain, dueMs, undefined, 0) as string)
  delayed.flush()
  expect(Buffer.concat(shard.stored)).toEqual(golden("delayed"))
  const read = Effect.runSync(Delayed.open(shardWith(golden("delayed")), time, limits)).list()
  expect(read.map((entry) => ({ ...entry, message: summaryOf(entry.message) }))).toEqual([
    { id: "d:0:0", dueMs, message: summaryOf(plain), scheduling: { receivedAtMs: nowMs } },
    { id: "d:0:1", dueMs: dueMs + 1, message: summaryOf(rich), scheduling: { user: "ann", external, receivedAtMs: nowMs } }
  ])
})

it.live("writes and reads the golden records of held messages", () =>
  Effect.gen(function* () {
    yield* Effect.acquireRelease(
      Effect.sync(() => vi.spyOn(systemTime, "nowMs").mockReturnValue(nowMs)),
      (clock) => Effect.sync(() => clock.mockRestore())
    )
    const shard = new LimitedShard()
    const held = yield* openHeld(shard)
    const more = [{}, { producer: "billing" }, { owner: { user: "ann", clientId: "c", external } }]
    const holds = more.map((fields, index) => held.hold({ ...holdOf(`${index}`, `value ${index}`), ...fields }))
    yield* Effect.all(holds, { concurrency: "unbounded" })
    expect(Buffer.concat(shard.stored)).toEqual(golden("held"))
    const read = (yield* openHeld(shardWith(golden("held")))).delayed.list()
    expect(read.map(({ id, message }) => [id, JSON.parse(message.topic), String(unpackRecord(message.payload).value)])).toEqual(
      more.map((fields, index) => [`d:${index}`, { topic: "orders", topicId: 7, partition: 1, ...fields }, `value ${index}`])
    )
  })
)

it.live("skips a held record whose target or identity is unreadable, and keeps the others", () =>
  Effect.gen(function* () {
    const shard = new LimitedShard()
    const delayed = yield* Delayed.open(shard, systemTime, limits)
    const target = '{"topic":"orders","topicId":7,"partition":1}'
    for (const topic of [target, '{"topic":"orders"}', "{"]) delayed.schedule(messageOf(topic, "1"), dueMs, undefined, 0)
    delayed.schedule(messageOf(target, "1"), dueMs, undefined, 0, "ann", undefined, { provider: "ldap" } as typeof external)
    delayed.flush()
    shard.commit()
    const held = yield* Effect.provideService(openHeld(shard), References.MinimumLogLevel, "None")
    expect([...held.delayed.ids()]).toEqual(["d:0:0"])
  })
)

it("refuses only the oversized retained messages, and their topics keep what they had", async () => {
  const shard = new LimitedShard()
  const retained = openRetained(shard)
  const publish = (topic: string, text: string) =>
    new Promise((resolve) => retained.publish(messageOf(topic, text), (error) => resolve(error?.reason)))
  await publish("old", "0")
  const outcomes = [
    publish("before", "1"),
    publish("old", oversized),
    publish("old", oversized),
    publish("between", "2"),
    publish("new", oversized),
    publish("replaced", oversized),
    publish("replaced", "3")
  ]
  const refused = "too-large"
  expect(await Promise.all(outcomes)).toEqual([undefined, refused, refused, undefined, refused, refused, undefined])
  expect(await new Promise((resolve) => retained.whenDurable(resolve))).toBeUndefined()
  const expected = { old: "0", before: "1", between: "2", replaced: "3" }
  expect([textsOf(retained), textsOf(openRetained(shard))]).toEqual([expected, expected])
})

it.live("refuses only the oversized held record", () =>
  Effect.gen(function* () {
    const shard = new LimitedShard()
    const held = yield* openHeld(shard)
    const holds = ["1", oversized, "3"].map((text, index) =>
      Effect.match(held.hold(holdOf(`${index}`, text)), {
        onFailure: ({ isTooLarge }) => ({ isTooLarge }),
        onSuccess: () => "held"
      })
    )
    expect(yield* Effect.all(holds, { concurrency: "unbounded" })).toEqual(["held", { isTooLarge: true }, "held"])
    const reopened = yield* openHeld(shard)
    expect([...held.delayed.ids(), ...reopened.delayed.ids()]).toEqual(["d:0", "d:2", "d:0", "d:2"])
  })
)
