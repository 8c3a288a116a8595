/**
 * What the broker itself passes on meets the checks of where it lands: sealed destinations, and those with a schema.
 */
import { generateKey, seal } from "@effectmq/seal/Seal"
import { afterAll, afterEach, beforeAll, expect, it } from "vitest"
import { until } from "../../support/Until.js"
import { startInProcess } from "../broker.js"
import { clientsOf, confirmed } from "../PipelineClients.js"

let broker: Awaited<ReturnType<typeof startInProcess>>
let clients: ReturnType<typeof clientsOf>
let sealed = ""
const [good, bad] = ['{"celsius":21.5}', '{"celsius":"warm"}']
const stream = { arguments: { "x-queue-type": "stream" } }

const text = async (path: string) => (await fetch(`http://127.0.0.1:${broker.adminPort}/${path}`)).text()
const valuesOf = async (topic: string) =>
  (await text(`api/v1/topics/${topic}/export?format=jsonl`))
    .split("\n")
    .flatMap((line) => (line === "" ? [] : [JSON.parse(line)._value]))
const refusedCount = async () => Number(/^effectmq_amqp_forwards_refused_total\S* (\d+)/m.exec(await text("metrics"))?.[1])
const bindSchema = (path: string, more = {}) =>
  clients.api("PUT", `schema-bindings/${path}`, { subject: "reading", onInvalid: "refuse", ...more })

const bindToMissing = async (deadLetterTopic: string, ...paths: Array<string>) => {
  await clients.api("PUT", `topics/${deadLetterTopic}`, {})
  for (const path of paths) await bindSchema(path, { onInvalid: "dead-letter", deadLetterTopic })
  await clients.api("DELETE", `topics/${deadLetterTopic}`)
}

/** Until the delayed messages are that many copies and nothing else. */
const untilWaiting = (count: number) =>
  until(async () => {
    const messages: Array<{ topic: string }> = (await clients.api("GET", "delayed")).messages
    return messages.length === count && messages.every(({ topic }) => topic === "$amqp/delayed")
  }, `${count} copies wait`)

/** An exchange behind `amq.topic`, and a queue of the same name behind that. */
const exchangeFor = async (name: string, key: string) => {
  const channel = await clients.amqp()
  await channel.assertExchange(name, "fanout")
  await channel.bindExchange(name, "amq.topic", key)
  await channel.bindQueue((await channel.assertQueue(name)).queue, name, "")
  return async () => (await channel.checkQueue(name)).messageCount
}

beforeAll(async () => {
  broker = await startInProcess({ "kafka.tcp.port": 0, "amqp.tcp.port": 0, "amqp.http.port": 0 })
  clients = clientsOf(broker)
  sealed = Buffer.from(await seal("text", await generateKey("a"))).toString()
  const schema = { type: "object", properties: { celsius: { type: "number" } } }
  await clients.api("POST", "schemas/reading/versions", { type: "JSON", schema: JSON.stringify(schema) })
})
afterEach(() => clients.close())
afterAll(() => broker?.stop())

it("a sealed stream behind amq.topic gets no plain payload; other queues do, and the publisher or the counter tells", async () => {
  const channel = await clients.amqp()
  await channel.assertQueue("vault", stream)
  await channel.assertQueue("open")
  for (const queue of ["vault", "open"]) for (const key of ["in.#", "in.*"]) await channel.bindQueue(queue, "amq.topic", key)
  await clients.api("PUT", "sealed/topic/vault")
  await clients.api("PUT", "topics/source", { mqttFilter: "in/kafka/#" })
  const [mqtt, old, kafka] = [await clients.mqtt(), await clients.mqtt({ protocolVersion: 4 }), await clients.producer()]
  const before = await refusedCount()
  for (const qos of [1, 2] as const)
    await expect(mqtt.publishAsync("in/a", "plain", { qos })).rejects.toMatchObject({ code: 0x99 })
  await old.publishAsync("in/a.txt", "plain", { qos: 1 })
  await mqtt.publishAsync("$delayed/1/in/a", "plain", { qos: 1 })
  await kafka.send({ topic: "source", messages: [{ key: "k", value: "plain" }] })
  await mqtt.publishAsync("in/a", sealed, { qos: 1 })
  await until(async () => (await channel.checkQueue("open")).messageCount === 6, "the other queue has all")
  expect([await valuesOf("vault"), (await refusedCount()) - before]).toEqual([[sealed], 5])
})

it("an exchange behind amq.topic checks its schema once, and stores its dead letters before the acknowledgement", async () => {
  const count = await exchangeFor("typed", "typed.#")
  await bindSchema("exchange/typed")
  await bindSchema("filter/typed%2F%23", { onInvalid: "count" })
  const mqtt = await clients.mqtt()
  const told: Array<unknown> = []
  mqtt.on("packetreceive", (packet) => packet.cmd === "puback" && told.push(packet.properties?.reasonString))
  await expect(mqtt.publishAsync("typed/a", bad, { qos: 1 })).rejects.toMatchObject({ code: 0x99 })
  await mqtt.publishAsync("typed/a", good, { qos: 1 })
  expect([told, await count()]).toEqual([["schema reading: /celsius: must be number", undefined], 1])
  expect(await clients.api("GET", "schema-checks")).toMatchObject([
    { valid: 1, invalid: 1 },
    { valid: 1, invalid: 1 }
  ])

  await clients.api("PUT", "topics/rejects", {})
  await bindSchema("exchange/typed", { onInvalid: "dead-letter", deadLetterTopic: "rejects" })
  await mqtt.publishAsync("typed/a", bad, { qos: 1 })
  expect([await valuesOf("rejects"), await count()]).toEqual([[bad], 1])
  await clients.api("DELETE", "topics/rejects")
  await expect(mqtt.publishAsync("typed/a", bad, { qos: 1 })).rejects.toMatchObject({ code: 0x83 })
})

it("a delayed message is kept for each destination whose dead-letter topic is missing, and checked again there alone", async () => {
  const counts = [await exchangeFor("slow", "slow.#"), await exchangeFor("eased", "slow.#"), await exchangeFor("free", "slow.#")]
  const channel = await clients.amqp()
  await channel.bindExchange("amq.topic", "eased", "")
  await channel.assertQueue("eased-log", stream)
  await channel.bindQueue("eased-log", "amq.topic", "slow.#")
  const eased = ["exchange/eased", "topic/eased-log"]
  await bindToMissing("slow-rejects", "exchange/slow", ...eased)
  const before = await refusedCount()
  // Longer than a routing key can be.
  await (await clients.mqtt({ clientId: "late" })).publishAsync(`$delayed/1/slow/${"a".repeat(300)}`, bad, { qos: 1 })
  await untilWaiting(3)
  for (const path of eased) await clients.api("DELETE", `schema-bindings/${path}`)
  await untilWaiting(1)
  await clients.api("PUT", "topics/slow-rejects", {})
  await untilWaiting(0)
  expect(await Promise.all(counts.map((count) => count()))).toEqual([0, 1, 1])
  expect([await valuesOf("slow-rejects"), await valuesOf("eased-log"), await refusedCount()]).toEqual([[bad], [bad], before])
})

it("without room for a copy, the source of a dead letter waits for its topic", async () => {
  const count = await exchangeFor("held", "held.#")
  await clients.api("PUT", "topics/held-source", { mqttFilter: "held/#" })
  await bindToMissing("held-rejects", "exchange/held")
  await clients.api("PUT", "config/mqtt.delayed.bytesMax", { value: 0 })
  const diverted = async () => Number(/result="dead-lettered"\S* (\d+)/.exec(await text("metrics"))?.[1] ?? 0)
  const before = await diverted()
  await (await clients.producer()).send({ topic: "held-source", messages: [{ key: "k", value: bad }] })
  await until(async () => (await diverted()) >= before + 2, "it is checked again")
  expect((await clients.api("GET", "delayed")).messages).toEqual([])
  await clients.api("PUT", "topics/held-rejects", {})
  await until(async () => (await valuesOf("held-rejects")).length > 0, "it is stored")
  await clients.api("DELETE", "config/mqtt.delayed.bytesMax")
  expect([await valuesOf("held-rejects"), await count()]).toEqual([[bad], 0])
})

it("a queue's plain dead letter does not enter a sealed exchange, and waits where it is at-least-once", async () => {
  const count = await exchangeFor("graves", "unused")
  await clients.api("PUT", "sealed/exchange/graves")
  const channel = await clients.amqp()
  const keeping = { "x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once" }
  await channel.assertQueue("dying", { arguments: { ...keeping, "x-dead-letter-exchange": "graves", "x-message-ttl": 0 } })
  for (const body of ["plain", sealed]) await confirmed(channel, "", "dying", body)
  await until(async () => (await count()) > 0, "the sealed one has arrived")
  expect(await channel.get("graves", { noAck: true })).toMatchObject({ content: Buffer.from(sealed) })
  await clients.api("DELETE", "sealed/exchange/graves")
  await until(async () => (await count()) === 1, "the plain one follows")
})

it("an exchange's history does not bring plain payloads into what is sealed", async () => {
  const count = await exchangeFor("late", "unused")
  const channel = await clients.amqp()
  await channel.assertExchange("history", "x-recent-history")
  for (const body of ["plain", sealed]) await confirmed(channel, "history", "", body)
  await channel.assertQueue("late-log", stream)
  for (const path of ["exchange/late", "topic/late-log"]) await clients.api("PUT", `sealed/${path}`)
  await channel.bindExchange("late", "history", "")
  await channel.bindQueue("late-log", "history", "")
  await until(async () => (await valuesOf("late-log")).length > 0, "the stream has stored it")
  expect([await count(), await valuesOf("late-log")]).toEqual([1, [sealed]])
})
