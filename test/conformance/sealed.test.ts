/**
 * Payloads that are sealed end to end: they cross protocols intact, and a destination can refuse all others.
 */
import { generateKey, publicKeyOf, seal, unseal } from "@effectmq/seal/Seal"
import rhea from "rhea"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { until } from "../support/Until.js"
import { openRhea } from "./amqp10/Rhea.js"
import { type Broker, isStandIn, startBroker } from "./broker.js"
import { clientsOf, confirmed } from "./PipelineClients.js"

describe.skipIf(isStandIn)("sealed payloads", () => {
  let broker: Broker
  let clients: ReturnType<typeof clientsOf>
  let amqpPort: number
  beforeAll(async () => {
    broker = await startBroker({ "kafka.tcp.port": 0, "amqp.tcp.port": 0, "kafka.groups.initialDelayMs": 0 })
    const { listeners } = (await (await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/status`)).json()) as {
      readonly listeners: ReadonlyArray<{ readonly name: string; readonly port: number }>
    }
    const portOf = (wanted: string) => listeners.find(({ name }) => name === wanted)?.port ?? 0
    amqpPort = portOf("amqp.tcp")
    clients = clientsOf({ ...broker, kafkaPort: portOf("kafka.tcp"), amqpPort })
  })
  afterAll(async () => {
    await clients?.close()
    await broker?.stop()
  })

  const accepted = (sent: Promise<unknown>) =>
    sent.then(
      () => true,
      () => false
    )

  it("a sealed topic takes them from every protocol, gives them to every protocol, and refuses plain ones", async () => {
    const key = await generateKey("2026-01", "pair")
    await clients.api("PUT", "topics/vitals", { mqttFilter: "vitals/#" })
    await clients.api("PUT", "sealed/topic/vitals")
    const [mqtt, kafka, reader] = [await clients.mqtt(), await clients.producer(), await clients.amqp()]
    const [packets, records, deliveries] = [
      await clients.subscribe("vitals/#"),
      await clients.consume("vitals"),
      [] as Array<string>
    ]
    const { queue } = await reader.assertQueue("", { exclusive: true })
    await reader.bindQueue(queue, "amq.topic", "vitals.#")
    await reader.consume(queue, (message) => deliveries.push(String(message?.content)), { noAck: true })
    const publishers = {
      mqtt: (text: string) => accepted(mqtt.publishAsync("vitals/a", text, { qos: 1 })),
      kafka: (value: string) => accepted(kafka.send({ topic: "vitals", messages: [{ key: "a", value }] })),
      amqp: async (text: string) => confirmed(await clients.amqp(), "amq.topic", "vitals.a", text)
    }
    for (const [name, publish] of Object.entries(publishers)) {
      const signed = `${btoa('{"alg":"HS256"}')}.e30.c2ln.c2ln.c2ln`
      for (const plain of ["plain", "", signed]) expect([name, plain, await publish(plain)]).toEqual([name, plain, false])
      expect(await publish(Buffer.from(await seal(name, publicKeyOf(key))).toString())).toBe(true)
    }
    await until(() => [packets, records, deliveries].every(({ length }) => length >= 3), "all readers have three")
    for (const texts of [packets.map(({ payload }) => String(payload)), records.map(({ value }) => value), deliveries]) {
      const opened = await Promise.all(texts.map(async (text) => Buffer.from((await unseal(text, [key])).payload).toString()))
      expect(opened.sort()).toEqual(["amqp", "kafka", "mqtt"])
    }
    await kafka.send({ topic: "vitals", messages: [{ key: "a", value: null }] })
    await clients.api("DELETE", "sealed/topic/vitals")
    expect(await publishers.mqtt("plain")).toBe(true)
  })

  it("a filter and an exchange refuse plain ones, also by way of another exchange, and only there", async () => {
    await clients.api("PUT", `sealed/filter/${encodeURIComponent("private/#")}`)
    await clients.api("PUT", "sealed/exchange/inner")
    expect(await clients.api("GET", "sealed")).toHaveLength(2)
    const [mqtt, channel] = [await clients.mqtt(), await clients.amqp()]
    for (const name of ["inner", "outer"]) await channel.assertExchange(name, "direct")
    await channel.bindExchange("inner", "outer", "in")
    expect(await accepted(mqtt.publishAsync("private/a", "plain", { qos: 1 }))).toBe(false)
    expect(await accepted(mqtt.publishAsync("private/a", "", { qos: 1, retain: true }))).toBe(true)
    expect(await accepted(mqtt.publishAsync("public/a", "plain", { qos: 1 }))).toBe(true)
    expect(await confirmed(channel, "outer", "out", "plain")).toBe(true)
    await channel.bindQueue((await channel.assertQueue("behind-inner")).queue, "inner", "in")
    const sender = await openRhea({ port: amqpPort })
    const send = (bytes: Uint8Array) =>
      sender.send("/exchanges/outer/in", { body: rhea.message.data_section(Buffer.from(bytes)) })
    expect(await send(await seal("text", await generateKey("a")))).toBe("accepted")
    expect(await send(Buffer.from("plain"))).not.toBe("accepted")
    await sender.close()
    expect(await confirmed(channel, "outer", "in", "plain")).toBe(false)
    for (const path of ["filter/a%23", "queue/a"]) {
      expect((await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/sealed/${path}`, { method: "PUT" })).status).toBe(400)
    }
  })
})
