/**
 * Real clients of AMQP 1.0 against a broker process: transports, the other protocols, what an operator sees, and a crash.
 */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import rhea from "rhea"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { WebSocket } from "ws"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { Tool } from "../../support/Tool.js"
import { until } from "../../support/Until.js"
import { clientsOf } from "../PipelineClients.js"
import { openRhea, type RheaClient } from "./Rhea.js"
import { obey } from "./Rules.js"
import { coordinator } from "./TransactionRules.js"
import { inTransaction, outcomes, Wire } from "./Wire.js"

const python = "/usr/bin/python3"
const hasProton = spawnSync(python, ["-c", "import proton"]).status === 0
if (!hasProton) console.warn("did not run: AMQP 1.0 with Qpid Proton, which is not installed")

describe("AMQP 1.0", () => {
  const files = makeCertificates()
  const opened: Array<RheaClient> = []
  let broker: BrokerProcess
  let others: ReturnType<typeof clientsOf>
  let listeners: ReadonlyArray<{ name: string; port: number }>
  const portOf = (listener: string) => listeners.find(({ name }) => name === listener)?.port
  const open = async (options: object = {}) => {
    const client = await openRhea({ port: broker.amqpPort, ...options })
    opened.push(client)
    return client
  }

  beforeAll(async () => {
    const tls = { "amqp.tls.port": 0, "amqp.tls.certFile": files.certFile, "amqp.tls.keyFile": files.keyFile }
    const webSocket = { "amqp.ws.enabled": true, "amqp.ws.port": 0, "amqp.wss.enabled": true, "amqp.wss.port": 0 }
    broker = await BrokerProcess.start({
      hasAllProtocols: true,
      settings: { ...tls, ...webSocket, "kafka.groups.initialDelayMs": 0 }
    })
    others = clientsOf(broker)
    listeners = (await others.api("GET", "status")).listeners
  })
  afterEach(() => Promise.all([others.close(), ...opened.splice(0).map((client) => client.close())]))
  afterAll(async () => {
    await broker?.remove()
    files.remove()
  })

  const ca = readFileSync(files.caFile)
  const overWebSocket = (scheme: string) => ({
    connection_details: rhea.websocket_connect(WebSocket)(`${scheme}://localhost:${portOf(`amqp.${scheme}`)}/ws`, ["amqp"], {
      ca
    })
  })

  it.each<[string, () => object]>([
    ["without SASL", () => ({})],
    ["with ANONYMOUS", () => ({ username: "anonymous" })],
    [
      "with PLAIN over TLS",
      () => ({ username: "guest", password: "guest", transport: "tls", ca, host: "localhost", port: portOf("amqp.tls") })
    ],
    ["over WebSocket", () => overWebSocket("ws")],
    ["over secure WebSocket", () => overWebSocket("wss")]
  ])("rhea sends and receives %s", async (name, options) => {
    const client = await open(options())
    const messages = await client.receive(name)
    const bodies = ["small", "x".repeat(300_000), { a: [1] }]
    for (const body of bodies) expect(await client.send(name, { body, durable: true })).toBe("accepted")
    await until(() => messages.length === 3, "three messages")
    expect(messages.map(({ body }) => body)).toEqual(bodies)
  })

  it.runIf(hasProton)("Qpid Proton: types, outcomes, replies, transactions", async () => {
    const said = await Tool.run(python, [
      fileURLToPath(new URL("proton_client.py", import.meta.url)),
      `127.0.0.1:${broker.amqpPort}`
    ])
    expect(said.match(/^ok /gm)?.length, said).toBe(5)
  })

  it("messages cross to MQTT and back, with their replies", async () => {
    const [client, packets] = [await open(), await others.subscribe("to/#")]
    const request = { body: "héllo", durable: true, content_type: "text/plain", application_properties: { n: 1 } }
    expect(await client.send("/exchanges/amq.topic/to.mqtt", { ...request, reply_to: "/exchanges/amq.topic/back.a" })).toBe(
      "accepted"
    )
    await until(() => packets.length === 1, "the message")
    const properties = { contentType: "text/plain", responseTopic: "back/a", userProperties: { n: "1" } }
    expect(packets[0]).toMatchObject({ topic: "to/mqtt", qos: 1, payload: Buffer.from("héllo"), properties })
    const messages = await client.receive("/topic/back.*")
    const correlationData = Buffer.from([0xff, 0])
    const reply = { responseTopic: "to/next", correlationData, userProperties: { colour: "red" } }
    await (await others.mqtt()).publishAsync("back/a", "reply", { qos: 1, properties: reply })
    await until(() => messages.length === 1, "the reply")
    expect(messages[0]).toMatchObject({ body: { content: Buffer.from("reply") }, durable: true, correlation_id: correlationData })
    expect(messages[0]).toMatchObject({ reply_to: "/exchanges/amq.topic/to.next", application_properties: { colour: "red" } })
  })

  it("messages cross to Kafka and back through a stream", () =>
    obey(broker.amqpPort, async ({ wire }) => {
      const address = await wire.queue("events", { "x-queue-type": "stream" })
      const handle = await wire.receiver(address)
      await wire.publish(await wire.sender(address), { body: "by 1.0", message_id: "m", application_properties: { n: 1 } })
      await (await others.producer()).send({ topic: "events", messages: [{ key: "k", value: "by Kafka", headers: { h: "v" } }] })
      const records = await others.consume("events")
      await until(() => records.length === 2, "both records")
      expect(records[0]).toMatchObject({ value: "by 1.0", headers: { "message-id": "m", n: "1" } })
      expect([(await wire.take(handle)).message, (await wire.take(handle)).message]).toMatchObject([
        { body: "by 1.0", application_properties: { n: 1 } },
        {
          body: { content: Buffer.from("by Kafka") },
          application_properties: { h: "v" },
          message_annotations: { "x-routing-key": "k" }
        }
      ])
    }))

  it("an operator sees a connection, counts it, traces it and ends it", async () => {
    const abort = new AbortController()
    const { body } = await fetch(`${broker.adminUrl}/api/v1/trace?client=watched`, { signal: abort.signal })
    let trace = ""
    void (async () => {
      for await (const chunk of body ?? []) trace += Buffer.from(chunk).toString()
    })().catch(() => undefined)
    await until(() => trace.includes("started"), "the trace has started")
    const client = await open({ container_id: "watched", username: "guest", password: "guest" })
    const messages = await client.receive("seen")
    await client.send("seen", { body: "x" })
    await until(
      () => messages.length === 1 && /"type":"disposition".*"kind":"accepted"/.test(trace),
      () => `the frames: ${trace}`
    )
    abort.abort()
    const [listed] = (await others.api("GET", "connections")).connections.filter(
      (one: { clientId: string }) => one.clientId === "watched"
    )
    expect(listed).toMatchObject({ protocol: "amqp", user: "guest" })
    expect((await broker.command("connection", "list")).stdout).toContain("watched")
    expect(JSON.stringify(await others.api("GET", "amqp-connections"))).toMatch(/"protocol":"AMQP 1-0".*"queue":"seen"/)
    expect(await (await fetch(`${broker.adminUrl}/metrics`)).text()).toMatch(/^effectmq_amqp_connections 1$/m)
    expect((await broker.command("connection", "close", listed.id)).code).toBe(0)
    await until(client.isClosed, "the client is disconnected")
    expect(client.connection.error).toMatchObject({ condition: "amqp:connection:forced" })
  })

  it("a silent client is disconnected", async () => {
    await others.api("PUT", "config/amqp.heartbeatSeconds", { value: 1 })
    const wire = await Wire.open(broker.amqpPort)
    await others.api("DELETE", "config/amqp.heartbeatSeconds")
    expect(await wire.ending()).toBe("close amqp:resource-limit-exceeded")
    await wire.closed()
  })

  it("after kill -9 what was accepted is there as it was, and what was committed is gone", async () => {
    const message = { durable: true, subject: "kept", body: { n: 1 }, application_properties: { at: new Date(5) } }
    await obey(broker.amqpPort, async ({ wire }) => {
      const sender = await wire.sender("crash")
      for (const one of [{ durable: true, body: "committed" }, message]) expect(await wire.publish(sender, one)).toBe("accepted")
      const { declare, discharge } = await coordinator(wire)
      const id = await declare()
      wire.settle((await wire.take(await wire.receiver("crash", 1))).id, inTransaction(id, outcomes.accepted()))
      expect(await discharge(id)).toBe("accepted")
      await wire.publish(sender, { durable: true, body: "uncommitted" }, { state: inTransaction(await declare()) })
      await broker.kill9()
    })
    await broker.start()
    await obey(broker.amqpPort, async ({ wire }) => {
      expect((await wire.drain(await wire.receiver("crash", 0))).map((one) => one.message)).toMatchObject([message])
    })
  })
})
