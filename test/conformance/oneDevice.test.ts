/**
 * What support can do for one device, through each of three nodes, and what of it survives the crash of a node.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { connect } from "amqplib"
import { connectAsync, type IClientOptions, type IPublishPacket } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"
import { startInProcess } from "./broker.js"
import type { Fields } from "./RawKafkaClient.js"

const ask = async ({ adminPort }: { readonly adminPort: number }, method: string, path: string, body?: object) => {
  const answer = await fetch(`http://127.0.0.1:${adminPort}/api/v1${path}`, {
    method,
    ...(body && { body: JSON.stringify(body) })
  })
  const text = await answer.text()
  return { status: answer.status, text, body: (text === "" ? {} : JSON.parse(text)) as Fields }
}

const mqttAt = async ({ port }: { readonly port: number }, options: IClientOptions) => {
  const packets: Array<IPublishPacket> = []
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0, ...options })
  onTestFinished(() => void client.end(true))
  client.on("error", () => undefined).on("message", (_topic, _payload, packet) => packets.push(packet))
  return { client, packets }
}

const persistent = { clean: false, properties: { sessionExpiryInterval: 600 } }

describe("in a cluster", { timeout: 120_000 }, () => {
  let nodes: Array<Awaited<ReturnType<typeof startInProcess>>> = []
  beforeAll(async () => {
    const ports = [await freePort(), await freePort(), await freePort()]
    const shared = {
      "cluster.nodes": ports.map((port, at) => `${at + 1}@127.0.0.1:${port}`).join(),
      "cluster.groupsPerNode": 1,
      "cluster.nodeTimeoutSeconds": 20,
      "auth.allowAnonymous": true,
      "node.warmUp": false,
      "kafka.tcp.port": 0,
      "amqp.tcp.port": 0
    }
    nodes = await Promise.all(ports.map((port, at) => startInProcess({ ...shared, "node.id": at + 1, "cluster.rpc.port": port })))
    const isServing = async () => (await ask(nodes[0], "GET", "/cluster/groups")).body.length === 3
    await until(isServing, "each node has a shard group", 90_000)
  }, 120_000)
  afterAll(() => Promise.all(nodes.map(({ stop }) => stop())))

  it("every node publishes, lists, shows and cancels for an offline client, and says why it left", async () => {
    const { client } = await mqttAt(nodes[0], { clientId: "a/b", ...persistent })
    await client.subscribeAsync("commands/#", { qos: 2 })
    await client.endAsync()
    for (const [at, node] of nodes.entries()) {
      const message = { topic: `commands/${at}`, payload: `run ${at}`, qos: 2, expirySeconds: 600 }
      expect((await ask(node, "POST", "/publish", message)).status).toBe(204)
    }
    const path = "/sessions/a%2Fb/messages"
    await until(async () => (await ask(nodes[1], "GET", path)).body.messages.length === 3, "three messages wait")
    for (const [at, node] of nodes.entries()) {
      const { messages } = (await ask(node, "GET", path)).body
      expect(messages).toHaveLength(3 - at)
      const { id } = messages.find(({ topic }: Fields) => topic === `commands/${at}`)
      const shown = { qos: 2, payloadBase64: btoa(`run ${at}`), expiresAtMs: expect.any(Number) }
      expect((await ask(node, "GET", `${path}/${id}`)).body).toMatchObject(shown)
      expect((await ask(node, "DELETE", `${path}/${id}`)).status).toBe(204)
      expect((await ask(node, "DELETE", `${path}/${id}`)).body.message).toBe(`no message ${id} waits for a/b`)
      expect((await ask(node, "GET", "/sessions/a%2Fb")).body).toMatchObject({
        queued: 2 - at,
        lastDisconnect: { reason: "normal" }
      })
    }
    const { text } = await ask(nodes[2], "GET", "/changes")
    expect(text.match(/session-message-cancel/g)).toHaveLength(3)
    expect(text).not.toContain("publish")
  })

  it("every node knows how a client without a session last left", async () => {
    await (await mqttAt(nodes[0], { clientId: "clean" })).client.endAsync()
    await mqttAt(nodes[1], { clientId: "clean" })
    await ask(nodes[2], "PUT", "/bans/pattern/cle*", { untilMs: Date.now() + 60_000 })
    for (const node of nodes) {
      await expect
        .poll(async () => (await ask(node, "GET", "/disconnects?clientId=clean")).body.disconnects)
        .toMatchObject([{ address: "127.0.0.1", detail: expect.stringContaining("banned") }])
      expect((await ask(node, "GET", "/bans/match?clientId=clean")).body).toMatchObject({ ban: { kind: "pattern" } })
    }
  })

  it("a publish over HTTP keeps its QoS and its retain flag, and bad ones are refused", async () => {
    await ask(nodes[0], "POST", "/publish", {
      topic: "state/1",
      payloadBase64: "AP8=",
      qos: 1,
      retain: true,
      headers: { a: "b" }
    })
    const { client, packets } = await mqttAt(nodes[2], {})
    await client.subscribeAsync("state/#", { qos: 2 })
    await ask(nodes[1], "POST", "/publish", { topic: "state/2", payload: "live" })
    await until(() => packets.length === 2, "both messages")
    expect(packets.toSorted((left, right) => left.topic.localeCompare(right.topic))).toMatchObject([
      { qos: 1, retain: true, payload: Buffer.from([0, 255]), properties: { userProperties: { a: "b" } } },
      { qos: 0, retain: false }
    ])
    const bad = [{ topic: "a/#" }, { topic: "" }, { topic: "a\u0000" }, { topic: "a", qos: 3 }, { topic: "$SYS/a" }]
    const answers = await Promise.all(bad.map((body) => ask(nodes[0], "POST", "/publish", body)))
    expect(answers.map(({ status }) => status)).toEqual([400, 400, 400, 400, 403])
  })

  it("AMQP consumers learn the MQTT publisher and the arrival time, which no client can forge", async () => {
    const connection = await connect(`amqp://127.0.0.1:${nodes[1].amqpPort}`)
    onTestFinished(() => connection.close())
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("readings")
    await channel.bindQueue("readings", "amq.topic", "readings")
    const headers: Array<unknown> = []
    await channel.consume("readings", (message) => headers.push(message?.properties.headers), { noAck: true })
    const forged = { "x-opt-mqtt-client-id": "another", "x-opt-mqtt-received-ms": "1", kept: "yes" }
    const beforeMs = Date.now()
    for (const [at, node] of nodes.entries()) {
      const { client } = await mqttAt(node, { clientId: `sensor-${at}` })
      await client.publishAsync("readings", "", { qos: 1, properties: { userProperties: forged } })
      await until(() => headers.length > at, "the message")
      const receivedMs = expect.toSatisfy((ms: number) => ms >= beforeMs - 1000 && ms <= Date.now() + 1000)
      expect(headers[at]).toEqual({ "x-opt-mqtt-client-id": `sensor-${at}`, "x-opt-mqtt-received-ms": receivedMs, kept: "yes" })
    }
    channel.publish("amq.topic", "readings", Buffer.alloc(0), { headers: forged })
    await ask(nodes[0], "POST", "/amqp/publish", {
      exchange: "",
      routingKey: "readings",
      properties: { headers: forged },
      payload: ""
    })
    await until(() => headers.length === 5, "the forged messages")
    expect(headers.slice(3)).toEqual([{ kept: "yes" }, { kept: "yes" }])
  })

  it("a device's previous secret works until the overlap ends or is revoked", async () => {
    const secretOf = async (body: object): Promise<string> =>
      (await ask(nodes[0], "POST", "/devices", { names: ["meter"], ...body })).body.devices[0].secret
    const logIn = async (password: string) => {
      // The answer waits until this node has the change.
      await ask(nodes[1], "GET", "/users/meter")
      return (await mqttAt(nodes[1], { username: "meter", password })).client
    }
    const first = await secretOf({})
    const oldest = await logIn(first)
    const second = await secretOf({ rotate: true, overlapSeconds: 3600 })
    const [, current] = [await logIn(first), await logIn(second)]
    await oldest.publishAsync("still/here", "", { qos: 1 })
    expect((await ask(nodes[2], "GET", "/users/meter")).body.previousSecretUntilMs).toBeGreaterThan(Date.now())
    await Promise.all([once(oldest.stream, "close"), ask(nodes[2], "DELETE", "/devices/meter/previous-secret")])
    await expect(logIn(first)).rejects.toThrow(/password/i)
    await current.publishAsync("still/here", "", { qos: 1 })

    const ended = once(current.stream, "close")
    const third = await secretOf({ rotate: true, overlapSeconds: 1 })
    const newest = await logIn(third)
    await ended
    await expect(logIn(second)).rejects.toThrow(/password/i)
    await newest.publishAsync("still/here", "", { qos: 1 })
  })
})

it("changes keep their old and new values over a crash, and no secret", { timeout: 120_000 }, async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "node.warmUp": false } })
  onTestFinished(() => broker.remove())
  const webhook = (secret: string) => ({ type: "webhook", filter: "a", url: `https://example.invalid/${secret}`, isPaused: true })
  const requests: ReadonlyArray<readonly [string, string, object?]> = [
    ["PUT", "/topics/orders", { retentionMs: 60_000 }],
    ["PATCH", "/topics/orders", { retentionMs: 120_000 }],
    ["PUT", "/amqp/policies/short", { pattern: "^a", definition: { "max-length": 1 } }],
    ["PUT", "/amqp/policies/short", { pattern: "^a", definition: { "max-length": 2 } }],
    ["PUT", "/connectors/hook", webhook("SECRET-1")],
    ["PUT", "/connectors/hook", webhook("SECRET-2")],
    ["PUT", "/config/mqtt.maximumQos", { value: 1 }],
    ["POST", "/records/orders", { payload: "data" }],
    ["PUT", "/users/alice", { password: "SECRET-3", role: "viewer" }],
    ["PUT", "/users/alice", { password: "SECRET-4", role: "operator" }]
  ]
  for (const request of requests) expect((await ask(broker, ...request)).status, request[1]).toBeLessThan(300)
  await broker.kill9()
  await broker.start()
  const { body, text } = await ask(broker, "GET", "/changes")
  expect(body).toHaveLength(requests.length - 1)
  const masked = { before: "***", after: "*** (new)" }
  expect([0, 2, 3, 5, 7].map((at) => body[at].values)).toEqual([
    [
      { field: "role", before: '"viewer"', after: '"operator"' },
      { field: "password", ...masked }
    ],
    [{ field: "value", before: "2", after: "1" }],
    [{ field: "secrets", ...masked }],
    [{ field: "definition.max-length", before: "1", after: "2" }],
    [{ field: "retentionMs", before: "60000", after: "120000" }]
  ])
  expect(text + readFileSync(join(broker.dataDir, "changes"))).not.toMatch(/SECRET|argon/)
})

it("publishes over HTTP are in the audit log, and not among the recent changes", async () => {
  const broker = await startInProcess({ "audit.enabled": true, "amqp.tcp.port": 0, "amqp.http.port": 0 })
  onTestFinished(broker.stop)
  await ask(broker, "PUT", "/topics/orders", {})
  await ask(broker, "POST", "/publish", { topic: "doors/7", payload: "PRIVATE" })
  await ask(broker, "POST", "/records/orders", { payload: "PRIVATE" })
  await ask(broker, "POST", "/amqp/publish", { exchange: "amq.direct", routingKey: "k", payload: "PRIVATE", isText: true })
  const { text } = await ask(broker, "GET", "/audit/changes")
  expect(text).toMatch(/mqtt-publish.*doors\/7.*topic-produce.*amqp-publish/s)
  expect(text).not.toContain("PRIVATE")
  expect((await ask(broker, "GET", "/changes")).text).not.toMatch(/publish|produce/)
})
