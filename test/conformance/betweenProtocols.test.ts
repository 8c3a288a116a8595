/**
 * The table of docs/concepts/between-protocols.md, for every pair of protocols.
 */
import type { ConfirmChannel, Message } from "amqplib"
import { type IPublishPacket, Store } from "mqtt"
import { afterAll, beforeAll, expect, it } from "vitest"
import { until } from "../support/Until.js"
import { allProtocols } from "./AllProtocols.js"

let world: Awaited<ReturnType<typeof allProtocols>>
beforeAll(async () => {
  world = await allProtocols()
})
afterAll(() => world?.broker.remove())

const binary = Buffer.from([0xff, 0, 1])
const table = { n: 1, list: [true, "x"] }
const json = JSON.stringify(table)
const body = Buffer.from("body")

const inAmqp = { contentType: "text/plain", replyTo: "answers", correlationId: "c1", messageId: "m1" }
const inKafka = { "content-type": "text/plain", "reply-to": "answers", "correlation-id": "c1", "message-id": "m1" }
const inMqtt = { contentType: "text/plain", responseTopic: "answers", correlationData: Buffer.from("c1") }
const userProperties = { "message-id": "m1", text: "ü", binary: binary.toString("base64"), table: json }
const given = { text: "ü", binary, table }
const flat = { ...given, table: json }

const asBytes = (headers: Record<string, string | Buffer>) =>
  Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, Buffer.from(value)]))

/** A bound topic, and a queue for the same messages. */
const bound = async (name: string, queueArguments = {}) => {
  await world.putTopic(name, { mqttFilter: `${name}/#` })
  const channel = await world.amqp()
  await channel.assertQueue(name, { arguments: queueArguments })
  await channel.bindQueue(name, "amq.topic", `${name}.#`)
  await channel.bindQueue(name, "amq.topic", `${name}.*`)
  return channel
}

const consumed = async (channel: ConfirmChannel, queue: string, consumerArguments = {}) => {
  const messages: Array<Message> = []
  await channel.prefetch(1000)
  await channel.consume(queue, (message) => message && messages.push(message), { arguments: consumerArguments })
  await until(() => messages.length > 0, `a message in ${queue}`)
  return messages
}

const senders = {
  amqp: async () => (await world.amqp()).publish("amq.topic", "amqp.key", body, { ...inAmqp, headers: given, persistent: true }),
  kafka: () => world.produce("kafka", "body", { ...inKafka, ...flat }),
  mqtt: async () => (await world.mqtt()).publishAsync("mqtt/key", body, { qos: 1, properties: { ...inMqtt, userProperties } })
}

it.each(["amqp", "kafka", "mqtt"] as const)(
  "a message from %s reaches every protocol once, with its properties",
  async (from) => {
    const channel = await bound(from)
    const subscriber = await world.mqtt({ clientId: from, clean: false, properties: { sessionExpiryInterval: 60 } })
    await subscriber.subscribeAsync(`${from}/#`, { qos: 1 })
    const packets: Array<IPublishPacket> = []
    subscriber.on("message", (_topic, _payload, packet) => packets.push(packet))
    await senders[from]()
    const messages = await consumed(channel, from)
    const headers = from === "mqtt" ? userProperties : flat
    expect(await world.first(from)).toMatchObject({ value: "body", headers: asBytes({ ...inKafka, ...headers }) })
    await world.produce(from, "end")
    await until(() => messages.length > 1 && packets.length > 1, "the last message")
    expect(messages).toMatchObject([
      {
        content: body,
        fields: { routingKey: `${from}.key` },
        properties: { ...inAmqp, headers: from === "amqp" ? given : headers }
      },
      { content: Buffer.from("end") }
    ])
    expect(packets).toMatchObject([
      { payload: body, topic: `${from}/key`, properties: { ...inMqtt, userProperties } },
      { payload: Buffer.from("end") }
    ])
  }
)

it("a stream carries the same between AMQP and Kafka", async () => {
  const channel = await world.amqp()
  for (const name of ["to", "from"]) await channel.assertQueue(name, { arguments: { "x-queue-type": "stream" } })
  channel.sendToQueue("to", body, { ...inAmqp, headers: given })
  expect(await world.first("to")).toMatchObject({ headers: asBytes({ ...inKafka, ...flat }) })
  await world.produce("from", "body", { ...inKafka, ...flat })
  expect(await consumed(channel, "from", { "x-stream-offset": "first" })).toMatchObject([
    { properties: { ...inAmqp, headers: flat } }
  ])
})

it("binary correlation data come back from an AMQP responder", async () => {
  const channel = await bound("ask")
  const client = await world.mqtt()
  await client.subscribeAsync("answers/1")
  client.publish("ask/key", body, { properties: { responseTopic: "answers/1", correlationData: binary } })
  const { headers, replyTo } = ((await consumed(channel, "ask"))[0] as Message).properties
  channel.publish("amq.topic", replyTo, body, { headers: { "x-correlation-id": headers?.["x-correlation-id"] } })
  const answer = await new Promise((resolve) => client.on("message", (_topic, _payload, packet) => resolve(packet)))
  expect(answer).toMatchObject({ properties: { correlationData: binary } })
})

it("acknowledged records reach a queue over a crash, past another queue that is full", async () => {
  const channel = await bound("full", { "x-max-length": 1, "x-overflow": "reject-publish" })
  await channel.assertQueue("all")
  await channel.bindQueue("all", "amq.topic", "full.#")
  const codes = await Promise.all(Array.from({ length: 30 }, (_, index) => world.produce("full", String(index))))
  await world.broker.kill9()
  expect(new Set(codes)).toEqual(new Set([0]))
  await world.broker.start()
  const messages = await consumed(await world.amqp(), "all")
  await until(() => new Set(messages.map(({ content }) => String(content))).size === codes.length, "every record")
})

/** A queue that is bound to `NAME/#` and has no room for another message. */
const fullQueue = async (name: string) => {
  const channel = await world.amqp()
  await channel.assertQueue(name, { arguments: { "x-max-length": 1, "x-overflow": "reject-publish" } })
  await channel.bindQueue(name, "amq.topic", `${name}.#`)
  channel.sendToQueue(name, Buffer.from("filler"), { persistent: true })
  await channel.waitForConfirms()
  return channel
}

const persistent = (clientId: string) => ({ clientId, clean: false, protocolVersion: 4 }) as const

it("a QoS 2 message that a queue has refused reaches the queue when it is sent again after a crash", async () => {
  await fullQueue("retried")
  const subscriber = await world.mqtt(persistent("retried-subscriber"))
  await subscriber.subscribeAsync("retried/#", { qos: 2 })
  const outgoingStore = new Store({ clean: false })
  const publisher = await world.mqtt({ ...persistent("retried-publisher"), outgoingStore })
  publisher.publish("retried/a", "message", { qos: 2 })
  await until(() => !publisher.connected, "the refusal")
  await world.broker.kill9()
  await world.broker.start()
  const channel = await world.amqp()
  await channel.purgeQueue("retried")
  await world.mqtt({ ...persistent("retried-publisher"), outgoingStore })
  expect(String((await consumed(channel, "retried"))[0]?.content)).toBe("message")
})

it("a will reaches subscribers while a queue is full, and the queue when it has room", async () => {
  const channel = await fullQueue("wills")
  const subscriber = await world.mqtt(persistent("will-subscriber"))
  const payloads: Array<string> = []
  subscriber.on("message", (_, payload) => payloads.push(String(payload)))
  await subscriber.subscribeAsync("wills/#", { qos: 2 })
  const device = await world.mqtt({ ...persistent("device"), will: { topic: "wills/a", payload: Buffer.from("gone"), qos: 2 } })
  device.stream.destroy()
  await until(() => payloads.length > 0, "the will")
  await channel.purgeQueue("wills")
  expect(String((await consumed(channel, "wills"))[0]?.content)).toBe("gone")
  expect(payloads).toEqual(["gone"])
})
