/**
 * Bound schemas as publishers of every protocol meet them, typed topics, and exports.
 */
import * as References from "effect/References"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import * as SchemaRegistry from "@effectmq/registry/SchemaRegistry"
import * as TypedTopic from "@effectmq/registry/TypedTopic"
import { jsonSchemaOf, strictJsonSchemaOf } from "@effectmq/schemas/record/jsonSchemaOf"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import rhea from "rhea"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { firstOrder } from "../../services/server/test/composing.typedTopic.js"
import { until } from "../support/Until.js"
import { openRhea } from "./amqp10/Rhea.js"
import { startInProcess } from "./broker.js"
import { clientsOf, confirmed } from "./PipelineClients.js"

let broker: Awaited<ReturnType<typeof startInProcess>>
let clients: ReturnType<typeof clientsOf>

const reading = { type: "object", properties: { celsius: { type: "number" } }, required: ["celsius"] }
const [good, bad] = ['{"celsius":21.5}', '{"celsius":"warm"}']
const reason = "schema reading: /celsius: must be number"

const register = (subject: string, type: string, schema: object) =>
  clients.api("POST", `schemas/${subject}/versions`, { type, schema: JSON.stringify(schema) })
const bind = (target: string, name: string, more: object = {}) =>
  clients.api("PUT", `schema-bindings/${target}/${encodeURIComponent(name)}`, {
    subject: "reading",
    onInvalid: "refuse",
    ...more
  })
const request = (path: string, method = "GET") => fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, { method })
const exported = async (topic: string, query = "") =>
  (await (await request(`topics/${topic}/export?format=jsonl${query}`)).text())
    .split("\n")
    .flatMap((line) => (line === "" ? [] : [JSON.parse(line)]))

beforeAll(async () => {
  broker = await startInProcess({ "kafka.tcp.port": 0, "amqp.tcp.port": 0, "amqp.http.port": 0 })
  clients = clientsOf(broker)
  await register("reading", "JSON", reading)
})
afterEach(() => clients.close())
afterAll(() => broker?.stop())

describe("a binding", () => {
  it("is not given a version that would refuse the payloads which it accepts, unless the subject's policy allows that", async () => {
    const withUnit = { ...reading, properties: { ...reading.properties, unit: { type: "string" } } }
    const added = (subject: string) => register(subject, "JSON", withUnit).then(() => "added", String)
    const bindings = { open: {}, pinned: { version: 1 }, framed: { framing: "id" }, counted: { onInvalid: "count" } }
    for (const [subject, more] of Object.entries(bindings)) {
      await register(subject, "JSON", reading)
      await bind("filter", `policy/${subject}`, { subject, ...more })
      expect(await added(subject)).toMatch(subject === "open" ? /\/unit: the writer's object is open.*LENIENT/ : /^added$/)
    }
    await (await clients.mqtt()).publishAsync("policy/open", '{"celsius":1,"unit":5}', { qos: 1 })
    await clients.api("PATCH", "schema-config", { subject: "open", compatibilityPolicy: "LENIENT" })
    expect(await added("open")).toBe("added")
  })

  it.each(["topic", "filter"])("of a %s refuses in every protocol, with the failing path", async (target) => {
    await clients.api("PUT", `topics/${target}`, { mqttFilter: `${target}/#` })
    await bind(target, target === "topic" ? target : `${target}/#`)
    const [mqtt, amqp, kafka] = [await clients.mqtt(), await clients.amqp(), await clients.producer()]
    const produce = (value: string | null) => kafka.send({ topic: target, messages: [{ key: "k", value }] })
    const told: Array<unknown> = []
    mqtt.on("packetreceive", (packet) => packet.cmd === "puback" && told.push(packet.properties?.reasonString))
    await expect(mqtt.publishAsync(`${target}/m`, bad, { qos: 1 })).rejects.toMatchObject({ code: 0x99 })
    expect(told).toEqual([reason])
    await expect(produce(bad)).rejects.toMatchObject({ type: "INVALID_RECORD" })
    expect(await confirmed(amqp, "amq.topic", `${target}.a`, bad)).toBe(false)
    const plain = await (await clients.amqpConnection()).createChannel()
    plain.publish("amq.topic", `${target}.a`, Buffer.from(bad))
    expect(String(await once(plain, "error"))).toContain(reason)

    await mqtt.publishAsync(`${target}/m`, good, { qos: 1 })
    expect(await confirmed(amqp, "amq.topic", `${target}.a`, good, { persistent: true })).toBe(true)
    await produce(good)
    await produce(null)
    await mqtt.publishAsync("elsewhere", bad, { qos: 1 })
    expect((await exported(target)).map(({ celsius }) => celsius)).toEqual([21.5, 21.5, 21.5, undefined])
  })

  it("holds where AMQP's bindings lead: an exchange behind another, and a stream", async () => {
    const channel = await clients.amqp()
    for (const name of ["front", "back"]) await channel.assertExchange(name, "direct")
    await channel.bindExchange("back", "front", "behind")
    await channel.assertQueue("streamed", { arguments: { "x-queue-type": "stream" } })
    await channel.bindQueue("streamed", "front", "stream")
    await bind("exchange", "back")
    await bind("topic", "streamed")
    for (const key of ["behind", "stream"]) {
      expect([await confirmed(channel, "front", key, bad), await confirmed(channel, "front", key, good)]).toEqual([false, true])
    }
    expect(await confirmed(channel, "front", "other", bad, { CC: ["behind"] })).toBe(false)
    expect(await confirmed(channel, "front", "other", bad)).toBe(true)
  })

  it("holds for AMQP 1.0 publishers, at an exchange, a stream and an MQTT filter", async () => {
    const channel = await clients.amqp()
    await channel.assertExchange("modern", "fanout")
    await channel.bindQueue((await channel.assertQueue("behind-modern")).queue, "modern", "")
    await channel.assertQueue("modern-stream", { arguments: { "x-queue-type": "stream" } })
    await clients.api("PUT", "topics/modern", { mqttFilter: "modern/#" })
    await bind("exchange", "modern")
    await bind("topic", "modern-stream")
    await bind("filter", "modern/#")
    const sender = await openRhea({ port: broker.amqpPort })
    for (const address of ["/exchanges/modern/a", "/queues/modern-stream", "/exchanges/amq.topic/modern.a"]) {
      const send = (body: unknown) => sender.send(address, { body, durable: true })
      const [asBad, asGood] = [bad, good].map((text) => rhea.message.data_section(Buffer.from(text)))
      expect([address, await send(asBad), await send(bad), await send(asGood)]).toEqual([
        address,
        "rejected",
        "rejected",
        "accepted"
      ])
    }
    await sender.close()
    expect((await channel.checkQueue("behind-modern")).messageCount).toBe(1)
    for (const topic of ["modern-stream", "modern"]) expect(await exported(topic)).toMatchObject([{ celsius: 21.5 }])
  })

  it("stores a dead letter before it acknowledges, and fails the publish where it cannot", async () => {
    await clients.api("PUT", "topics/lenient", { mqttFilter: "lenient/#" })
    for (const name of ["rejects", "rejects-again"]) await clients.api("PUT", `topics/${name}`, {})
    await bind("topic", "lenient", { onInvalid: "dead-letter", deadLetterTopic: "rejects" })
    const [mqtt, amqp, kafka] = [await clients.mqtt(), await clients.amqp(), await clients.producer()]
    await mqtt.publishAsync("lenient/m", bad, { qos: 1 })
    expect(await confirmed(amqp, "amq.topic", "lenient.a", bad)).toBe(true)
    await kafka.send({ topic: "lenient", messages: [bad, good].map((value) => ({ key: "k", value })) })
    const letters = await exported("rejects")
    expect(letters.map(({ _key, _value }) => [_key, _value])).toEqual(["lenient/m", "lenient.a", "k"].map((key) => [key, bad]))
    expect(letters[0]._headers).toContainEqual({ name: "dead-letter-reason", value: reason })
    expect(await exported("lenient")).toMatchObject([{ celsius: 21.5, _offset: 1 }])

    // The dead-letter topic's own schema holds, and its dead letters are not passed on again.
    await bind("topic", "rejects", { onInvalid: "dead-letter", deadLetterTopic: "rejects-again" })
    await expect(mqtt.publishAsync("lenient/m", bad, { qos: 1 })).rejects.toMatchObject({ code: 0x83 })
    expect([(await exported("rejects")).length, await exported("rejects-again")]).toEqual([3, []])
    await clients.api("DELETE", "schema-bindings/topic/rejects")

    // Subscribers would get what the publisher may have no right to send them.
    await clients.api("PATCH", "topics/rejects", { mqttFilter: "private/#" })
    await expect(bind("filter", "other", { onInvalid: "dead-letter", deadLetterTopic: "rejects" })).rejects.toThrow(
      "no MQTT filter"
    )
    await expect(mqtt.publishAsync("lenient/m", bad, { qos: 1 })).rejects.toMatchObject({ code: 0x99 })
    await clients.api("DELETE", "topics/rejects")
    await expect(mqtt.publishAsync("lenient/m", bad, { qos: 1 })).rejects.toMatchObject({ code: 0x83 })
    expect(await confirmed(amqp, "amq.topic", "lenient.a", bad)).toBe(false)
  })

  it("only counts on request, follows new versions, and keeps its subject from deletion", async () => {
    await register("loose", "JSON", reading)
    await bind("filter", "counted", { subject: "loose", onInvalid: "count" })
    const packets = await clients.subscribe("counted")
    const mqtt = await clients.mqtt()
    await mqtt.publishAsync("counted", bad, { qos: 1 })
    await register("loose", "JSON", { type: "object" })
    await mqtt.publishAsync("counted", bad, { qos: 1 })
    await until(() => packets.length === 2, "both messages")
    expect(await clients.api("GET", "schema-checks")).toContainEqual(
      expect.objectContaining({ name: "counted", valid: 1, invalid: 1 })
    )
    expect((await request("schemas/loose", "DELETE")).status).toBe(422)
    await clients.api("DELETE", "schema-bindings/filter/counted")
    await clients.api("DELETE", "schemas/loose")
  })

  it("of Avro takes only the ids of its subject, in the frame or in the header", async () => {
    const { id } = await register("count", "AVRO", { type: "record", name: "R", fields: [{ name: "n", type: "long" }] })
    await clients.api("PUT", "topics/avro", {})
    await bind("topic", "avro", { subject: "count" })
    const kafka = await clients.producer()
    const produce = (bytes: ReadonlyArray<number>, headers = {}) =>
      kafka.send({ topic: "avro", messages: [{ value: Buffer.from(bytes), headers }] })
    await produce([0, 0, 0, 0, id, 2])
    await produce([4], { __value_schema_id: Buffer.from([0, 0, 0, 0, id]) })
    for (const bytes of [[2], [0, 0, 0, 0, 1, 0x31], [0, 0, 0, 0, id, 2, 2]]) {
      await expect(produce(bytes)).rejects.toMatchObject({ type: "INVALID_RECORD" })
    }
    const inHeader = produce([], { __value_schema_id: Buffer.from([0, 0, 0, 0, id, 2]) })
    await expect(inHeader).rejects.toMatchObject({ type: "INVALID_RECORD" })
    expect((await exported("avro")).map(({ n }) => n)).toEqual([1, 2])
  })
})

describe("a typed topic", () => {
  const run = <A, E>(effect: Effect.Effect<A, E, Effect.Services<typeof firstOrder>>) =>
    Effect.runPromise(Effect.provide(effect, broker.context))

  it("runs the manual's example, and holds other publishers to its type", async () => {
    const text = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8")
    expect(text("docs/reference/schemas.md")).toContain(
      text("services/server/test/composing.typedTopic.ts").replace(/^.*\n/, "").replace('"@effectmq/', '"effectmq/')
    )
    expect(Option.getOrThrow(await run(firstOrder)).value).toEqual({ customer: "ann", cents: 1200, at: expect.any(Date) })
    const messages = [{ value: '{"customer":"bob","cents":-1,"at":"2026-01-01"}' }]
    await expect((await clients.producer()).send({ topic: "orders", messages })).rejects.toMatchObject({ type: "INVALID_RECORD" })
    const changed = await run(Effect.flip(TypedTopic.open("orders", Schema.Struct({ cents: Schema.String }))))
    expect(changed.message).toContain("/cents: integer cannot be read as string")
  })

  it("waits at a record that its Schema refuses, so that a newer subscription gets it", () =>
    run(
      Effect.gen(function* () {
        const before = yield* TypedTopic.open("events", Schema.Literal("created"))
        const after = yield* TypedTopic.open("events", Schema.Literals(["created", "shipped"]))
        yield* Effect.forEach(["created", "shipped", "created"] as const, after.publish)
        const handled: Array<string> = []
        const work = (topic: TypedTopic.TypedTopic<string>) =>
          Stream.tap(topic.subscribe("a"), ({ ack, value }) =>
            Effect.andThen(
              ack,
              Effect.sync(() => handled.push(value))
            )
          )
        const old = yield* Effect.forkChild(
          Effect.provideService(
            Stream.runDrain(work(before as TypedTopic.TypedTopic<string>)),
            References.MinimumLogLevel,
            "None"
          )
        )
        yield* Effect.promise(() => until(() => handled.length > 0, "the first record is handled"))
        yield* Fiber.interrupt(old)
        yield* Stream.runDrain(Stream.take(work(after), 2))
        expect(handled).toEqual(["created", "shipped", "created"])
      })
    ))

  const Text = Schema.String
  const values: Record<string, readonly [Schema.Codec<unknown, unknown>, unknown]> = {
    "a decimal multiple": [Schema.Number.check(Schema.isMultipleOf(0.01)), 19.99],
    "a pattern that ignores case": [Text.check(Schema.isPattern(/^[a-z]+$/i)), "Berlin"],
    "a pattern of several lines": [Text.check(Schema.isPattern(/^b$/m)), "a\nb"],
    "a lookahead": [Text.check(Schema.isPattern(/^(?=.*\d)\w+$/)), "a1"],
    "a space beyond ASCII": [Text.check(Schema.isPattern(/^a\sb$/)), "a\u00a0b"],
    "a pattern that counts code units": [Text.check(Schema.isPattern(/^.{2}$/)), "\u{1F44D}"],
    "a length in code units": [Text.check(Schema.isBetweenLength(2, 2)), "\u{1F44D}"],
    "a ULID in lower case": [Schema.Array(Text.check(Schema.isULID())), ["01h4pgggjvn2dkp2k1h7eh996v"]],
    "a UUID in upper case": [Text.check(Schema.isUUID()), "123E4567-E89B-12D3-A456-426614174000"],
    "a trimmed string": [Schema.Trimmed.check(Schema.isNonEmpty()), "\u{1F44D}"],
    "a template literal": [Schema.TemplateLiteral(["id-", Schema.Number, "-", Text]), "id-1e3-\n"],
    "an unknown that is undefined": [Schema.Unknown, undefined],
    "an empty struct": [Schema.Struct({}), "text"],
    "fields beside an index signature": [
      Schema.StructWithRest(Schema.Struct({ id: Schema.Int }), [Schema.Record(Schema.TemplateLiteral(["x-", Text]), Text)]),
      { id: 1 }
    ]
  }
  it.each(Object.keys(values))("accepts %s", async (name) => {
    const [field, value] = values[name]
    const topic = await run(TypedTopic.open(name.replaceAll(" ", "-"), Schema.Struct({ value: field })))
    await expect(run(topic.publish({ value }))).resolves.toBeUndefined()
  })

  it("keeps the keywords that mean the same in JSON Schema", () => {
    const Account = Schema.Struct({
      id: Text.check(Schema.isUUID()),
      mail: Text.check(Schema.isPattern(/^[^@]+@[^@]+$/), Schema.isMaxLength(9)),
      even: Schema.Int.check(Schema.isMultipleOf(2))
    })
    expect(JSON.parse(jsonSchemaOf(Account))).toMatchObject({
      properties: { mail: { pattern: "^[^@]+@[^@]+$", maxLength: 9 }, even: { multipleOf: 2 } },
      $defs: { UUID: { pattern: expect.any(String) } }
    })
  })

  it("still opens where its subject has the stricter form and may not be widened", async () => {
    const Name = Text.check(Schema.isMinLength(4))
    const { id } = await run(
      SchemaRegistry.register("default", "names-value", { type: "JSON", schema: strictJsonSchemaOf(Name) })
    )
    await run(SchemaRegistry.configure("default", "names-value", { compatibility: "FULL" }))
    expect((await run(TypedTopic.open("names", Name))).schemaId).toBe(id)
  })

  it("refuses a Schema and a value that JSON cannot represent", async () => {
    expect(await run(Effect.flip(TypedTopic.open("dates", Schema.Date)))).toMatchObject({ reason: "InvalidSchema" })
    const topic = await run(TypedTopic.open("ratios", Schema.NullOr(Schema.Number)))
    expect((await run(Effect.flip(topic.publish(Number.NaN)))).message).toContain("JSON cannot represent NaN")
  })

  it("gives a group again what it has not acknowledged", () =>
    run(
      Effect.gen(function* () {
        const numbers = yield* TypedTopic.open("numbers", Schema.Int, { framing: "id" })
        yield* Effect.forEach([1, 2, 3, 4], numbers.publish)
        const read = (group: string, count: number, unacknowledged?: number) =>
          numbers.subscribe(group, { unacknowledgedMax: 2 }).pipe(
            Stream.tap(({ ack, value }) => (value === unacknowledged ? Effect.void : ack)),
            Stream.take(count),
            Stream.runFold(
              () => "",
              (all, { value }) => all + value
            )
          )
        expect([yield* read("a", 4, 3), yield* read("a", 2), yield* read("b", 1)]).toEqual(["1234", "34", "1"])
      })
    ))
})

it("a group's positions in a topic in memory are emptied with it, or the group is refused", async () => {
  const first = (name: string) =>
    Effect.gen(function* () {
      const topic = yield* TypedTopic.open(name, Schema.Int)
      yield* topic.publish(1)
      return Option.getOrThrow(yield* Stream.runHead(topic.subscribe("a"))).value
    }).pipe(Effect.provide(broker.context), Effect.runPromise)
  for (const name of ["passing", "mixed"]) await clients.api("PUT", `topics/${name}`, { engine: "memory" })
  await clients.api("PUT", "topics/mixed.positions", {})
  expect(await first("passing")).toBe(1)
  expect(await clients.api("GET", "topics/passing.positions")).toMatchObject({ engine: "memory" })
  await expect(first("mixed")).rejects.toThrow("in memory too")
})

it("a payload past the size limit is refused", async () => {
  await bind("filter", "large")
  const large = JSON.stringify({ celsius: 1, note: "x".repeat(4 * 1024 * 1024) })
  expect(await confirmed(await clients.amqp(), "amq.topic", "large", large)).toBe(false)
  const [{ lastError }] = (await clients.api("GET", "schema-checks")).filter(({ name }: { name: string }) => name === "large")
  expect(lastError.reason).toContain("at most 4194304 bytes")
})

describe("an export", () => {
  it("is the same for the same range, keeps what does not fit, and refuses a range that is not there", async () => {
    await clients.api("PUT", "topics/history", { partitions: 2 })
    const kafka = await clients.producer()
    const messages = [good, bad, good].map((value, at) => ({
      value,
      partition: 0,
      timestamp: String(Date.now() - 3000 + at * 1000)
    }))
    await kafka.send({ topic: "history", messages })
    const plan = await clients.api("GET", `topics/history/export/plan?subject=reading&sinceMs=${messages[1].timestamp}`)
    expect(plan).toEqual({ range: "0:1-3,1:0-0", subject: "reading", version: 1 })
    const file = async () =>
      Buffer.from(await (await request(`topics/history/export?${new URLSearchParams(plan)}`)).arrayBuffer())
    const first = await file()
    await kafka.send({ topic: "history", messages })
    expect(await file()).toEqual(first)
    expect(first.subarray(-4).toString()).toBe("PAR1")
    expect(await exported("history", "&subject=reading&from=1&to=3")).toMatchObject([{ _value: bad }, { celsius: 21.5 }])
    const statusOf = async (query: string) => (await request(`topics/history/export?${query}`)).status
    expect(await Promise.all(["range=0:0-99", "range=2:0-1", "subject=none", "format=csv"].map(statusOf))).toEqual([
      409, 400, 404, 400
    ])
  })
})
