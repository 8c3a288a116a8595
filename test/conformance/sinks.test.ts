/**
 * Runs the suite for sinks against each one that needs no other software. PostgreSQL and RabbitMQ are in test/peers.
 */
import { once } from "node:events"
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { crc32c } from "@effectmq/bytes/Crc32c"
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { framed } from "@effectmq/registry/payloads/Frame"
import { parquetReadObjects } from "hyparquet"
import { generate, parser } from "mqtt-packet"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { isFull } from "../support/Full.js"
import { adminOf, amqpAt, reaches, webhookServer } from "../support/Pipelines.js"
import { numbers, numbersIn, relayTo, type Sender, sinkSuite, startSender } from "../support/SinkSuite.js"
import { startInProcess } from "./broker.js"

let sender: Sender
let remote: Awaited<ReturnType<typeof startInProcess>>
let remoteAdmin: ReturnType<typeof adminOf>

const refusing = Interceptor.layer({
  name: "refusing",
  intercept: ({ messages }) => {
    for (const message of messages) if (message.payload?.includes("PRIVATE")) message.refuse("invalid", "PRIVATE is no note")
  }
})

beforeAll(async () => {
  const settings = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, "amqp.http.port": 0, "amqp.maxMessageBytes": 1024 }
  ;[sender, remote] = await Promise.all([startSender(), startInProcess(settings, () => undefined, refusing)])
  remoteAdmin = adminOf({ adminUrl: `http://127.0.0.1:${remote.adminPort}` })
})
afterAll(() => Promise.all([sender?.stop(), remote?.stop()]))

for (const batch of [undefined, "jsonl"]) {
  sinkSuite(batch ?? "webhook", () => sender, {
    reason: /^the server answered 422: \/\*\*\* cannot take .*PRIVATE/,
    open: async () => {
      const { host, taken } = await webhookServer(({ body, url }) =>
        body.includes("PRIVATE") ? [422, `${url} cannot take ${body}`] : 200
      )
      const relay = await relayTo(Number(host.split(":")[1]))
      const stored = async () => numbersIn(taken.flatMap(({ body }) => body.trim().split("\n")))
      return { ...relay, options: { type: "webhook", url: `http://${relay.host}/secret-path`, batch }, stored }
    }
  })
}

sinkSuite("kafka", () => sender, {
  reason: /INVALID_RECORD/,
  learnsAddress: true,
  open: async (name) => {
    await remoteAdmin.put(`topics/${name}`, { partitions: 1 })
    const relay = await relayTo(remote.kafkaPort)
    const stored = async () => numbersIn(await remoteAdmin.records(name))
    return { ...relay, options: { type: "kafka", url: `kafka://${relay.host}`, remoteTopic: name }, stored }
  }
})

sinkSuite("mqtt", () => sender, {
  reason: /PRIVATE is no note/,
  open: async (name) => {
    await remoteAdmin.put(`topics/${name}`, { partitions: 1, mqttFilter: name })
    const relay = await relayTo(remote.port)
    const stored = async () => numbersIn(await remoteAdmin.records(name))
    return { ...relay, options: { type: "mqtt", url: `mqtt://${relay.host}` }, stored }
  }
})

const drain = async (queue: string) => {
  const { channel } = await amqpAt(remote.amqpPort)
  const payloads: Array<string> = []
  for (let got = await channel.get(queue); got !== false; got = await channel.get(queue)) payloads.push(String(got.content))
  return payloads
}

sinkSuite("shovel", () => sender, {
  reason: /PRECONDITION.FAILED.*1024/,
  losesConfirms: true,
  open: async (queue) => {
    const relay = await relayTo(remote.amqpPort)
    const stored = async () => numbersIn(await drain(queue))
    return { ...relay, options: { type: "shovel", to: { url: `amqp://${relay.host}`, queue } }, stored }
  }
})

// It starts a thread, and gathers records for a second.
if (isFull) {
  sinkSuite("parquet", () => sender, {
    open: async () => {
      const parent = mkdtempSync(join(tmpdir(), "effectmq-sinks-"))
      onTestFinished(() => rmSync(parent, { recursive: true, force: true }))
      const folder = join(parent, "target")
      const stored = async () => {
        const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".parquet"))
        const files = names
          .sort()
          .map((name) => parquetReadObjects({ file: new Uint8Array(readFileSync(join(folder, name))).buffer }))
        return numbersIn((await Promise.all(files)).flat().map((row) => row["_value"]))
      }
      // A file in the place of the folder makes every write fail.
      const setReachable = (isReachable: boolean) => (isReachable ? rmSync(folder) : writeFileSync(folder, ""))
      return { options: { type: "parquet", folder, flushSeconds: 1 }, stored, setReachable }
    }
  })
}

it("a bridge ends with the last value of a topic whose earlier value was refused for now", async () => {
  const accepted: Array<string> = []
  let refusals = 2
  const server = createServer((socket) => {
    const version = { protocolVersion: 5 }
    const packets = parser(version).on("packet", (packet) => {
      if (packet.cmd === "connect") socket.write(generate({ cmd: "connack", sessionPresent: false, reasonCode: 0 }, version))
      if (packet.cmd !== "publish") return
      const isRefused = String(packet.payload) === "v1" && refusals-- > 0
      if (!isRefused) accepted.push(String(packet.payload))
      socket.write(generate({ cmd: "puback", messageId: packet.messageId ?? 0, reasonCode: isRefused ? 0x97 : 0 }, version))
    })
    socket.on("data", (bytes: Buffer) => packets.parse(bytes)).on("error", () => undefined)
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close())
  const url = `mqtt://127.0.0.1:${(server.address() as AddressInfo).port}`
  await sender.connect("stale", { type: "mqtt", url }, [{ value: "v1" }, { value: "v2" }])
  await sender.admin.countersReach("connectors/stale", { sent: 2, lag: 0 })
  expect(accepted).toEqual(["v2", "v1", "v2"])
})

it("an Elasticsearch connector uses index until the server demands create, whatever its filter_path", async () => {
  const error = {
    type: "illegal_argument_exception",
    reason: "only write ops with an op_type of create are allowed in data streams"
  }
  const { host, taken } = await webhookServer(({ body }) => [
    200,
    JSON.stringify(body.startsWith('{"index"') ? { errors: true, items: [{ index: { status: 400, error } }] } : { errors: false })
  ])
  const options = { type: "webhook", url: `http://${host}/_bulk?filter_path=errors`, batch: "elasticsearch", batchSize: 1 }
  await sender.connect("bulk", options, [{ value: "{}" }, { value: "{}" }])
  await sender.admin.countersReach("connectors/bulk", { sent: 2, deadLetters: 0 })
  expect(taken.map(({ body }) => body.split('"')[1])).toEqual(["index", "create", "create"])
  expect(taken[0].url).toContain("items.*.error")
})

it("a change that keeps a connector's secrets cannot send them to another address", async () => {
  const [{ host }, other] = [await webhookServer(), await webhookServer()]
  const change = (name: string, body: object) =>
    fetch(`http://127.0.0.1:${sender.adminPort}/api/v1/connectors/${name}`, {
      method: "PUT",
      headers: { "content-type": "application/json", prefer: "keep-secrets" },
      body: JSON.stringify(body)
    }).then(({ status }) => status)
  await sender.connect("hook", { type: "webhook", url: `http://${host}/path`, headers: { authorization: "sesame" } }, [{}])
  await sender.connect("bridge", { type: "kafka", url: `kafka://ann:sesame@${host}`, remoteTopic: "far", isPaused: true }, [{}])
  const [hook, bridge] = await Promise.all(
    ["hook", "bridge"].map(async (name) => (await sender.admin.call("GET", `connectors/${name}`)).options)
  )
  expect([
    await change("hook", { ...hook, url: `http://${other.host}` }),
    await change("bridge", { ...bridge, brokers: [other.host] }),
    await change("hook", { ...hook, timeoutSeconds: 5 }),
    await change("hook", { ...hook, url: `http://${other.host}`, headers: { authorization: "new" } })
  ]).toEqual([400, 400, 200, 200])
})

it("a timestamp-millis is text, and a number with int()", async () => {
  const { host, taken } = await webhookServer()
  const schema = JSON.stringify({ type: "long", logicalType: "timestamp-millis" })
  const { id } = await sender.admin.call("POST", "schemas/times-value/versions", { type: "AVRO", schema })
  const body = "[${schema_decode(payload)},${int(schema_decode('times-value', payload))}]"
  const send = (name: string) =>
    sender.connect(name, { type: "webhook", url: `http://${host}`, body }, [{ value: framed(id, Buffer.of(10)) }])
  await send("as-text")
  await reaches(taken, 1)
  expect(taken.map(({ body }) => body)).toEqual(['["1970-01-01T00:00:00.005Z",5]'])
})

describe("a webhook with a tombstone", () => {
  const fields = '{"id":"${key}","n":${payload.n}}'
  it.each<[string, object, string | undefined, number]>([
    ["plain", {}, "POST ", 0],
    ["fields", { body: fields }, undefined, 1],
    ["lines", { body: fields, batch: "jsonl" }, undefined, 1],
    ["payload", { body: "${payload}", batch: "jsonl" }, undefined, 1],
    ["default", { body: "m n=${coalesce(payload.n, 0)}", batch: "influxdb" }, undefined, 1],
    ["flag", { body: '{"n":${payload.n},"gone":${is_null(payload)}}', batch: "jsonl" }, 'POST {"n":null,"gone":true}\n', 0],
    ["send", { body: fields, tombstones: "send" }, 'POST {"id":"k","n":null}', 0],
    ["skip", { batch: "jsonl", tombstones: "skip" }, undefined, 0],
    ["document", { batch: "elasticsearch", documentId: '"${key}' }, 'POST {"delete":{"_id":"\\"k"}}\n', 0]
  ])("%s", async (name, options, expected, deadLetters) => {
    const { host, taken } = await webhookServer(() => [200, '{"errors":false}'])
    await sender.connect(`gone-${name}`, { type: "webhook", url: `http://${host}`, ...options }, [{ key: "k" }])
    await sender.admin.countersReach(`connectors/gone-${name}`, { received: 1, deadLetters })
    expect(taken.map(({ body, method }) => `${method} ${body}`).at(0)).toBe(expected)
  })

  it("deletes what its URL names, also if that is gone already", async () => {
    const { host, taken } = await webhookServer(({ url }) => (url === "/absent" ? 404 : 200))
    const options = { type: "webhook", url: `http://${host}/\${key}`, method: "PUT", tombstones: "delete" }
    await sender.connect("rest", options, [{ key: "a", value: "1" }, { key: "absent" }, { key: "a" }])
    await sender.admin.countersReach("connectors/rest", { sent: 3 })
    expect(taken.map(({ method, url }) => method + url)).toEqual(["PUT/a", "DELETE/a"])
  })
})

describe("a shovel", () => {
  const remoteQueue = (queue: string) => ({ url: `amqp://127.0.0.1:${remote.amqpPort}`, queue })
  const recordsOf = (...values: ReadonlyArray<unknown>) => values.map((value) => ({ value: String(value) }))

  it("lets no record pass one that a full queue has nacked, and uses none of its attempts", async () => {
    const { channel } = await amqpAt(remote.amqpPort)
    await channel.assertQueue("bytes", { arguments: { "x-max-length-bytes": 10, "x-overflow": "reject-publish" } })
    const all = ["first", "the second", "3"]
    await sender.connect("bytes", { type: "shovel", to: remoteQueue("bytes"), attemptsMax: 1 }, recordsOf(...all))
    const status = await sender.admin.status("connectors/bytes", ({ errors }) => errors[0]?.count >= 3)
    expect(status).toMatchObject({ sent: 1, deadLetters: 0, problem: expect.stringContaining("may be full") })
    const got: Array<string> = []
    await channel.consume("bytes", (message) => got.push(String(message?.content)), { noAck: true })
    await reaches(got, 3)
    expect(got).toEqual(all)
  })

  it("waits at a record that is always nacked, names the cause, and passes it once it has a limit of attempts", async () => {
    const got = await (await amqpAt(remote.amqpPort)).consume("poison")
    const options = { type: "shovel", to: remoteQueue("poison") }
    await sender.connect("poison", options, recordsOf("a", "PRIVATE", "b"))
    await sender.admin.status("connectors/poison", ({ problem, sent }) => sent === 1 && /queue is empty/.test(problem ?? ""))
    expect(sender.tallies.stalledConnectors(performance.now() + 60_000)).toMatch(/default\/poison .* may reject this message/)
    await sender.admin.put("connectors/poison", { ...options, topic: "poison", attemptsMax: 2 })
    await reaches(got, 2)
    expect(got.map(({ content }) => String(content))).toEqual(["a", "b"])
    expect(await sender.admin.records("connector.poison.dead")).toEqual(["PRIVATE"])
  })

  it("sends many records at once with a prefetch", async () => {
    await sender.connect("prefetch", { type: "shovel", to: remoteQueue("prefetch"), prefetch: 10 }, recordsOf("PRIVATE", "b"))
    await sender.admin.countersReach("connectors/prefetch", { sent: 1, lag: 2 })
  })

  it("keeps the properties of a remote message in its dead letter", async () => {
    const { channel } = await amqpAt(remote.amqpPort)
    await channel.assertQueue("lost")
    // The message names an exchange of the other broker only.
    await channel.assertExchange("theirs", "fanout")
    await channel.bindQueue("lost", "theirs", "")
    channel.publish("theirs", "", Buffer.from("x"), { messageId: "m", contentType: "a/b" })
    await channel.waitForConfirms()
    await sender.admin.put("connectors/lost", { type: "shovel", from: remoteQueue("lost"), to: {} })
    onTestFinished(() => sender.admin.call("DELETE", "connectors/lost"))
    await sender.admin.countersReach("connectors/lost", { deadLetters: 1 })
    const [{ headers }] = (await sender.admin.call("GET", "topics/connector.lost.dead/records?partition=0&from=0")).records
    expect(headers.slice(0, 2).map(({ value }: { value: string }) => value)).toEqual(["a/b", "m"])
  })

  describe("that reads a queue, and sends its dead letters again,", () => {
    const resend = (name: string, beforeOffset: number) =>
      sender.admin.ask("POST", `connector-dead-letters/${name}/resend`, { partition: 0, beforeOffset })

    it("keeps a message's exchange and routing key, also if it is rejected once more", async () => {
      const [far, near] = [await amqpAt(remote.amqpPort), await amqpAt(sender.amqpPort)]
      await far.channel.assertQueue("again")
      await far.channel.assertExchange("later", "fanout")
      await far.channel.bindQueue("again", "later", "")
      far.channel.publish("later", "a.b/c", Buffer.from("x"), { headers: { own: "1" } })
      await far.channel.waitForConfirms()
      await sender.admin.put("connectors/again", { type: "shovel", from: remoteQueue("again"), to: {} })
      onTestFinished(() => sender.admin.call("DELETE", "connectors/again"))
      await sender.admin.countersReach("connectors/again", { deadLetters: 1 })
      expect((await resend("again", 1)).body).toMatchObject({ sent: 0, rejected: 1 })
      const got = await near.consume("arrived")
      await near.channel.assertExchange("later", "direct")
      await near.channel.bindQueue("arrived", "later", "a.b/c")
      expect((await resend("again", 2)).body).toMatchObject({ sent: 1, rejected: 0 })
      await reaches(got, 1)
      expect([String(got[0].content), got[0].properties.headers]).toEqual(["x", { own: "1" }])
    })

    it("joins the parts of a large one, and fails if it has to skip one", async () => {
      const got = await (await amqpAt(sender.amqpPort)).consume("joined")
      await sender.admin.put("connectors/parts", {
        type: "shovel",
        from: { queue: "parts" },
        to: { queue: "joined" },
        deadLetterTopic: "parts-dead"
      })
      onTestFinished(() => sender.admin.call("DELETE", "connectors/parts"))
      const why = { "dead-letter-by": "connector parts", "dead-letter-source": "queue parts", "dead-letter-reason": "no" }
      const store = (payload: string, part?: string, whole = "") => {
        const ofPart = part && { "dead-letter-part": part, "dead-letter-crc32c": String(crc32c(Buffer.from(whole))) }
        return sender.admin.call("POST", "records/parts-dead", { partition: 0, payload, headers: { ...why, ...ofPart } })
      }
      await store("ab", "1/2", "abcd")
      await store("small")
      await store("cd", "2/2", "abcd")
      await store("ef", "1/2", "efgh")
      expect(await resend("parts", 4)).toMatchObject({
        status: 409,
        body: { error: "NotAllSent", sent: 2, skipped: 1, nextOffset: 4 }
      })
      await reaches(got, 2)
      expect(got.map(({ content }) => String(content))).toEqual(["abcd", "small"])
    })
  })

  it("waits while its user may not write to the queue or the exchange that it names", async () => {
    // The first user ends anonymous logins, so this test has a broker of its own.
    const { admin, amqpPort, stop } = await startSender()
    onTestFinished(stop)
    const { channel } = await amqpAt(amqpPort)
    for (const queue of ["closed", "queue", "exchange"]) {
      await channel.assertQueue(queue)
      channel.sendToQueue(queue, Buffer.from("x"))
    }
    await channel.waitForConfirms()
    await admin.put("users/sam", { password: "a long password" })
    await admin.call("POST", "acl/rules", { effect: "deny", who: { user: "sam" }, action: "publish", filter: "#" })
    for (const [name, to] of Object.entries({ queue: { queue: "closed" }, exchange: { exchange: "amq.direct" } })) {
      await admin.put(`connectors/${name}`, { type: "shovel", from: { queue: name }, to, user: "sam" })
      const status = await admin.status(`connectors/${name}`, ({ problem }) => /write access/.test(problem ?? ""))
      expect(status).toMatchObject({ deadLetters: 0, received: 0 })
    }
  })

  it("passes a message that the other broker always nacks, and makes it a dead letter", async () => {
    const { channel } = await amqpAt(sender.amqpPort)
    await channel.assertQueue("nacked")
    for (const value of ["PRIVATE", ...numbers(12).map((n) => `message ${n}`)]) channel.sendToQueue("nacked", Buffer.from(value))
    await channel.waitForConfirms()
    const to = { url: `amqp://127.0.0.1:${remote.amqpPort}`, queue: "nacked" }
    await sender.admin.put("connectors/nacked", { type: "shovel", from: { queue: "nacked" }, to, prefetch: 2 })
    await sender.admin.status("connectors/nacked", ({ deadLetters, sent }) => sent === 12 && deadLetters === 1)
    expect(await sender.admin.records("connector.nacked.dead")).toEqual(["PRIVATE"])
  })

  it.each(["topic", "queue"])("from a %s repeats nothing into a queue that is full", async (source) => {
    const [queue, all] = [`bounded-${source}`, numbers(12).map(String)]
    const { channel } = await amqpAt(remote.amqpPort)
    await channel.assertQueue(queue, { arguments: { "x-max-length": 8, "x-overflow": "reject-publish" } })
    const options = { type: "shovel", to: { url: `amqp://127.0.0.1:${remote.amqpPort}`, queue } }
    if (source === "topic")
      await sender.connect(
        queue,
        options,
        all.map((value) => ({ value }))
      )
    else {
      const { channel: near } = await amqpAt(sender.amqpPort)
      await near.assertQueue(queue)
      for (const value of all) near.sendToQueue(queue, Buffer.from(value))
      await near.waitForConfirms()
      await sender.admin.put(`connectors/${queue}`, { ...options, from: { queue } })
    }
    await sender.admin.status(`connectors/${queue}`, ({ problem, sent }) => sent === 8 && /may be full/.test(problem ?? ""))
    const got: Array<string> = []
    await channel.consume(queue, (message) => got.push(String(message?.content)), { noAck: true })
    await sender.admin.countersReach(`connectors/${queue}`, { sent: 12, received: 12 })
    await reaches(got, 12)
    expect(got).toEqual(all)
  })

  it("keeps the key and all headers of a record, or refuses the record", async () => {
    const binary = Buffer.of(0, 255)
    const headers = { binary, twice: ["a", "b"], "message-id": "m", "correlation-id": binary, "content-type": "a/b", CC: "other" }
    const got = await (await amqpAt(remote.amqpPort)).consume("whole")
    await sender.connect("whole", { type: "shovel", to: { url: `amqp://127.0.0.1:${remote.amqpPort}`, queue: "whole" } }, [
      { key: binary, value: "x", headers },
      { value: "x", headers: { long: "x".repeat(70_000) } },
      { key: "a.b/c" }
    ])
    await sender.admin.countersReach("connectors/whole", { sent: 2, deadLetters: 1 })
    await reaches(got, 2)
    expect(got[0].properties).toMatchObject({ messageId: "m", contentType: "a/b" })
    expect(got.map(({ properties }) => properties.headers)).toEqual([
      { binary, twice: ["a", "b"], "x-correlation-id": binary, "x-CC": "other", "x-record-key": binary },
      { "x-record-key": "a.b/c", "x-record-tombstone": true }
    ])
  })
})
