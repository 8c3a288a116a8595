/**
 * In the real process: delayed Kafka records, replays for MQTT, batched webhooks, and 64-bit integers in the HTTP APIs.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { createServer as createTlsServer } from "node:tls"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { makeCertificates } from "../support/Certificates.js"
import { adminOf, amqpAt, mqttAt, producerAt, reaches, webhookServer } from "../support/Pipelines.js"
import { until } from "../support/Until.js"

let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
  admin = adminOf(broker)
})
afterAll(() => broker?.remove())

const delayed = (value: string, delayMs: number | string, partition = 0) => ({
  value,
  partition,
  headers: { "effectmq-delay-ms": String(delayMs), kept: "1" }
})

describe("a delayed Kafka record", () => {
  it("reaches its partition when it is due, also after kill -9", async () => {
    await admin.put("topics/later", { partitions: 2 })
    const producer = await producerAt(broker.kafkaPort, { idempotent: true })
    const sentAtMs = Date.now()
    await producer.send({
      topic: "later",
      messages: [delayed("late", 1500, 1), { value: "now", partition: 1 }, delayed("never", 3_600_000)]
    })
    await producer.send({ topic: "later", messages: [{ value: "next", partition: 0 }] })
    await broker.kill9()
    await broker.start()
    await until(async () => (await admin.records("later")).includes("late"), "the record is due")
    expect(await admin.records("later")).toEqual(["next", "now", "late"])
    const { headers, timestampMs } = (await admin.call("GET", "topics/later/records?partition=1&from=0")).records.at(-1)
    expect(timestampMs).toBeGreaterThanOrEqual(sentAtMs + 1500)
    expect(JSON.stringify(headers)).toMatch(/^(?!.*effectmq-delay).*kept/)
  })

  it("is refused with a bad delay, and in a transaction", async () => {
    await admin.put("topics/refusing")
    const send = (await producerAt(broker.kafkaPort)).send({
      topic: "refusing",
      messages: [delayed("a", 1), delayed("b", "soon")]
    })
    await expect(send).rejects.toMatchObject({ type: "INVALID_RECORD" })
    const transaction = await (await producerAt(broker.kafkaPort, { transactionalId: "t", idempotent: true })).transaction()
    await expect(transaction.send({ topic: "refusing", messages: [delayed("c", 1)] })).rejects.toMatchObject({
      type: "INVALID_RECORD"
    })
    await transaction.abort()
    expect(await admin.records("refusing")).toEqual([])
  })
})

describe("a replay", () => {
  it("gives the records since a time and then the live ones, each once and in order", async () => {
    await admin.put("topics/history", { partitions: 3, mqttFilter: "history/#" })
    const producer = await producerAt(broker.kafkaPort)
    const stored = (timeMs: number, key: string, values: ReadonlyArray<number>) =>
      producer.send({
        topic: "history",
        messages: values.map((value) => ({ key, value: String(value), timestamp: String(timeMs) }))
      })
    const sinceMs = Date.now() - 60_000
    const numbers = Array.from({ length: 2000 }, (_, at) => at)
    await stored(sinceMs - 1, "history/a/old", [-1])
    await stored(sinceMs, "history/a/old", numbers)
    await stored(sinceMs, "history/b", [-2])
    const publisher = await mqttAt(broker.port)
    const live = numbers.slice(0, 200)
    const publishing = (async () => {
      for (const number of live) await publisher.send("history/a/live", number)
    })()
    const filter = `$replay/${new Date(sinceMs).toISOString()}/history/a/+`
    const { client, got } = await mqttAt(broker.port, { properties: { receiveMaximum: 10 } }, filter)
    await publishing
    await reaches(got, 2200)
    const valuesOf = (topic: string) => got.filter((one) => one.startsWith(topic)).map((one) => Number(one.split(" ")[1]))
    expect([valuesOf("history/a/old"), valuesOf("history/a/live")]).toEqual([numbers, live])
    await client.unsubscribeAsync(filter)
    await client.subscribeAsync("history/b", { qos: 1 })
    for (const topic of ["history/a/live", "history/b"]) await publisher.send(topic, "last")
    await reaches(got, 2201)
    expect(got.slice(2200)).toEqual(["history/b last"])
  })

  it("reads the user's topic, and not the trimmed one of a connector with the same filter", async () => {
    const { host } = await webhookServer()
    await admin.put("topics/meters", { mqttFilter: "meters/#" })
    const publisher = await mqttAt(broker.port)
    await publisher.send("meters/a", "old")
    await admin.put("connectors/meters", { type: "webhook", url: `http://${host}`, filter: "meters/#" })
    const { got } = await mqttAt(broker.port, {}, "$replay/0/meters/#")
    await publisher.send("meters/a", "new")
    await until(() => got.includes("meters/a new"), "the new message arrives")
    expect(got).toEqual(["meters/a old", "meters/a new"])
  })

  it("is refused where it cannot work, and ends with the right to read", async () => {
    await admin.put("topics/guarded", { mqttFilter: "guarded/#" })
    const { client } = await mqttAt(broker.port, { clientId: "reader" })
    const codeOf = (filter: string, subscriber = client) =>
      new Promise((resolve) =>
        subscriber.subscribe(filter, { qos: 2 }, (_error, _granted, packet) => resolve(packet?.granted[0]))
      )
    for (const filter of ["$replay/soon/guarded/#", "$replay/0/#", "$replay/0/$share/g/guarded/#"])
      expect(await codeOf(filter), filter).toBe(0x8f)
    const persistent = await mqttAt(broker.port, { clientId: "kept", clean: false, properties: { sessionExpiryInterval: 60 } })
    expect(await codeOf("$replay/0/guarded/#", persistent.client)).toBe(0x83)
    expect(await codeOf("$replay/0/guarded/#")).toBe(1)
    const ended = new Promise((resolve) => client.once("disconnect", ({ reasonCode }) => resolve(reasonCode)))
    expect((await broker.command("acl", "add", "deny", "subscribe", "guarded/#")).code).toBe(0)
    expect(await ended).toBe(0x87)
    expect(await codeOf("$replay/0/guarded/a", (await mqttAt(broker.port)).client)).toBe(0x87)
  })
})

it("a batched webhook finds the bad record of a batch, and repeats nothing after an outage", async () => {
  let outages = 1
  const { host, taken } = await webhookServer(({ body }) =>
    body.includes("bad") ? 400 : body.includes('"n":4') && outages-- > 0 ? 503 : 200
  )
  await admin.put("topics/lines", { partitions: 1 })
  const values = ['{\n"n":1}', '{"n":2}', "no JSON", '{"n":"bad"}', '{"n":4}']
  await (await producerAt(broker.kafkaPort)).send({ topic: "lines", messages: values.map((value) => ({ value })) })
  const hook = { type: "webhook", url: `http://${host}`, topic: "lines", batch: "jsonl", start: "earliest" }
  expect((await admin.ask("PUT", "connectors/lines", { ...hook, url: `${hook.url}/\${key}` })).text).toContain(
    "cannot have placeholders"
  )
  await admin.put("connectors/lines", hook)
  expect(await admin.status("connectors/lines", ({ received }) => received === 5)).toMatchObject({ sent: 3, deadLetters: 2 })
  expect(taken.map(({ body }) => body)).toEqual(['{ "n":1}\n{"n":2}\n', '{"n":4}\n'])
})

it.each([
  ["postgres", (host: string) => ({ url: `postgres://user:secret@${host}/db?sslmode=require`, table: "rows" })],
  ["kafka", (host: string) => ({ url: `kafkas://user:secret@${host}`, remoteTopic: "rows" })]
])("a %s connector refuses a certificate from an unknown authority", async (type, optionsAt) => {
  const { certFile, keyFile, remove } = makeCertificates()
  let requests = 0
  const secure = createTlsServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, (socket) =>
    socket.on("error", () => undefined).once("data", () => requests++)
  )
  remove()
  const server = createServer((socket) => {
    socket.on("error", () => undefined)
    if (type === "kafka") return void secure.emit("connection", socket)
    // A client of PostgreSQL first asks whether the server has TLS.
    socket.once("data", () => socket.write("S", () => secure.emit("connection", socket)))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close())
  const topic = `untrusted-${type}`
  await admin.put(`topics/${topic}`, { partitions: 1 })
  await admin.put(`connectors/${topic}`, { type, topic, ...optionsAt(`127.0.0.1:${(server.address() as AddressInfo).port}`) })
  await (await producerAt(broker.kafkaPort)).send({ topic, messages: [{ value: "{}" }] })
  const { problem } = await admin.status(`connectors/${topic}`, ({ problem }) => problem !== undefined)
  await admin.ask("DELETE", `connectors/${topic}?loss=accept`)
  expect([problem, requests]).toEqual([expect.stringContaining("certificate"), 0])
})

it("the HTTP API keeps a 64-bit integer in AMQP's headers and in records with a schema", async () => {
  const id = "1795292668348461057"
  const post = async (path: string, body: string) =>
    (
      await fetch(`${broker.adminUrl}/api/v1/${path}`, { method: "POST", body, headers: { "content-type": "application/json" } })
    ).text()
  await (await amqpAt(broker.amqpPort)).channel.assertQueue("ids")
  await post("amqp/publish", `{"exchange":"","routingKey":"ids","properties":{"headers":{"id":${id}}},"payload":""}`)
  expect(await post("amqp/queues/ids/get", '{"count":1,"settle":"ack"}')).toContain(`"headers":{"id":${id}}`)
  await post("amqp/definitions", `{"exchanges":[{"name":"ids","type":"headers","arguments":{"id":${id}}}]}`)
  expect((await admin.ask("GET", "amqp/exchanges")).text).toContain(`"arguments":{"id":${id}}`)
  await admin.put("topics/ids", { partitions: 1 })
  await admin.call("POST", "schemas/ids-value/versions", { type: "JSON", schema: "{}" })
  await admin.call("POST", "records/ids", { payloadBase64: Buffer.from(`[${id}]`).toString("base64"), subject: "ids-value" })
  expect((await admin.ask("GET", "records/ids")).text).toContain(`"json":"[${id}]"`)
})

it("a rule with jq keeps the order of its messages, and makes a dead letter of one that jq refuses", async () => {
  await admin.put("topics/halves", { partitions: 1 })
  const sql = `FOREACH jq('.[] | {half: (. / 2)}', payload) DO item.half AS half FROM "lists"`
  await admin.put("rules/halves", {
    sql,
    actions: [{ to: "topic", topic: "halves", payload: "${half}" }],
    deadLetterTopic: "unhalved"
  })
  const { send } = await mqttAt(broker.port)
  await Promise.all([[2, 4], [], ["text"], [6]].map((list) => send("lists", list)))
  expect(await admin.records("halves")).toEqual(["1", "2", "3"])
  expect(await admin.records("unhalved")).toEqual(['["text"]'])
  expect(await admin.status("rules/halves", ({ received }) => received === 4)).toMatchObject({ filtered: 1, failed: 1, sent: 3 })
})

it("rules see which messages were delivered, acknowledged and dropped, and end a loop through their own outputs", async () => {
  const sources = ["message_delivered", "message/acked", "message_dropped", "delivery_dropped"].map((name) => `"$events/${name}"`)
  await admin.put("rules/outcomes", {
    sql: `SELECT event, topic, clientid, from_clientid, reason, payload.n AS n, is_str(node) AS named FROM ${sources} WHERE topic =~ 'outcome/#'`,
    actions: [{ to: "topic", topic: "outcomes" }]
  })
  const reader = await mqttAt(broker.port, { clientId: "to", properties: { maximumPacketSize: 500 } }, "outcome/a", "echo")
  const { send } = await mqttAt(broker.port, { clientId: "from" })
  await send("outcome/a", { n: 1 })
  await send("outcome/a", { n: 2, more: "x".repeat(1000) })
  await send("outcome/b", { n: 3 })
  await admin.status("rules/outcomes", ({ sent }) => sent === 4)
  const route = { topic: "outcome/a", clientid: "to", from_clientid: "from", named: true }
  expect((await admin.records("outcomes")).sort().map((text) => JSON.parse(text))).toMatchObject([
    { ...route, event: "delivery.dropped", reason: "frame_too_large", n: 2 },
    { ...route, event: "message.acked", n: 1 },
    { ...route, event: "message.delivered", n: 1 },
    { event: "message.dropped", topic: "outcome/b", clientid: "from", reason: "no_subscribers", n: 3 }
  ])
  const echo = { sql: 'SELECT topic FROM "$events/message_delivered"', actions: [{ to: "mqtt", topic: "echo" }] }
  await admin.put("rules/echo", echo)
  await send("outcome/a", { n: 4 })
  expect(await admin.status("rules/echo", ({ failed, sent }) => failed > 0 && sent > 0)).toMatchObject({ sent: 1, failed: 1 })
  await reaches(reader.got, 3)
  expect(reader.got.at(-1)).toBe('echo {"topic":"outcome/a"}')
  // An earlier test has denied `guarded/#` to everybody, and these events could show it.
  await admin.put("users/watcher", { password: "a long enough password" })
  await admin.put("rules/echo", { ...echo, user: "watcher" })
  await send("outcome/a", { n: 5 })
  await admin.status("rules/echo", ({ errors }) => errors.some(({ message }) => message.includes("may not read the events")))
})
