/**
 * What clients cannot do to rules and connectors: forge or repeat a chain, use a connector's topics, get past a dead-letter topic's rights or schema,
 * or see a secret.
 */
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { type AddressInfo, createConnection, createServer, type Socket } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { connect } from "amqplib"
import { CompressionTypes } from "kafkajs"
import { generate, parser } from "mqtt-packet"
import rhea from "rhea"
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { readExactHeaders } from "../../packages/rules/src/connectors/shovel/exactHeaders.js"
import { adminOf, amqpAt, kafkaAt, mqttAt, reaches, webhookServer } from "../support/Pipelines.js"
import { until } from "../support/Until.js"
import { startInProcess } from "./broker.js"
import { openRhea } from "./amqp10/Rhea.js"
import { clientsOf, confirmed } from "./PipelineClients.js"

let broker: Awaited<ReturnType<typeof startInProcess>>
let clients: ReturnType<typeof clientsOf>
let admin: ReturnType<typeof adminOf>
let log = ""
const folder = mkdtempSync(join(tmpdir(), "effectmq-secrets-"))

const stamping = Interceptor.layer({
  name: "stamping",
  appliesTo: ({ destination }) => destination === "stamped",
  intercept: ({ messages }) => {
    for (const message of messages) message.change({ payload: `${message.payload}.` })
  }
})

beforeAll(async () => {
  Object.assign(process.env, { HOOK_TOKEN: "SECRET of env", HOOK_OTHER: "SECRET not listed" })
  writeFileSync(join(folder, "password"), "SECRET/@of file\n")
  const settings = {
    "kafka.tcp.port": 0,
    "amqp.tcp.port": 0,
    "amqp.http.port": 0,
    "auth.allowAnonymous": true,
    "audit.enabled": true,
    "log.level": "debug",
    "connectors.secrets.folder": folder,
    "connectors.secrets.variables": "HOOK_TOKEN,HOOK_UNSET"
  }
  broker = await startInProcess(settings, (line) => (log += line), stamping)
  clients = clientsOf(broker)
  admin = adminOf({ adminUrl: `http://127.0.0.1:${broker.adminPort}` })
})
afterEach(() => clients.close())
afterAll(async () => {
  await broker?.stop()
  rmSync(folder, { recursive: true })
})

const copy = (topic: string) => [{ to: "topic", topic, payload: "${payload}" }]

describe("the header effectmq-rules", () => {
  it("does not make a rule skip a client's message, whether it is copied or made up", async () => {
    await admin.put("topics/seen", { mqttFilter: "seen/#" })
    await admin.put("rules/live", {
      sql: 'SELECT * FROM "seen/#"',
      actions: [{ to: "mqtt", topic: "live", payload: "${payload}" }]
    })
    await admin.put("rules/stored", { sql: 'SELECT * FROM "$topics/seen"', actions: copy("stored") })
    const outputs = await clients.subscribe("live")
    const [mqtt, amqp, kafka] = [await clients.mqtt({ clientId: "$rule/live" }), await clients.amqp(), await clients.producer()]
    await mqtt.publishAsync("seen/a", "first", { qos: 1 })
    await reaches(outputs, 1)
    const copied = String(outputs[0].properties?.userProperties?.["effectmq-rules"])
    for (const chain of [copied, copied.split(";")[0], "1,2,3,4,5,6,7,8", `1,2,3,4,5,6,7,${copied}`]) {
      const headers = { "effectmq-rules": chain }
      await mqtt.publishAsync("seen/a", "m", { qos: 1, properties: { userProperties: headers } })
      await confirmed(amqp, "amq.topic", "seen.a", "a", { headers, persistent: true })
      await kafka.send({ topic: "seen", messages: [{ key: "a", value: "k", headers }] })
    }
    for (const name of ["live", "stored"]) {
      expect(await admin.status(`rules/${name}`, ({ failed, sent }) => failed + sent === 13)).toMatchObject({ failed: 0 })
    }
  })

  it("does not make a rule skip a message that repeats its output exactly, whichever way it comes", async () => {
    await admin.put("topics/again", { mqttFilter: "again/#" })
    await admin.put("amqp/queues/again")
    const sources = { filter: "again/#", topic: "$topics/again", queue: "$queues/again" }
    const outputs = await clients.subscribe("repeated/#")
    for (const [name, source] of Object.entries(sources)) {
      const actions = [{ to: "mqtt", topic: `repeated/${name}`, payload: "${payload}" }]
      await admin.put(`rules/${name}`, { sql: `SELECT * FROM "${source}"`, actions })
    }
    const clientId = "$rule/filter"
    const [mqtt, amqp, kafka] = [await clients.mqtt({ clientId }), await clients.amqp(clientId), await clients.producer(clientId)]
    await mqtt.publishAsync("again/a", "same", { qos: 1 })
    await confirmed(amqp, "", "again", "same")
    await reaches(outputs, 3)
    const sender = await openRhea({ port: broker.amqpPort, username: "guest", password: "guest" })
    onTestFinished(() => sender.close())
    for (const { properties } of outputs.slice(0, 3)) {
      const chain = String(properties?.userProperties?.["effectmq-rules"])
      const headers = { "effectmq-rules": chain }
      await mqtt.publishAsync("again/a", "same", { qos: 1, properties: { userProperties: headers } })
      const will = { topic: "again/a", payload: Buffer.from("same"), qos: 1, properties: { userProperties: headers } } as const
      const dying = await clients.mqtt({ will })
      dying.stream.destroy()
      await confirmed(amqp, "amq.topic", "again.a", "same", { headers, persistent: true })
      const messages = [headers, { "user.effectmq-rules": chain }].map((headers) => ({ key: "a", value: "same", headers }))
      await kafka.send({ topic: "again", messages, compression: CompressionTypes.GZIP })
      await confirmed(amqp, "", "again", "same", { headers })
      await sender.send("/queues/again", {
        body: rhea.message.data_section(Buffer.from("same")),
        application_properties: headers
      })
      await admin.call("POST", "amqp/publish", {
        exchange: "",
        routingKey: "again",
        payload: btoa("same"),
        properties: { headers }
      })
    }
    for (const [name, count] of Object.entries({ filter: 16, topic: 16, queue: 10 })) {
      expect(await admin.status(`rules/${name}`, ({ failed, sent }) => failed + sent === count), name).toMatchObject({
        failed: 0
      })
    }
  })

  it("stops a loop through bridges to another broker, which has rules of its own", async () => {
    const other = await startInProcess({ "auth.allowAnonymous": true })
    onTestFinished(() => other.stop())
    await adminOf({ adminUrl: `http://127.0.0.1:${other.adminPort}` }).put("rules/own", {
      sql: 'SELECT * FROM "own"',
      actions: []
    })
    const url = `mqtt://127.0.0.1:${other.port}`
    await admin.put("connectors/there", { type: "mqtt", url, filter: "far" })
    await admin.put("connectors/back", { type: "mqtt", url, subscribe: ["far"], localPrefix: "back/" })
    await admin.put("rules/bridged", {
      sql: 'SELECT * FROM "back/far"',
      actions: [{ to: "mqtt", topic: "far", payload: "${payload}" }]
    })
    // Retained, since the bridge may subscribe later.
    await (await mqttAt(other.port)).client.publishAsync("far", "x", { qos: 1, retain: true })
    await admin.countersReach("connectors/back", { failed: 1, deadLetters: 1, sent: 9 })
    expect(await admin.status("rules/bridged", ({ sent }) => sent === 9)).toMatchObject({ failed: 0 })
    for (const name of ["there", "back"]) await admin.call("DELETE", `connectors/${name}`)
  })

  it.each(["from", "to"])("stops a loop that doubles through a shovel whose end `%s` leads back here", async (end) => {
    const [a, b, name] = [`${end}-a`, `${end}-b`, `self-${end}`]
    for (const queue of [a, b]) await admin.put(`amqp/queues/${queue}`)
    const action = { to: "queue", queue: b, payload: "${payload}" }
    await admin.put(`rules/${name}`, { sql: `SELECT * FROM "$queues/${a}"`, actions: [action, action] })
    const url = `amqp://127.0.0.1:${broker.amqpPort}`
    const ends = end === "from" ? { from: { url, queue: b }, to: { queue: a } } : { from: { queue: b }, to: { url, queue: a } }
    await admin.put(`connectors/${name}`, { type: "shovel", ...ends })
    await confirmed(await clients.amqp(), "", a, "x", { headers: { "effectmq-rules": "~5" } })
    await admin.countersReach(`connectors/${name}`, { failed: 16, deadLetters: 16, sent: 14 })
    expect(await admin.status(`rules/${name}`, ({ sent }) => sent === 30)).toMatchObject({ failed: 0 })
    expect(log).toContain("loop detected: the message has returned")
    await admin.call("DELETE", `connectors/${name}`)
  })

  it("stops a loop through a bridge that leads back here", async () => {
    await admin.put("connectors/self", {
      type: "mqtt",
      url: `mqtt://127.0.0.1:${broker.port}`,
      filter: "self",
      remotePrefix: "in/"
    })
    await admin.put("rules/self", {
      sql: 'SELECT * FROM "in/self"',
      actions: [{ to: "mqtt", topic: "self", payload: "${payload}" }]
    })
    await (await clients.mqtt()).publishAsync("in/self", "x", { qos: 1 })
    await admin.countersReach("connectors/self", { failed: 1, deadLetters: 1, sent: 8 })
    await admin.call("DELETE", "connectors/self")
  })

  it("stops a loop through a shovel between local queues in its first round", async () => {
    for (const queue of ["near-a", "near-b"]) await admin.put(`amqp/queues/${queue}`)
    await admin.put("rules/near", { sql: 'SELECT * FROM "$queues/near-a"', actions: [{ to: "queue", queue: "near-b" }] })
    await admin.put("connectors/near", { type: "shovel", from: { queue: "near-b" }, to: { queue: "near-a" } })
    await confirmed(await clients.amqp(), "", "near-a", "x")
    await admin.countersReach("rules/near", { failed: 1, sent: 1 })
    await admin.call("DELETE", "connectors/near")
  })

  it("gives a message with a forged count of returns to the rule", async () => {
    await admin.put("amqp/queues/forged")
    await admin.put("rules/forged", { sql: 'SELECT * FROM "$queues/forged"', actions: [{ to: "mqtt", topic: "forged" }] })
    const amqp = await clients.amqp()
    const accepted = []
    for (const count of ["~8", "~999,a;b", "~7", "~-1", "~1e9", "~"]) {
      accepted.push(await confirmed(amqp, "", "forged", "x", { headers: { "effectmq-rules": count } }))
    }
    expect(accepted).toEqual([true, true, true, true, true, true])
    expect(await admin.status("rules/forged", ({ failed, sent }) => failed + sent === 6)).toMatchObject({ failed: 0 })
  })

  it("stops a loop through a queue's dead-letter exchange", async () => {
    const amqp = await clients.amqp()
    await amqp.assertQueue("expired")
    await amqp.assertQueue("expiring", { messageTtl: 0, deadLetterExchange: "", deadLetterRoutingKey: "expired" })
    await admin.put("rules/expired", { sql: 'SELECT * FROM "$queues/expired"', actions: [{ to: "queue", queue: "expiring" }] })
    await confirmed(amqp, "", "expired", "x")
    await admin.countersReach("rules/expired", { failed: 1, sent: 1 })
  })

  it("still stops a loop in which an interceptor changes the payload", async () => {
    await admin.put("topics/stamped")
    await admin.put("rules/stamped", { sql: 'SELECT * FROM "$topics/stamped"', actions: copy("stamped") })
    await (await clients.producer()).send({ topic: "stamped", messages: [{ value: "x" }] })
    await admin.status("rules/stamped", ({ failed }) => failed === 1)
    expect(await admin.records("stamped")).toEqual(["x.", "x.."])
  })

  it("keeps a rule's own dead letter from going round, but not a message that only claims to be one", async () => {
    await admin.put("topics/round")
    await admin.put("rules/round", { sql: 'SELECT payload.n FROM "$topics/round"', actions: [], deadLetterTopic: "round" })
    const messages = [{ value: "no JSON", headers: { "dead-letter-by": "rule round" } }]
    await (await clients.producer()).send({ topic: "round", messages })
    await admin.countersReach("rules/round", { failed: 2, deadLetters: 1 })
  })
})

it("a shovel keeps every header of a message from another broker", async () => {
  const { channel } = await amqpAt(broker.amqpPort)
  const headers = {
    id: { "!": "long", value: "1795292668348461057" },
    nested: [{ at: { "!": "timestamp", value: "1700000000123456789" }, whole: { "!": "double", value: 2 } }],
    negative: { "!": "decimal", value: { places: 2, digits: 2 ** 32 - 5 } },
    marked: { "!": "object", value: { "!": "long", value: "7" } },
    text: "\u00e9"
  }
  await channel.assertQueue("exact.from")
  await channel.assertQueue("exact.seen")
  channel.sendToQueue("exact.from", Buffer.from("m"), { headers })
  await channel.waitForConfirms()
  const url = `amqp://127.0.0.1:${broker.amqpPort}`
  await admin.put("connectors/exact1", { type: "shovel", from: { url, queue: "exact.from" }, to: { queue: "exact.here" } })
  await admin.put("connectors/exact2", { type: "shovel", from: { queue: "exact.here" }, to: { url, queue: "exact.seen" } })
  await admin.status("connectors/exact2", ({ sent }) => sent === 1)
  const reader = await connect(url)
  onTestFinished(() => reader.close())
  readExactHeaders(reader)
  const message = await (await reader.createChannel()).get("exact.seen")
  expect(message === false ? undefined : message.properties.headers).toEqual(headers)
})

it("a Kafka copy gets the layout of its source, outlives its remote offsets, and notices a new remote topic", async () => {
  const [kafka, groups] = [await clients.producer(), kafkaAt(broker.kafkaPort).admin()]
  onTestFinished(() => groups.disconnect())
  const send = (...values: Array<string>) =>
    kafka.send({ topic: "original", messages: values.map((value) => ({ key: value, value, partition: 2 })) })
  const whilePaused = async (change: () => Promise<unknown>, offset: string) => {
    await admin.call("POST", "connectors/copy/pause")
    await change()
    await admin.call("POST", "connectors/copy/resume")
    await hasCommitted(offset)
  }
  const hasCommitted = (offset: string) =>
    expect
      .poll(async () => (await groups.fetchOffsets({ groupId: "copy", topics: ["original"] }))[0].partitions)
      .toContainEqual(expect.objectContaining({ partition: 2, offset }))
  await admin.put("topics/original", { partitions: 3, cleanup: "compact" })
  await send("a", "b")
  const url = `kafka://127.0.0.1:${broker.kafkaPort}`
  await admin.put("connectors/copy", { type: "kafka", url, remoteTopic: "original", intoTopic: "copied", group: "copy" })
  await hasCommitted("2")
  expect(await admin.call("GET", "topics/copied")).toMatchObject({ partitions: 3, cleanup: "compact" })
  expect((await admin.call("GET", "topics/copied/partitions"))[2].endOffset).toBe(2)

  await whilePaused(() => groups.deleteGroups(["copy"]).then(() => send("c")), "3")
  await whilePaused(async () => {
    await admin.call("DELETE", "topics/original")
    await admin.put("topics/original", { partitions: 3 })
    await send(..."wxyz")
  }, "4")
  expect(await admin.records("copied")).toEqual([..."abcwxyz"])
  await admin.call("DELETE", "connectors/copy")
})

it("a bridge and a shovel end a connection on which too large a message is announced", async () => {
  const sockets: Array<Socket> = []
  const mqtt = createServer(
    (socket) => sockets.push(socket.on("error", () => {}).resume()) && socket.write(Buffer.of(0x30, 0xff, 0xff, 0xff, 0x7f))
  )
  // A relay to this broker, which adds the content header of a message of 1 GiB once the shovel has opened a channel.
  const header = Buffer.from("0200010000000e003c000000000000400000000000ce", "hex")
  const amqp = createServer((near) => {
    const far = createConnection(broker.amqpPort, "127.0.0.1")
    sockets.push(near, far)
    near.on("error", () => {}).pipe(far)
    far.on("error", () => {}).on("data", (chunk) => near.write(chunk[2] === 1 ? header : chunk))
  })
  const [mqttPort, amqpPort] = await Promise.all(
    [mqtt, amqp].map((server) =>
      once(server.listen(0, "127.0.0.1"), "listening").then(() => (server.address() as AddressInfo).port)
    )
  )
  onTestFinished(async () => {
    for (const name of ["large1", "large2"]) await admin.call("DELETE", `connectors/${name}`)
    for (const socket of sockets) socket.destroy()
    for (const server of [mqtt, amqp]) server.close()
  })
  await admin.put("connectors/large1", { type: "mqtt", url: `mqtt://127.0.0.1:${mqttPort}`, subscribe: ["#"] })
  await admin.put("connectors/large2", {
    type: "shovel",
    from: { url: `amqp://127.0.0.1:${amqpPort}`, queue: "q" },
    to: { queue: "large" }
  })
  for (const [name, bytes] of [
    ["large1", 2 ** 28 - 1],
    ["large2", 2 ** 30]
  ]) {
    const { problem } = await admin.status(`connectors/${name}`, ({ problem }) => problem !== undefined)
    expect(problem).toContain(`of ${bytes} bytes, and the limit is`)
  }
})

it("a bridge refuses a record that is too large only once it is encoded, and goes on", async () => {
  const [sockets, received] = [[] as Array<Socket>, [] as Array<string>]
  const version = { protocolVersion: 5 }
  const server = createServer((socket) => {
    const packets = parser(version).on("packet", (packet) => {
      if (packet.cmd === "connect") {
        socket.write(
          generate({ cmd: "connack", sessionPresent: false, reasonCode: 0, properties: { maximumPacketSize: 1000 } }, version)
        )
      } else if (packet.cmd === "publish") {
        received.push(String(packet.payload))
        socket.write(generate({ cmd: "puback", messageId: packet.messageId ?? 0, reasonCode: 0 }, version))
      }
    })
    sockets.push(socket.on("error", () => {}).on("data", (chunk: Buffer) => packets.parse(chunk)))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(async () => {
    await admin.call("DELETE", "connectors/narrow")
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  const url = `mqtt://127.0.0.1:${(server.address() as AddressInfo).port}`
  await admin.put("connectors/narrow", { type: "mqtt", url, filter: "narrow" })
  const publisher = await clients.mqtt()
  await publisher.publishAsync("narrow", "large", { qos: 1, properties: { userProperties: { ["€".repeat(400)]: "v" } } })
  await publisher.publishAsync("narrow", "small", { qos: 1 })
  await admin.status("connectors/narrow", ({ sent }) => sent === 1)
  expect([received, sockets.length]).toEqual([["small"], 1])
})

it("a connector's secrets come from allowed files and variables, and no route, audit entry or log line shows one", async () => {
  let answer = 500
  const { host, taken } = await webhookServer(() => answer)
  const hook = { type: "webhook", url: `http://u:\${file:password}@${host}/a`, filter: "secret/#" }
  await admin.put("connectors/referring", { ...hook, headers: { "x-token": "${env:HOOK_TOKEN}", "x-plain": "SECRET inline" } })
  await (await clients.mqtt()).publishAsync("secret/1", "x", { qos: 1 })
  await admin.status("connectors/referring", ({ problem }) => problem !== undefined)
  answer = 200
  await reaches(taken, 1)
  expect(taken[0].headers).toMatchObject({ authorization: `Basic ${btoa("u:SECRET/@of file")}`, "x-token": "SECRET of env" })
  expect((await admin.call("GET", "connectors/referring")).options.headers).toEqual({
    "x-token": "${env:HOOK_TOKEN}",
    "x-plain": "***"
  })

  const shown: Array<string> = []
  for (const [url, reason] of [
    ["${env:HOOK_OTHER}", "not listed in connectors.secrets.variables"],
    ["${env:HOOK_UNSET}", "not set on this node"],
    ["${file:../password}", "directly in connectors.secrets.folder"],
    ["${file:none}", "ENOENT"],
    ["${env:HOOK_TOKEN}", "must name a host"]
  ]) {
    const { status, text } = await admin.ask("PUT", "connectors/refused", { ...hook, url })
    expect([status, text]).toEqual([400, expect.stringContaining(reason)])
    shown.push(text)
  }
  await admin.put("connectors/shovel", {
    type: "shovel",
    from: { url: `amqp://u:SECRET@${host}`, queue: "a" },
    to: { queue: "b" }
  })
  await admin.status("connectors/shovel", ({ problem }) => problem !== undefined)

  const isAudited = async () => (await admin.ask("GET", "audit/changes?limit=1000")).text.includes("connector/shovel")
  await until(isAudited, "the connector is in the audit topic")
  const { paths } = await admin.call("GET", "openapi.json")
  const plain = Object.keys(paths).filter((path) => paths[path].get !== undefined && !/\{|backup|export|events|trace/.test(path))
  expect(plain).toEqual(expect.arrayContaining(["/connectors", "/changes", "/config"]))
  for (const path of [...plain, "/audit/changes?limit=1000", "/connectors/referring", "/connectors/shovel"]) {
    shown.push(await (await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1${path}`)).text())
  }
  expect(shown.join()).toContain("connector/referring")
  expect([...shown, log].filter((text) => text.includes("SECRET"))).toEqual([])
  // This is the backup of the metadata.
  const stored = await (await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/cluster/export`)).text()
  expect(["${file:password}", "SECRET/@of", "SECRET of env"].map((text) => stored.includes(text))).toEqual([true, false, false])
  for (const name of ["referring", "shovel"]) await admin.call("DELETE", `connectors/${name}`)
})

// Last: from here on the broker has a user.
describe("rights", () => {
  beforeAll(() => admin.put("users/eve", { password: "a long password" }))

  it("to a connector's topics come only from a rule, and the connector and its rules need none", async () => {
    const { host, taken } = await webhookServer(({ body }) => (body === "poison" ? 422 : 200))
    await admin.put("connectors/fed", { type: "webhook", url: `http://${host}`, user: "eve" })
    const actions = [{ to: "connector", connector: "fed", payload: "${payload}" }]
    await admin.put("rules/feeds", { sql: 'SELECT * FROM "fed"', actions, user: "eve" })
    const [mqtt, kafka] = [await clients.mqtt(), await clients.producer()]
    for (const text of ["poison", "by the rule"]) await mqtt.publishAsync("fed", text, { qos: 1 })
    await reaches(taken, 1)
    const { steps } = await admin.call("POST", "routing/try", { protocol: "mqtt", destination: "fed", payload: "x" })
    expect(steps).toContainEqual(expect.objectContaining({ kind: "connector", name: "fed", verdict: "receives" }))
    expect(steps).not.toContainEqual(expect.objectContaining({ verdict: "stops" }))

    const produce = (topic: string) => kafka.send({ topic, messages: [{ value: "by a client" }] })
    const refused = /Topic authorization failed/
    await admin.put("topics/.DLQ.readers")
    for (const topic of ["connector.fed", "connector.fed.dead", ".DLQ.readers"]) {
      await expect(produce(topic)).rejects.toThrow(refused)
      const asStream = (await amqpAt(broker.amqpPort, "eve:a%20long%20password@")).channel
        .on("error", () => undefined)
        .assertQueue(topic, { arguments: { "x-queue-type": "stream" } })
      await expect(asStream).rejects.toMatchObject({ code: 403 })
    }
    await admin.put("rules/spy", {
      sql: 'SELECT * FROM "$topics/connector.fed.dead"',
      actions: [],
      user: "eve",
      start: "earliest"
    })
    await admin.status("rules/spy", ({ problem }) => problem === "user eve may not read the topic connector.fed.dead")
    await admin.put("topics/connector.mine")
    await produce("connector.mine")

    await admin.call("POST", "acl/rules", { effect: "allow", action: "publish", filter: "connector.fed" })
    await (await clients.producer()).send({ topic: "connector.fed", messages: [{ value: "allowed" }] })
    await reaches(taken, 2)
    expect(taken.map(({ body }) => body)).toEqual(["by the rule", "allowed"])
    for (const path of ["rules/spy", "rules/feeds", "connectors/fed"]) await admin.call("DELETE", path)
    for (const topic of ["connector.fed.dead", ".DLQ.readers"]) await expect(produce(topic)).rejects.toThrow(refused)
  })

  it("and schemas hold for dead letters, and a message waits while its dead letter is refused", async () => {
    for (const topic of ["source", "dead"]) await admin.put(`topics/${topic}`)
    await admin.call("POST", "schemas/object/versions", { type: "JSON", schema: '{"type":"object"}' })
    await admin.put("schema-bindings/topic/dead", { subject: "object", onInvalid: "refuse" })
    const denial = await admin.call("POST", "acl/rules", {
      effect: "deny",
      who: { user: "eve" },
      action: "publish",
      filter: "dead"
    })
    const { host } = await webhookServer(() => 422)
    await admin.put("connectors/dying", {
      type: "webhook",
      url: `http://${host}`,
      topic: "source",
      user: "eve",
      deadLetterTopic: "dead"
    })
    await (await clients.producer()).send({ topic: "source", messages: [{ value: "text" }] })
    const waits = (reason: string) =>
      admin.status("connectors/dying", ({ lag, problem }) => lag === 1 && !!problem?.includes(reason))
    await waits("no right to write the topic dead")
    await admin.call("DELETE", `acl/rules/${denial.id}`)
    await waits("schema object")
    await admin.put("sealed/topic/dead")
    await admin.call("DELETE", "schema-bindings/topic/dead")
    await waits("only sealed payloads")
    await admin.call("DELETE", "sealed/topic/dead")
    await admin.status("connectors/dying", ({ deadLetters }) => deadLetters === 1)
    expect(await admin.records("dead")).toEqual(["text"])
  })
})
