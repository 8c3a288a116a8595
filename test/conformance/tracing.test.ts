/**
 * Spans and the packet trace, on a cluster of two processes.
 */
import { tableOf, text } from "@effectmq/amqp/codec/FieldTable"
import type { TraceLine } from "@effectmq/schemas/admin/Trace"
import { CompressionTypes, Kafka, logLevel } from "kafkajs"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { MockCollector } from "../support/MockCollector.js"
import { until } from "../support/Until.js"
import { headerFrame, methodFrame, RawAmqpClient } from "./amqp/RawAmqpClient.js"
import { clientsOf, confirmed } from "./PipelineClients.js"

let collector: MockCollector
let cluster: ClusterProcesses
let one: ReturnType<typeof clientsOf>
let two: typeof one

beforeAll(async () => {
  collector = await MockCollector.start()
  cluster = await ClusterProcesses.start({
    nodes: 2,
    hasAllProtocols: true,
    settings: { "log.level": "info", "kafka.groups.initialDelayMs": 0 },
    environmentOf: () => ({
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.origin,
      OTEL_EXPORTER_OTLP_HEADERS: "api-key=a%20key",
      OTEL_TRACES_SAMPLER: "parentbased_always_off",
      OTEL_SERVICE_NAME: "broker",
      OTEL_RESOURCE_ATTRIBUTES: "site=north",
      OTEL_BSP_SCHEDULE_DELAY: "50"
    })
  })
  one = clientsOf(cluster.node(1))
  two = clientsOf(cluster.node(2))
}, 90_000)
afterEach(() => Promise.all([one.close(), two.close()]))
afterAll(async () => {
  await cluster?.remove()
  collector.stop()
})

const setEverywhere = async (key: string, value: unknown) => {
  await one.api("PUT", `config/${key}`, { value })
  await two.api("GET", `config/${key}`)
}

const hasPaths = async (traceId: string, wanted: ReadonlyArray<string>) => {
  const missing = () => wanted.filter((path) => !collector.paths(traceId).includes(path))
  await until(
    () => missing().length === 0,
    () => `${missing()} among ${collector.paths(traceId).join("\n")}`
  )
}

const deliveries = (above: string) => ["mqtt", "kafka", "rabbitmq"].map((system) => `${above}${system} deliver > ${system} ack`)

/** Readers of all protocols, on the second node. */
const readers = async (name: string) => {
  await one.api("PUT", `topics/${name}`, { mqttFilter: `${name}/#`, partitions: 2 })
  const channel = await two.amqp()
  await channel.assertQueue(name)
  await channel.bindQueue(name, "amq.topic", `${name}.#`)
  const letters: Array<unknown> = []
  await channel.consume(name, (message) => {
    letters.push(message?.properties.headers?.["traceparent"])
    if (message) channel.ack(message)
  })
  const packets = await two.subscribe(`${name}/#`, { clientId: name, clean: false, properties: { sessionExpiryInterval: 60 } })
  const records = await two.consume(name)
  return async (count: number) => {
    await until(() => [letters, packets, records].every(({ length }) => length >= count), `${count} messages everywhere`)
    const inMqtt = packets.map(({ properties }) => properties?.userProperties?.["traceparent"])
    return [letters, inMqtt, records.map(({ headers }) => headers["traceparent"])].map((all) => all.map(String).sort())
  }
}

describe("spans", () => {
  it("a publisher's trace goes on where it is sampled, and its traceparent is passed on as it is", async () => {
    const received = await readers("given")
    const parents = ["1", "2", "3", "4"].map((digit) => `00-${digit.repeat(32)}-${"a".repeat(16)}-0${digit === "4" ? 0 : 1}`)
    const [mqtt, amqp, kafka] = [await one.mqtt(), await one.amqp(), await one.producer()]
    for (const traceparent of [parents[3] as string, "nonsense", parents[0] as string]) {
      await mqtt.publishAsync("given/m", "", { qos: 1, properties: { userProperties: { traceparent } } })
    }
    await confirmed(amqp, "amq.topic", "given.a", "", { persistent: true, headers: { traceparent: parents[1] } })
    // Some partition is led by another node than the coordinator's.
    const messages = [0, 1].map((partition) => ({
      partition,
      key: "k",
      value: "",
      headers: { traceparent: parents[2] as string }
    }))
    await kafka.send({ topic: "given", compression: CompressionTypes.GZIP, messages })
    const all = [...parents, parents[2], "nonsense"].sort()
    expect(await received(6)).toEqual([all, all, all])
    for (const [index, system] of ["mqtt", "rabbitmq", "kafka"].entries()) {
      await hasPaths(String(index + 1).repeat(32), [
        `${system} publish > append`,
        `${system} publish > commit`,
        ...deliveries("")
      ])
    }
    const kafkaAcks = () => collector.paths("3".repeat(32)).filter((path) => path.endsWith("kafka ack"))
    await until(() => kafkaAcks().length === 2, "both records are acknowledged")
    expect(collector.paths("4".repeat(32))).toEqual([])
    expect(await collector.span("publish given/m")).toMatchObject({
      parentSpanId: "a".repeat(16),
      attributes: { "service.name": "broker", "service.instance.id": "1", site: "north", "messaging.destination.name": "given/m" }
    })
    expect((await collector.span("deliver given/m")).attributes["service.instance.id"]).toBe("2")
    expect(collector.requests[0]).toMatchObject({ url: "/v1/traces", headers: { "api-key": "a key" } })
  })

  it("a message of an AMQP transaction has its spans", async () => {
    const client = await RawAmqpClient.open(cluster.node(1).amqpPort)
    const headers = tableOf({ traceparent: text(`00-${"7".repeat(32)}-${"a".repeat(16)}-01`) })
    await client.call(1, "queue.declare", { queue: "committed", durable: true })
    await client.call(1, "tx.select", {})
    client.send(methodFrame(1, "basic.publish", { routingKey: "committed" }), headerFrame(1, 0, { headers, deliveryMode: 2 }))
    await client.call(1, "tx.commit", {})
    client.socket.destroy()
    await hasPaths("7".repeat(32), ["rabbitmq publish > commit"])
  })

  it("an admin call has a span over its metadata commands and the other nodes, and its log lines name the trace", async () => {
    const [traceId, other] = ["b".repeat(32), "c".repeat(32)]
    await two.api("PUT", "topics/spanned", {}, { traceparent: `00-${traceId}-${"a".repeat(16)}-01` })
    await hasPaths(traceId, ["PUT /api/v1/topics/:name > metadata CreateTopic"])
    await two.api("GET", "sessions", undefined, { traceparent: `00-${other}-${"a".repeat(16)}-01` })
    await hasPaths(other, ["GET /api/v1/sessions > forwarded admin call"])
    await until(() => cluster.node(2).output.includes(`"traceId":"${traceId}"`), "a line with the trace id")
  })

  it("the ratio changes while it runs; a sampled message has one trace over all nodes and protocols", async () => {
    const received = await readers("drawn")
    const [mqtt, amqp, kafka] = [await one.mqtt(), await one.amqp(), await one.producer()]
    await setEverywhere("tracing.sampleRatio", 1)
    await mqtt.publishAsync("drawn/m", "", { qos: 2 })
    await confirmed(amqp, "amq.topic", "drawn.a", "", { persistent: true })
    await kafka.send({ topic: "drawn", compression: CompressionTypes.GZIP, messages: [{ key: "k", value: "" }] })
    const [parents = [], ...others] = await received(3)
    expect(others).toEqual([parents, parents])
    const systems = []
    for (const traceId of parents.map((parent) => parent.slice(3, 35))) {
      await until(() => collector.paths(traceId).some((path) => path.endsWith("publish")), "the first span")
      const root = collector.paths(traceId).find((path) => path.endsWith("publish"))
      await hasPaths(traceId, [`${root} > append`, `${root} > commit`, ...deliveries(`${root} > `)])
      systems.push(root)
    }
    expect(systems.sort()).toEqual(["kafka publish", "mqtt publish", "rabbitmq publish"])
  })

  it("a message that fits its subscriber only without the traceparent is not lost", async () => {
    await setEverywhere("tracing.sampleRatio", 1)
    const packets = await two.subscribe("tight", { properties: { maximumPacketSize: 150 } })
    await (await one.mqtt()).publishAsync("tight", "x".repeat(120), { qos: 1 })
    await until(() => packets.length === 1, "the message")
    await collector.span("ack tight")
  })

  it("a collector that does not answer holds up nobody and gets a bounded number of requests", async () => {
    await setEverywhere("tracing.sampleRatio", 1)
    const unanswered: NonNullable<MockCollector["unanswered"]> = []
    collector.unanswered = unanswered
    const packets = await one.subscribe("many")
    const mqtt = await one.mqtt()
    for (let index = 0; index < 5000; index++) mqtt.publish("many", "")
    await until(() => packets.length === 5000, "all messages")
    const metrics = await (await fetch(`${cluster.node(1).adminUrl}/metrics`)).text()
    expect(Number(/^effectmq_tracing_spans_dropped_total (\d+)/m.exec(metrics)?.[1])).toBeGreaterThan(0)
    expect(unanswered.length).toBeLessThanOrEqual(2 * 8)
    collector.unanswered = undefined
    await until(async () => {
      for (const response of unanswered.splice(0)) response.destroy()
      await mqtt.publishAsync("again", "", { qos: 1 })
      return collector.spans.some(({ name }) => name === "publish again")
    }, "spans arrive again")
    expect(cluster.node(1).output).toContain("dropping spans")
  })

  it("another collector is not sent the headers of the first", async () => {
    const other = await MockCollector.start()
    await setEverywhere("tracing.url", other.url)
    await until(async () => {
      await one.api("GET", "status")
      return other.requests.length > 0
    }, "a request")
    expect(other.requests[0]?.headers["api-key"]).toBeUndefined()
    await one.api("DELETE", "config/tracing.url")
    await one.api("DELETE", "config/tracing.sampleRatio")
    other.stop()
  })
})

describe("the packet trace", () => {
  /** Through the first node, once all nodes record. */
  const trace = async (client: string) => {
    const abort = new AbortController()
    const { body } = await fetch(`${cluster.node(1).adminUrl}/api/v1/trace?client=${client}`, { signal: abort.signal })
    let text = ""
    const read = async () => {
      for await (const chunk of body ?? []) text += Buffer.from(chunk).toString()
    }
    read().catch(() => undefined)
    const lines = (): ReadonlyArray<TraceLine> =>
      text
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line))
    const packets = () => lines().filter((line) => line.event === "packet")
    await until(() => lines().length > 0, "the trace has started")
    expect(lines()[0]).toEqual({ event: "started", nodeIds: [1, 2] })
    return async (...wanted: ReadonlyArray<string>) => {
      const seen = () => packets().map(({ direction, type }) => `${direction} ${type}`)
      await until(
        () => wanted.every((one) => seen().includes(one)),
        () => `${wanted} among ${seen()}`
      )
      abort.abort()
      expect(seen().join()).not.toContain("unreadable")
      return { packets: packets(), text }
    }
  }

  it("shows an MQTT client of another node from its CONNECT on, without its secrets, and no other client", async () => {
    const ended = await trace("watched")
    const userProperties = { token: "hush", site: "north" }
    const client = await two.mqtt({ clientId: "watched", username: "u", password: "hush", properties: { userProperties } })
    await (await two.mqtt({ clientId: "other" })).publishAsync("elsewhere", "", { qos: 1 })
    await client.subscribeAsync("large", { qos: 1 })
    await client.publishAsync("large", "x".repeat(100_000), { qos: 1 })
    await client.unsubscribeAsync("large")
    const { packets, text } = await ended("in CONNECT", "out CONNACK", "in PUBLISH", "out PUBLISH", "out UNSUBACK")
    expect(packets[0]).toMatchObject({ nodeId: 2, protocol: "mqtt", fields: { username: "u", password: "[redacted]" } })
    expect(packets.find(({ type }) => type === "PUBLISH")).toMatchObject({
      fields: { topic: "large", payload: `${"x".repeat(256)}...` }
    })
    expect(text).not.toMatch(/hush|elsewhere/)
  })

  it("shows clients of every protocol that were connected before", async () => {
    await one.api("PUT", "topics/before", {})
    const [mqtt, amqp, kafka] = [await two.mqtt({ clientId: "before" }), await two.amqp("before"), await two.producer("before")]
    const ended = await trace("before")
    await mqtt.publishAsync("a", "", { qos: 1 })
    await confirmed(amqp, "amq.direct", "a", "text", { headers: { "api-key": "hush" } })
    await kafka.send({ topic: "before", messages: [{ value: "" }] })
    const { text } = await ended(
      "out PUBACK",
      "in basic.publish",
      "in header",
      "in body",
      "out basic.ack",
      "in Produce",
      "out Produce"
    )
    expect(text).toContain('"payload":"text"')
    expect(text).not.toContain("hush")
  })

  it("masks the logins of AMQP and Kafka", async () => {
    const [ofAmqp, ofKafka] = [await trace("login"), await trace("raw")]
    await (await two.amqpConnection("login")).updateSecret(Buffer.from("hush"), "renewal").catch(() => undefined)
    const sasl = { mechanism: "plain", username: "user", password: "hush" } as const
    const brokers = [`127.0.0.1:${cluster.node(2).kafkaPort}`]
    const kafka = new Kafka({ brokers, clientId: "raw", sasl, logLevel: logLevel.NOTHING }).admin()
    await kafka.connect()
    await kafka.disconnect()
    expect((await ofAmqp("in connection.start-ok", "in connection.update-secret")).text).not.toMatch(/guest|hush/)
    expect((await ofKafka("in SaslAuthenticate")).text).not.toContain("hush")
  })

  it("is printed by the command, which ends by itself", async () => {
    const client = await two.mqtt({ clientId: "printed" })
    const timer = setInterval(() => client.publish("t", "\u001b[2Jhello"), 50)
    const { code, stderr, stdout } = await cluster.node(1).command("trace", "--client", "printed", "--seconds", "1")
    clearInterval(timer)
    expect([code, stderr]).toEqual([0, "effectmq: tracing on node 1, 2 for 1 s\n"])
    expect(stdout).toMatch(/^\S+ node 2 mqtt 127\.0\.0\.1:\d+ in {2}PUBLISH \d+ B \{"topic":"t".*\\u001b\[2Jhello/)
    expect((await cluster.call(1, "GET", "trace?client=a&seconds=601")).status).toBe(400)
  })

  it("is for administrators only", async () => {
    await one.api("PUT", "users/olga", { password: "a password", role: "operator" })
    const { token } = (await cluster.call(1, "POST", "sign-in", { user: "olga", password: "a password" })).body as {
      token: string
    }
    const answer = await fetch(`${cluster.node(1).adminUrl}/api/v1/trace?client=a`, {
      headers: { authorization: `Bearer ${token}` }
    })
    expect([answer.status, await answer.text()]).toEqual([403, expect.stringContaining("administrator")])
  })
})
