/**
 * Topics of the typed client, on the test broker.
 */
import * as Client from "@effectmq/client/Client"
import type { StartPosition, SubscribeOptions, Topic } from "@effectmq/client/Topic"
import * as TypedTopic from "@effectmq/registry/TypedTopic"
import { TestBroker } from "@effectmq/server/TestBroker"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import kafkajs, { Kafka, logLevel } from "kafkajs"
import { uncompress } from "snappy"
import { describe, it, vi } from "vitest"
import { eventually, onTestBroker, range } from "./kit.js"

const read = <A>(topic: Topic<A>, group: string, count: number, options: SubscribeOptions = {}) =>
  topic.subscribe(group, options).pipe(
    Stream.take(count),
    Stream.mapEffect(({ ack, value }) => Effect.as(ack, value)),
    Stream.runCollect
  )

describe.concurrent("a topic", () => {
  it("delivers keys, headers and the publisher's span", ({ expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("orders", Schema.Struct({ id: Schema.String, at: Schema.DateFromString }), {
        key: ({ id }) => id
      })
      const value = { id: "a", at: new Date(5) }
      const publish = Effect.andThen(topic.publish(value, { headers: { via: "web" } }), Effect.currentSpan)
      const { spanId, traceId } = yield* Effect.withSpan(publish, "checkout")
      const delivery = Option.getOrThrow(yield* Stream.runHead(topic.subscribe("billing")))
      expect(delivery).toMatchObject({ value, key: "a", offset: 0, headers: { via: "web" }, parent: { spanId, traceId } })
    }).pipe(onTestBroker))

  it("shares partitions within a group, keeps the order of a key, and hands over when a member leaves", ({ expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("numbers", Schema.Int, { partitions: 4, key: (value) => String(value % 20) })
      const seen: [Array<number>, Array<number>] = [[], []]
      const member = (values: Array<number>) =>
        Effect.forkScoped(
          Stream.runForEach(topic.subscribe("workers"), ({ ack, value }) => Effect.map(ack, () => values.push(value)))
        )
      const first = yield* member(seen[0])
      yield* member(seen[1])
      // Negative values probe until both members have partitions.
      yield* Effect.repeat(Effect.delay(topic.publishBatch(range(20, -20)), "50 millis"), {
        until: () => seen.every((values) => values.length > 0)
      })
      const positive = () => seen.map((values) => values.filter((value) => value >= 0))
      yield* topic.publishBatch(range(200))
      yield* eventually(() => positive().flat().length >= 200, "all values arrive")
      expect(positive().map((values) => values.length > 0)).toEqual([true, true])
      yield* Fiber.interrupt(first)
      yield* topic.publishBatch(range(200, 200))
      yield* eventually(() => positive().flat().length >= 400, "the other member takes over")
      for (const key of range(20)) {
        const isOfKey = (value: number) => value % 20 === key
        expect(positive().flat().filter(isOfKey)).toEqual(range(400).filter(isOfKey))
      }
    }).pipe(onTestBroker))

  it("resumes at the first record that was not acknowledged", ({ expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("numbers", Schema.Int)
      yield* topic.publishBatch([1, 2, 3, 4])
      const deliveries = Stream.take(topic.subscribe("a", { unacknowledgedMax: 2 }), 4)
      yield* Stream.runForEach(deliveries, ({ ack, value }) => (value === 3 ? Effect.void : ack))
      expect(yield* read(topic, "a", 2)).toEqual([3, 4])
    }).pipe(onTestBroker))

  it.for([2, 5, 9])("skips nothing when a topic of 5 records is created again with %i", (count, { expect }) =>
    Effect.gen(function* () {
      const open = Client.topic("reborn", Schema.Int, { partitions: 1 })
      const topic = yield* open
      yield* topic.publishBatch(range(5))
      const seen = new Set<number>()
      const subscription = topic.subscribe("readers", { from: { offset: 1 } })
      yield* Effect.forkScoped(Stream.runForEach(subscription, ({ ack, value }) => Effect.map(ack, () => seen.add(value))))
      yield* eventually(() => seen.size === 4, "the old records arrive")
      const admin = new Kafka({ brokers: [(yield* TestBroker).kafka], logLevel: logLevel.NOTHING }).admin()
      yield* Effect.promise(() => admin.deleteTopics({ topics: ["reborn"] }).finally(() => admin.disconnect()))
      yield* Effect.flatMap(open, ({ publishBatch }) => publishBatch(range(count, 100)))
      yield* eventually(
        () => seen.size === 4 + count,
        () => `all new records arrive, not only ${[...seen]}`
      )
      expect([...seen].sort((a, b) => a - b)).toEqual([...range(4, 1), ...range(count, 100)])
    }).pipe(onTestBroker)
  )

  it("ignores a commit that arrives after its topic was created again, but not an offset that an operator has set", ({
    expect
  }) =>
    Effect.gen(function* () {
      const open = Client.topic("late", Schema.Int, { partitions: 1 })
      const old = yield* open
      yield* old.publishBatch(range(5))
      yield* read(old, "a", 3)
      const kafka = new Kafka({ brokers: [(yield* TestBroker).kafka], logLevel: logLevel.NOTHING })
      const [admin, groupId] = [kafka.admin(), "a@late"]
      yield* Effect.addFinalizer(() => Effect.promise(() => admin.disconnect()))
      const [{ partitions }] = yield* Effect.promise(() => admin.fetchOffsets({ groupId, topics: ["late"] }))
      expect(partitions).toMatchObject([{ offset: "3" }])
      yield* Effect.promise(() => admin.deleteTopics({ topics: ["late"] }))
      const topic = yield* open
      yield* topic.publishBatch(range(5, 100))
      yield* Effect.promise(async () => {
        const member = kafka.consumer({ groupId, maxWaitTimeInMs: 50 })
        await member.subscribe({ topic: "late" })
        await member.run({ autoCommit: false, eachBatch: async () => {} })
        await member.commitOffsets([{ topic: "late", ...partitions[0] }])
        await member.disconnect()
      })
      expect(yield* read(topic, "a", 2, { from: "latest" })).toEqual([100, 101])
      yield* Effect.promise(() => admin.setOffsets({ groupId, topic: "late", partitions: [{ partition: 0, offset: "4" }] }))
      expect(yield* read(topic, "a", 1)).toEqual([104])
    }).pipe(onTestBroker))

  it("starts a new group at an offset, at a time or at the end", ({ expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("numbers", Schema.Int)
      yield* topic.publishBatch([0, 1, 2])
      const time = new Date(Date.now() + 1)
      yield* eventually(() => Date.now() > time.getTime(), "the clock moves on")
      yield* topic.publishBatch([3, 4])
      const starts: ReadonlyArray<StartPosition> = [{ offset: 2 }, { offset: { 0: 1 } }, { time }]
      const firsts = Effect.forEach(starts, (from, index) => read(topic, `g${index}`, 1, { from }), { concurrency: 3 })
      expect(yield* firsts).toEqual([[2], [1], [3]])
      expect(yield* read(topic, "g0", 1, { from: { offset: 0 } })).toEqual([3])
      yield* Effect.forkScoped(Effect.forever(Effect.delay(topic.publish(5), "50 millis")))
      expect(yield* read(topic, "late", 1, { from: "latest" })).toEqual([5])
      expect(yield* Effect.flip(read(topic, "wrong", 1, { from: { offset: -1 } }))).toMatchObject({ _tag: "Refused" })
    }).pipe(onTestBroker))

  it("reads a partition from its start that was added while the group was stopped", ({ expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("grown", Schema.Int, { partitions: 1 })
      yield* topic.publish(0)
      expect(yield* read(topic, "a", 1)).toEqual([0])
      const inside = yield* TypedTopic.open("grown", Schema.Int)
      const following = yield* Effect.forkChild(Stream.runCollect(Stream.take(inside.subscribe("inside"), 2)))
      const kafka = new Kafka({ brokers: [(yield* TestBroker).kafka], logLevel: logLevel.NOTHING })
      yield* Effect.promise(async () => {
        const [admin, producer] = [kafka.admin(), kafka.producer()]
        await admin.createPartitions({ topicPartitions: [{ topic: "grown", count: 2 }] })
        await producer.connect()
        await producer.send({ topic: "grown", messages: [{ partition: 1, value: "1" }] })
        await Promise.all([admin.disconnect(), producer.disconnect()])
      })
      expect(yield* read(topic, "a", 1, { from: "latest" })).toEqual([1])
      expect((yield* Fiber.join(following)).map(({ value }) => value)).toEqual([0, 1])
    }).pipe(onTestBroker))

  it("fails at a record that does not decode, and leaves it to a newer worker", ({ expect }) =>
    Effect.gen(function* () {
      const before = yield* Client.topic("events", Schema.Literal("created"))
      const after = yield* Client.topic("events", Schema.Literals(["created", "shipped"]))
      yield* after.publishBatch(["created", "created", "shipped", "created"])
      expect(yield* Effect.flip(read(before, "a", 3))).toMatchObject({ _tag: "InvalidRecord", offset: 2 })
      expect(yield* read(after, "a", 2)).toEqual(["shipped", "created"])
      const skipped: Array<string> = []
      const lenient = before.subscribe("b", { onInvalid: ({ payload }) => Effect.sync(() => skipped.push(String(payload))) })
      yield* Stream.runDrain(Stream.take(lenient, 3))
      expect(skipped).toEqual(['"shipped"'])
    }).pipe(onTestBroker))

  it("splits a large batch, and fails only the call whose record the broker refuses", ({ expect }) =>
    Effect.gen(function* () {
      yield* TypedTopic.open("texts", Schema.String.check(Schema.isMaxLength(1000)))
      const topic = yield* Client.topic("texts", Schema.String, { register: false })
      const texts = range(2500).map((index) => String(index).padEnd(1000))
      yield* topic.publishBatch(texts)
      const outcomeOf = (text: string) =>
        Effect.match(topic.publish(text), { onSuccess: () => "ok", onFailure: ({ _tag }) => _tag })
      const outcomes = Effect.forEach(["a", "x".repeat(1001), "b", "x".repeat(2 << 20)], outcomeOf, { concurrency: 4 })
      expect(yield* outcomes).toEqual(["ok", "Refused", "ok", "Refused"])
      expect(yield* read(topic, "a", 2502)).toEqual([...texts, "a", "b"])
    }).pipe(onTestBroker))

  it.for(["snappy", "lz4", "zstd"])("reads batches that are stored with %s", (codec, { expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("packed", Schema.Int, { configs: { "compression.type": codec } })
      yield* topic.publishBatch(range(50))
      expect(yield* read(topic, "a", 50)).toEqual(range(50))
    }).pipe(onTestBroker)
  )

  it("reports wrong names, options, values and schemas by their tags", ({ expect }) =>
    Effect.gen(function* () {
      const topic = yield* Client.topic("numbers", Schema.Int)
      const wrong: ReadonlyArray<Effect.Effect<unknown, { readonly _tag: string }, Client.Client>> = [
        Client.topic("no spaces", Schema.Int),
        Client.topic("other", Schema.Int, { partitions: 0 }),
        Client.topic("other", Schema.Int, { configs: { unknown: "1" } }),
        read(topic, "a", 1, { unacknowledgedMax: 0 }),
        topic.publishBatch([1, 1.5]),
        Client.topic("numbers", Schema.String),
        Client.topic("dates", Schema.Date)
      ]
      const tags = (yield* Effect.forEach(wrong, Effect.flip)).map(({ _tag }) => _tag)
      expect(tags).toEqual(["Refused", "Refused", "Refused", "Refused", "SchemaError", "SchemaRejected", "SchemaRejected"])
    }).pipe(onTestBroker))
})

it("reads framed snappy although the application has registered a codec that reads only raw snappy", ({
  expect,
  onTestFinished
}) =>
  Effect.gen(function* () {
    const topic = yield* Client.topic("framed", Schema.Int, { configs: { "compression.type": "snappy" } })
    const { CompressionCodecs, CompressionTypes } = kafkajs
    const before = CompressionCodecs[CompressionTypes.Snappy]
    onTestFinished(() => {
      CompressionCodecs[CompressionTypes.Snappy] = before
    })
    const decompress = vi.fn(uncompress)
    CompressionCodecs[CompressionTypes.Snappy] = () => ({ decompress })
    yield* topic.publishBatch(range(50))
    expect(yield* read(topic, "a", 50)).toEqual(range(50))
    expect(decompress.mock.settledResults[0].type).toBe("rejected")
    const unreadable = CompressionCodecs[CompressionTypes.Snappy]().decompress(Buffer.from("not snappy"))
    yield* Effect.promise(() => expect(unreadable).rejects.toMatchObject({ name: "KafkaJSNonRetriableError" }))
  }).pipe(onTestBroker))
