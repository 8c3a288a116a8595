/**
 * The admin routes behind the dashboard's detail pages, against real clients: browsing topics, peeking at queues, sending dead letters
 * back, traffic per client, the route explorer, and the right to payloads.
 */
import type { AmqpMessageView } from "@effectmq/schemas/admin/AmqpDetails"
import type { RecordPage } from "@effectmq/schemas/admin/Records"
import type { RouteTrial } from "@effectmq/schemas/admin/Routing"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { adminOf, amqpAt, mqttAt, producerAt, reaches } from "../support/Pipelines.js"

let broker: BrokerProcess
let rocketMqPort: number
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  const rewrite = JSON.stringify([{ action: "publish", source: "old/#", regex: "^old/(.+)$", dest: "plant/$1" }])
  rocketMqPort = await freePort()
  broker = await BrokerProcess.start({
    hasAllProtocols: true,
    settings: {
      "auth.allowAnonymous": true,
      "mqtt.rewrite": rewrite,
      "rocketmq.enabled": true,
      "rocketmq.tcp.port": rocketMqPort
    }
  })
  admin = adminOf(broker)
})
afterAll(() => broker?.remove())

const text = (base64: string | null) => Buffer.from(base64 ?? "", "base64").toString()
const numbers = (count: number) => Array.from({ length: count }, (_, at) => String(at))

describe("browsing a topic", () => {
  const page = (topic: string, query: Record<string, string> = {}): Promise<RecordPage> =>
    admin.call("GET", `records/${topic}?${new URLSearchParams(query)}`)
  const values = ({ records }: RecordPage) => records.map(({ valueBase64 }) => text(valueBase64))

  it("merges partitions by time, seeks, and follows the end", async () => {
    await admin.put("topics/merged", { partitions: 4 })
    const producer = await producerAt(broker.kafkaPort)
    const startMs = Date.now() - 10_000
    const messages = numbers(255).map((value, at) => ({ value, partition: 1 + (at % 3), timestamp: String(startMs + at) }))
    await producer.send({ topic: "merged", messages })
    const newest = await page("merged")
    expect(values(newest)).toEqual(numbers(255).slice(-50).reverse())
    expect(newest).toMatchObject({ to: "0,85,85,85", hasOlder: true, hasNewer: false })
    expect(values(await page("merged", { end: "oldest", sinceMs: String(startMs + 100), limit: "2" }))).toEqual(["101", "100"])
    expect(values(await page("merged", { end: "oldest", partition: "2", offset: "10", limit: "1" }))).toEqual(["31"])
    await admin.call("POST", "records/merged", { key: "k", payload: "typed", headers: { origin: "page" } })
    expect((await page("merged", { from: newest.to })).records).toMatchObject([
      { key: "k", headers: [{ name: "origin", value: "page" }] }
    ])
    expect(values(await page("merged", { contains: "ORIGIN: p" }))).toEqual(["typed"])
    for (const wrong of ["partition=4", "from=x", "limit=101"])
      expect((await admin.ask("GET", `records/merged?${wrong}`)).status).toBe(400)
  })

  it("pages skip and repeat nothing, in both directions, whatever the timestamps are", async () => {
    await admin.put("topics/disorder", { partitions: 3 })
    const producer = await producerAt(broker.kafkaPort)
    const timeOf = (at: number) => String(Date.now() - 50_000 + ((at * 7919) % 41) * 1000)
    const messages = numbers(200).map((value, at) => ({ value, partition: (at * at) % 3, timestamp: timeOf(at) }))
    await producer.send({ topic: "disorder", messages })
    for (const contains of ["", "7"]) {
      for (const end of ["newest", "oldest"]) {
        const seen: Array<string> = []
        for (let cursor = {}, hasMore = true; hasMore;) {
          const next = await page("disorder", { end, contains, limit: "23", ...cursor })
          seen.push(...values(next))
          cursor = end === "newest" ? { to: next.from } : { from: next.to }
          hasMore = end === "newest" ? next.hasOlder : next.hasNewer
        }
        expect(seen.sort()).toEqual(
          numbers(200)
            .filter((one) => one.includes(contains))
            .sort()
        )
      }
    }
  })

  it("a search stops at its share of the bound, and the next one goes on there", async () => {
    await admin.put("topics/long", { partitions: 50, engine: "memory" })
    const producer = await producerAt(broker.kafkaPort)
    await producer.send({ topic: "long", messages: ["needle", ...numbers(4500)].map((value) => ({ value, partition: 0 })) })
    const first = await page("long", { contains: "needle" })
    expect(first).toMatchObject({ records: [], hasOlder: true })
    expect(values(await page("long", { contains: "needle", to: first.from }))).toEqual(["needle"])
  })

  it("encodes, decodes and searches by schema", async () => {
    await admin.put("topics/typed")
    const fields = [{ name: "celsius", type: "long" }]
    await admin.call("POST", "schemas/reading/versions", {
      type: "AVRO",
      schema: JSON.stringify({ type: "record", name: "R", fields })
    })
    await admin.call("POST", "records/typed", { payload: '{"celsius":21}', subject: "reading" })
    await admin.call("POST", "records/typed", {})
    expect((await page("typed")).records).toMatchObject([{ valueBase64: null }, { decoded: { json: '{"celsius":21}' } }])
    expect((await page("typed", { contains: "celsius" })).records).toHaveLength(1)
    expect((await admin.ask("POST", "records/typed", { payload: "{}", subject: "reading" })).body.message).toContain("celsius")
    await admin.put("schema-bindings/topic/typed", { subject: "reading", onInvalid: "refuse" })
    expect((await admin.ask("POST", "records/typed", { payload: "junk" })).status).toBe(400)
  })
})

describe("a queue", () => {
  const peek = async (queue: string): Promise<ReadonlyArray<AmqpMessageView>> =>
    admin.call("GET", `amqp/queues/${queue}/messages?limit=100`)
  const bodies = async (queue: string) => (await peek(queue)).map(({ payload }) => text(payload))

  it.each(["classic", "quorum"])("of type %s is peeked at without any change", async (type) => {
    const { channel } = await amqpAt(broker.amqpPort)
    await channel.assertQueue(type, { arguments: { "x-queue-type": type, ...(type === "classic" && { "x-max-priority": 9 }) } })
    for (const body of numbers(5))
      channel.sendToQueue(type, Buffer.from(body), { persistent: true, priority: body === "3" ? 9 : 1 })
    await channel.waitForConfirms()
    const first = await channel.get(type)
    if (first !== false) channel.nack(first)
    await channel.checkQueue(type)
    const totals = async () => (await admin.call("GET", `amqp/details/queues/${type}`)).totals
    const before = await totals()
    const peeked = (await peek(type)).map(({ payload, redelivered }) => `${text(payload)} ${redelivered}`)
    expect(peeked).toEqual(["3 true", "0 false", "1 false", "2 false", "4 false"])
    expect(await totals()).toEqual(before)
    const got: Array<string> = []
    await channel.consume(type, (one) => got.push(`${one?.content} ${one?.fields.redelivered}`), {
      noAck: true,
      consumerTag: "mine"
    })
    await reaches(got, 5)
    expect(got).toEqual(peeked)
    expect(await admin.call("GET", `amqp-connections?queue=${type}`)).toMatchObject([
      { channels: [{ consumers: [{ tag: "mine" }] }] }
    ])
  })

  it("gives its dead letters back to where they died, and keeps those that cannot go", async () => {
    const { channel } = await amqpAt(broker.amqpPort)
    await channel.assertQueue("dead")
    await channel.assertExchange("work", "fanout")
    const dying = { deadLetterExchange: "", deadLetterRoutingKey: "dead" }
    const queues = { small: { ...dying, maxLength: 2 }, gone: dying, roomy: dying }
    for (const [name, options] of Object.entries(queues)) await channel.assertQueue(name, options)
    await channel.assertQueue("bystander")
    for (const name of ["roomy", "bystander"]) await channel.bindQueue(name, "work", "")
    const forged = { headers: { "x-death": [{ queue: "roomy", exchange: "", "routing-keys": ["roomy"] }] } }
    channel.sendToQueue("dead", Buffer.from("forged"), forged)
    const kill = async (queue: string, exchange: string, key: string, all: ReadonlyArray<string>) => {
      for (const body of all) {
        channel.publish(exchange, key, Buffer.from(body), { persistent: true })
        await channel.waitForConfirms()
        const message = await channel.get(queue)
        if (message !== false) channel.reject(message, false)
      }
    }
    await kill("gone", "", "gone", ["g"])
    await kill("roomy", "work", "a.b", ["r0", "r1"])
    await kill("small", "", "small", ["s0", "s1", "s2"])
    await expect.poll(() => bodies("dead")).toHaveLength(7)
    await channel.deleteQueue("gone")

    expect(await admin.call("POST", "amqp/queues/dead/send-back", {})).toEqual({
      sent: expect.arrayContaining([
        { queue: "roomy", messages: 2 },
        { queue: "small", messages: 2 }
      ]),
      kept: ["not a dead letter", "the queue gone no longer exists", "the queue small is full"].map((reason) => ({
        reason,
        messages: 1
      })),
      left: 3
    })
    expect(await Promise.all(["dead", "small", "roomy", "bystander"].map(bodies))).toEqual([
      ["forged", "g", "s2"],
      ["s0", "s1"],
      ["r0", "r1"],
      ["r0", "r1"]
    ])
    expect((await peek("roomy"))[0]).toMatchObject({ exchange: "work", routingKey: "a.b" })
  })
})

it("counts the traffic of each MQTT client, and finds subscriptions", async () => {
  const quiet = await mqttAt(broker.port, { clientId: "quiet" }, "Counted/1")
  const busy = await mqttAt(broker.port, { clientId: "busy" })
  for (const topic of ["Counted/1", "Counted/2", "Counted/3"]) await busy.send(topic, "four")
  await reaches(quiet.got, 1)
  expect((await admin.call("GET", "sessions?order=traffic")).sessions).toMatchObject([
    { clientId: "busy", traffic: { messagesIn: 3, bytesIn: 12, messagesOut: 0 } },
    { clientId: "quiet", traffic: { messagesIn: 0, messagesOut: 1, bytesOut: 4 } }
  ])
  await busy.send("Counted/2", "more")
  expect((await admin.call("GET", "sessions/busy")).rates.messagesIn).toBeGreaterThan(0)
  expect((await admin.call("GET", "subscriptions?contains=counted")).subscriptions).toMatchObject([{ clientId: "quiet" }])
})

describe("the route explorer", () => {
  const explore = (body: object): Promise<RouteTrial> => admin.call("POST", "routing/try", body)
  const receivers = ({ steps }: RouteTrial) =>
    steps
      .flatMap(({ isBlocked, kind, name, verdict }) => (verdict === "receives" && !isBlocked ? [`${kind} ${name}`] : []))
      .sort()
  const hot = '{"temp":40}'

  beforeAll(async () => {
    await admin.put("topics/plant", { mqttFilter: "plant/#", partitions: 2 })
    await admin.put("amqp/exchanges/history", { type: "x-recent-history" })
    for (const queue of ["direct", "chained", "alarms", "late"]) await admin.put(`amqp/queues/${queue}`)
    const bind = (body: object) => admin.call("POST", "amqp/bindings", body)
    await bind({ source: "amq.topic", destination: "direct", routingKey: "plant.*" })
    await bind({ source: "amq.topic", destination: "history", destinationKind: "exchange", routingKey: "plant.#" })
    await bind({ source: "history", destination: "chained" })
    await admin.put("rules/hot", {
      sql: 'SELECT payload.temp FROM "plant/#" WHERE payload.temp > 30',
      actions: [{ to: "queue", queue: "alarms" }]
    })
    await admin.call("POST", "schemas/plant/versions", { type: "JSON", schema: '{"type":"object","required":["temp"]}' })
    await admin.put("schema-bindings/filter/plant%2F%23", { subject: "plant", onInvalid: "refuse" })
    await admin.put("acl/rules/no-mallory", { effect: "deny", action: "publish", filter: "plant/#", who: { user: "mallory" } })
  })

  const ways = [
    { protocol: "mqtt", destination: "old/1" },
    { protocol: "kafka", destination: "plant", key: "plant/1" },
    { protocol: "amqp", destination: "amq.topic", key: "plant.1" },
    { protocol: "rocketmq", destination: "plant", key: "plant/1" }
  ]

  it("names the rule or the schema that stops a message, and leaves no trace", async () => {
    const traces = async () => {
      const { meters } = await admin.call("GET", "status")
      return Object.entries(meters).filter(([name]) => /authorization_denied|schema_messages|rule_(messages|outputs)/.test(name))
    }
    const before = await traces()
    expect(before.length).toBeGreaterThan(3)
    for (const way of ways) {
      const denied = await explore({ ...way, payload: hot, user: "mallory" })
      expect(denied).toMatchObject({ receivers: 0, stoppedBy: { name: "ACL rule no-mallory" } })
      expect(denied.steps).toContainEqual(expect.objectContaining({ name: "chained", isBlocked: true }))
      expect((await explore({ ...way, payload: "{}" })).stoppedBy).toMatchObject({
        name: "schema plant",
        detail: "/temp: is required"
      })
      expect((await explore({ ...way, payload: '{"temp":1}' })).steps).toContainEqual(
        expect.objectContaining({ name: "hot", verdict: "skips" })
      )
      expect((await explore(way)).steps.filter(({ verdict }) => verdict === "unknown").map(({ name }) => name)).toEqual([
        "schema plant",
        "hot"
      ])
    }
    expect(await traces()).toEqual(before)
    await admin.call("POST", "amqp/bindings", { source: "history", destination: "late" })
    expect(await admin.call("GET", "amqp/queues/late/messages")).toEqual([])
    await admin.call("DELETE", "amqp/queues/late")
  })

  it("names the ban of a user, client id or address, and records no refusal", async () => {
    const bans = [
      [{ user: "eve" }, "user", "eve"],
      [{ clientId: "probe" }, "clientId", "probe"],
      [{ address: "192.0.2.7" }, "address", "192.0.2.7"]
    ] as const
    for (const [publisher, kind, value] of bans) {
      expect((await explore({ ...ways[0], payload: hot, ...publisher })).stoppedBy).toBeNull()
      await admin.put(`bans/${kind}/${value}`, { reason: "floods" })
      for (const way of ways) {
        const trial = await explore({ ...way, payload: hot, ...publisher })
        expect(trial).toMatchObject({
          receivers: 0,
          stoppedBy: { name: `ban of ${kind} ${value}`, detail: "the client cannot connect (floods)" }
        })
        expect(trial.steps).toContainEqual(expect.objectContaining({ name: "chained", isBlocked: true }))
      }
    }
    expect(broker.output).not.toContain("refused-banned")
  })

  it("finds the receivers that real messages of each protocol reach", async () => {
    const screen = await mqttAt(broker.port, { clientId: "screen" }, "plant/+")
    const worker = await mqttAt(broker.port, { clientId: "worker" }, "$share/g/plant/#")
    await mqttAt(broker.port, { clientId: "elsewhere" }, "plant/2")
    const rocketMq = await RemotingClient.open(rocketMqPort)
    onTestFinished(() => void rocketMq.socket.destroy())
    await admin.put("topics/other.one")
    for (const [consumerGroup, topic] of Object.entries({ billing: "plant", unrelated: "other%one" }))
      expect(await rocketMq.call(15, { consumerGroup, topic, queueId: 0, commitOffset: 0 })).toMatchObject({ code: 0 })
    expect(receivers(await explore({ protocol: "rocketmq", destination: "other%one" }))).toEqual([
      "rocketmq-group unrelated",
      "topic other.one"
    ])
    const queues = ["alarms", "chained", "direct"]
    for (const way of ways) {
      expect(receivers(await explore({ ...way, payload: hot }))).toEqual([
        "client screen",
        ...queues.map((name) => `queue ${name}`),
        "rocketmq-group billing",
        "shared-subscription $share/g/plant/#",
        "topic plant"
      ])
    }
    await screen.send("old/1", hot)
    await (await producerAt(broker.kafkaPort)).send({ topic: "plant", messages: [{ key: "plant/1", value: hot }] })
    ;(await amqpAt(broker.amqpPort)).channel.publish("amq.topic", "plant.1", Buffer.from(hot))
    await rocketMq.send("plant", hot, { KEYS: "plant/1" })
    const counts = async () => [
      screen.got.length,
      worker.got.length,
      (await admin.records("plant")).length,
      ...(await Promise.all(queues.map(async (name) => (await admin.call("GET", `amqp/queues/${name}`)).ready)))
    ]
    await expect.poll(counts, { timeout: 10_000 }).toEqual([4, 4, 4, 4, 4, 4])
  })

  it("explains what goes nowhere, and stops at a loop of rules", async () => {
    const stopOf = async (body: object) => (await explore(body)).stoppedBy?.name
    expect(await stopOf({ protocol: "mqtt", destination: "a/+" })).toBe("Topic name")
    expect(await stopOf({ protocol: "kafka", destination: "nothing" })).toBe("Unknown topic")
    expect(await stopOf({ protocol: "rocketmq", destination: "a/b" })).toBe("Topic name")
    expect((await explore({ protocol: "rocketmq", destination: "nothing" })).steps).toMatchObject([
      { name: "New topic", verdict: "unknown" }
    ])
    expect((await broker.command("route", "rocketmq", "other%one")).stdout).toContain("topic other.one")
    expect(await stopOf({ protocol: "amqp", destination: "nothing" })).toBe("Unknown exchange")
    expect((await explore({ protocol: "amqp", destination: "amq.direct", key: "x" })).steps.at(-1)?.name).toBe("Unroutable")
    await admin.put("amqp/queues/full", { arguments: { "x-max-length": 0, "x-overflow": "reject-publish" } })
    expect((await explore({ protocol: "amqp", destination: "", key: "full" })).steps.at(-1)).toMatchObject({
      name: "full",
      verdict: "stops"
    })
    await admin.put("sealed/filter/vault")
    expect(await stopOf({ protocol: "mqtt", destination: "vault", payload: "plain" })).toBe("interceptor sealed")
    await admin.put("sealed/exchange/history")
    const guarded = await explore({ ...ways[0], payload: hot })
    expect([guarded.stoppedBy, ...receivers(guarded)]).toEqual([
      null,
      "queue alarms",
      "queue direct",
      "rocketmq-group billing",
      "topic plant"
    ])
    await admin.put("rules/loop", { sql: 'SELECT payload FROM "loop"', actions: [{ to: "mqtt", topic: "loop" }] })
    expect((await explore({ protocol: "mqtt", destination: "loop", payload: "{}" })).steps.at(-1)?.detail).toContain(
      "loop detected"
    )
    const { stdout } = await broker.command("route", "mqtt", "plant/1", "--user", "mallory")
    expect(stdout).toContain("Stopped by ACL rule no-mallory: user mallory may not publish to plant/1 (deny publish plant/#)")
  })
})

it("shows payloads only to those who have the right to them, whichever route is asked", async () => {
  await admin.put("tenants/other")
  for (const path of ["topics/secret", "topics/public", "topics/public?tenant=other", "amqp/queues/secret"]) await admin.put(path)
  const { client } = await mqttAt(broker.port)
  await client.publishAsync("secret", "x", { qos: 1, retain: true })
  await client.publishAsync("$delayed/1000/secret", "x", { qos: 1 })
  const [{ id }] = (await admin.call("GET", "delayed")).messages
  await admin.put("users/olga", { password: "password", role: "operator" })
  const { token } = await admin.call("POST", "sign-in", { user: "olga", password: "password" })
  const headers = { authorization: `Bearer ${token}` }
  const asked = (path: string, method = "GET") => fetch(`${broker.adminUrl}/api/v1/${path}`, { method, headers })
  const watched = async (path: string) => {
    const reader = ((await asked(`events?watch=${encodeURIComponent(`/${path}`)}`)).body as ReadableStream).getReader()
    const { value } = await reader.read()
    await reader.cancel()
    return JSON.parse(Buffer.from(value).toString().slice("data: ".length)).status
  }
  const reads = ["records/secret", "topics/secret/records", "retained/secret", `delayed/${id}`, "amqp/queues/secret/messages"]
  const statuses = (limit: number) =>
    Promise.all([
      ...[...reads, "topics/secret/export?format=jsonl"].map(async (path) => (await asked(path)).status),
      ...reads.map((path) => watched(path.includes("records") || path.includes("messages") ? `${path}?limit=${limit}` : path)),
      ...["records/secret", "amqp/queues/secret/send-back"].map(async (path) => (await asked(path, "POST")).status)
    ])
  expect(new Set(await statuses(1))).toEqual(new Set([200, 204]))
  const who = { user: "olga" }
  await admin.call("POST", "acl/rules", { effect: "deny", action: "all", filter: "secret", who })
  await admin.call("POST", "acl/rules", { effect: "deny", action: "all", filter: "#", names: "^secret$", who })
  await expect.poll(async () => new Set(await statuses(2)), { timeout: 10_000 }).toEqual(new Set([403]))
  expect([(await asked("records/public")).status, (await asked("records/public?tenant=other")).status]).toEqual([200, 403])
  const patched = async (topic: string, change: object) =>
    (await fetch(`${broker.adminUrl}/api/v1/topics/${topic}`, { method: "PATCH", headers, body: JSON.stringify(change) })).status
  const deadLetters = { method: "PUT", headers, body: JSON.stringify({ mqttFilter: "open/#" }) }
  expect((await fetch(`${broker.adminUrl}/api/v1/topics/.DLQ.billing`, deadLetters)).status).toBe(403)
  await admin.put("topics/bound", { mqttFilter: "secret" })
  expect(await patched("secret", { mqttFilter: "open/#" })).toBe(403)
  expect(await patched("bound", { mqttFilter: null })).toBe(403)
  expect(await patched("bound", { mqttFilter: "secret", retentionMs: 3_600_000 })).toBe(403)
  expect(await patched("bound", { mqttFilter: "secret", partitions: 2 })).toBe(200)
  expect(await patched("public", { mqttFilter: "open/#" })).toBe(200)
  for (const topic of ["ruled", "sent"]) await admin.put(`topics/${topic}`)
  await admin.put("rules/forwarding", { sql: 'SELECT * FROM "$topics/ruled"', actions: [] })
  await admin.put("connectors/forwarding", { type: "webhook", topic: "sent", url: broker.adminUrl, isPaused: true })
  for (const topic of ["ruled", "sent"]) expect(await patched(topic, { mqttFilter: "secret" })).toBe(403)
  expect(await patched("ruled", { mqttFilter: "open/#" })).toBe(200)
  await admin.call("DELETE", "topics/ruled")
  const bound = { method: "PUT", headers, body: JSON.stringify({ mqttFilter: "secret" }) }
  expect((await fetch(`${broker.adminUrl}/api/v1/topics/ruled`, bound)).status).toBe(403)
  expect((await fetch(`${broker.adminUrl}/api/v1/topics/rule`, bound)).status).toBe(201)
  // Another spelling of the path is looked at without a user.
  expect(await watched("RECORDS/secret")).not.toBe(200)
})
