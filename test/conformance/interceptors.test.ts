/**
 * Interceptors, as clients of every protocol meet them.
 */
import { once } from "node:events"
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { validateBatch } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { ConfirmChannel, GetMessage } from "amqplib"
import * as Layer from "effect/Layer"
import { CompressionTypes } from "kafkajs"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { checkedOrders } from "../../services/server/test/composing.interceptor.js"
import { until } from "../support/Until.js"
import { startInProcess } from "./broker.js"
import { clientsOf, confirmed } from "./PipelineClients.js"
import { RawKafkaClient } from "./RawKafkaClient.js"
import { obey } from "./amqp10/Rules.js"

const seen: Array<Interceptor.MessageSource & { readonly topic: string; readonly payload: string }> = []

const diverted: Array<string> = []
const storeDiverted = async (name: string) => {
  await new Promise(setImmediate)
  if (name === "in-vain") throw new Error("there is no room")
  diverted.push(name)
}

/** Does what the payload says. */
const obedient = Interceptor.layer({
  name: "a-obedient",
  appliesTo: ({ destination }) => destination !== "untouched",
  intercept: ({ messages, ...source }) => {
    for (const message of messages) {
      const payload = String(message.payload)
      seen.push({ ...source, topic: message.topic, payload })
      const [verb, argument = ""] = payload.replace(source.cause === "dead-letter" ? /^dead / : /^$/, "").split(" ")
      if (verb === "refuse") message.refuse(argument === "denied" ? "denied" : "invalid", "it was asked for")
      else if (verb === "divert") message.divert("it was asked for", () => storeDiverted(argument))
      else if (verb === "throw") throw new Error("it was asked for")
      else if (verb === "move") message.change({ key: argument })
      else if (verb === "forge") message.change({ headers: { "emq-publisher": "somebody" } })
      else if (verb === "grow") message.change({ payload: Buffer.alloc(Number(argument)) })
      else if (verb === "edit")
        message.change({ payload: "edited", headers: { added: "1", gone: undefined, "content-type": "a/b" } })
    }
  }
})

const guardsOneTopic = Interceptor.layer({
  name: "b-guard",
  appliesTo: ({ destination }) => destination === "guarded",
  intercept: ({ messages }) => void messages[0]?.refuse("denied", "it is guarded")
})

const lines: Array<string> = []
let broker: Awaited<ReturnType<typeof startInProcess>>
let clients: ReturnType<typeof clientsOf>

beforeAll(async () => {
  const settings = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, "log.level": "info", "kafka.groups.initialDelayMs": 0 }
  broker = await startInProcess(settings, (line) => lines.push(line), Layer.mergeAll(guardsOneTopic, checkedOrders, obedient))
  clients = clientsOf(broker)
  await clients.api("POST", "acl/rules", { effect: "deny", action: "publish", filter: "+/vault" })
})
afterEach(async () => {
  await clients.close()
  seen.length = 0
  diverted.length = 0
})
afterAll(() => broker?.stop())

const next = async (channel: ConfirmChannel, queue: string) => {
  let message: GetMessage | false = false
  await until(async () => (message = await channel.get(queue, { noAck: true })) !== false, `a message in ${queue}`)
  return message as unknown as GetMessage
}

it("the example of docs/composing.md holds for every protocol", async () => {
  await clients.api("PUT", "topics/orders", { mqttFilter: "orders/#" })
  const packets = await clients.subscribe("orders/#")
  const [mqtt, amqp, kafka] = [await clients.mqtt(), await clients.amqp(), await clients.producer()]
  const produce = (value: string) => kafka.send({ topic: "orders", messages: [{ key: "k", value }] })
  await expect(mqtt.publishAsync("orders/m", "{", { qos: 1 })).rejects.toMatchObject({ code: 0x99 })
  expect(await confirmed(amqp, "amq.topic", "orders.a", "{")).toBe(false)
  await expect(produce("{")).rejects.toMatchObject({ type: "INVALID_RECORD" })
  await mqtt.publishAsync("orders/m", "1", { qos: 1 })
  expect(await confirmed(amqp, "amq.topic", "orders.a", "2")).toBe(true)
  await produce("3")
  await until(() => packets.length === 3, "three orders")
  expect(packets.map(({ payload, properties }) => `${payload} ${properties?.userProperties?.["sent-by"]}`)).toEqual([
    "1 anonymous",
    "2 guest",
    "3 anonymous"
  ])
  // Once each, although each reached the other protocols too.
  expect(seen.map(({ protocol, topic }) => `${protocol} ${topic}`).slice(3)).toEqual([
    "mqtt orders/m",
    "amqp orders/a",
    "kafka orders/k"
  ])
  expect(lines.join()).toMatch(/refused in the pipeline.*an order must be JSON/)
})

describe("a diverted message is acknowledged once it is stored, and reaches nobody", () => {
  it("MQTT", async () => {
    const packets = await clients.subscribe("d/#")
    const client = await clients.mqtt()
    for (const qos of [1, 2] as const) {
      await client.publishAsync("d/a", `divert ${qos}`, { qos })
      expect(diverted.at(-1)).toBe(String(qos))
      await expect(client.publishAsync("d/a", "divert in-vain", { qos })).rejects.toMatchObject({ code: 0x83 })
    }
    await client.publishAsync("d/a", "last", { qos: 1 })
    await until(() => packets.length > 0, "the last message")
    expect(packets.map(({ payload }) => String(payload))).toEqual(["last"])
  })

  it("AMQP", async () => {
    const channel = await clients.amqp()
    await channel.assertQueue("diverting")
    expect(await confirmed(channel, "", "diverting", "divert a")).toBe(true)
    expect(diverted).toEqual(["a"])
    expect(await confirmed(channel, "", "diverting", "divert in-vain")).toBe(false)
    expect((await channel.checkQueue("diverting")).messageCount).toBe(0)
  })

  it.each([CompressionTypes.None, CompressionTypes.GZIP])("Kafka, with compression %i", async (compression) => {
    const topic = `diverting-${compression}`
    await clients.api("PUT", `topics/${topic}`, {})
    const producer = await clients.producer("idempotent", true)
    const send = (...values: ReadonlyArray<string>) =>
      producer.send({ topic, compression, messages: values.map((value) => ({ value })) })
    await send("divert a", "1", "divert b")
    await send("divert c")
    await send("2")
    await expect(send("divert d", "refuse")).rejects.toMatchObject({ type: "INVALID_RECORD" })
    expect(diverted).toEqual(["a", "b", "c"])
    const { records } = await clients.api("GET", `topics/${topic}/records`)
    expect(records.map(({ offset }: { offset: number }) => offset)).toEqual([1, 4])
    const consumed = await clients.consume(topic)
    await until(() => consumed.length === 2, "both records")
  })
})

describe("MQTT", () => {
  it.each([
    ["refuse", 0x99],
    ["refuse denied", 0x87],
    ["throw", 0x83],
    ["forge", 0x83],
    ["move m/vault", 0x87],
    ["move $SYS/broker/version", 0x87],
    ["move guarded", 0x87],
    ["move m/#", 0x99],
    ["move $delayed/1/m/vault", 0x87],
    ["grow 17000000", 0x97]
  ])("%s is refused with its code, at QoS 1 and 2", async (payload, code) => {
    const packets = await clients.subscribe("#")
    const client = await clients.mqtt()
    for (const qos of [1, 2] as const) await expect(client.publishAsync("m/a", payload, { qos })).rejects.toMatchObject({ code })
    await client.publishAsync("m/a", payload, { qos: 0 })
    await client.publishAsync("m/end", "end", { qos: 2 })
    await until(() => packets.length > 0, "the last message")
    expect(packets).toMatchObject([{ topic: "m/end" }])
  })

  it("a client of 3.1.1 is not acknowledged where an interceptor fails", async () => {
    const client = await clients.mqtt({ protocolVersion: 4 })
    let isAcknowledged = false
    client.on("packetreceive", ({ cmd }) => (isAcknowledged ||= cmd === "puback"))
    client.publish("m/a", "throw", { qos: 1 })
    await until(() => !client.connected, "the connection ends")
    expect(isAcknowledged).toBe(false)
  })

  it("a change keeps the other properties, and is what is retained", async () => {
    const client = await clients.mqtt()
    const properties = { responseTopic: "back", userProperties: { kept: ["1", "2"], gone: "x" } }
    await client.publishAsync("r/a", "edit", { qos: 1, retain: true, properties })
    const packets = await clients.subscribe("r/#", { protocolVersion: 5 })
    await until(() => packets.length === 1, "the retained message")
    await client.publishAsync("m/a", "move r/b", { qos: 1 })
    await until(() => packets.length === 2, "the moved message")
    expect(packets).toMatchObject([{ payload: Buffer.from("edited") }, { topic: "r/b" }])
    expect(packets[0]?.properties).toEqual({
      contentType: "a/b",
      responseTopic: "back",
      userProperties: { kept: ["1", "2"], added: "1" }
    })
    await client.publishAsync("r/a", "", { qos: 1, retain: true })
  })

  it("a delayed message passes once, when it is received", async () => {
    const packets = await clients.subscribe("d/#")
    const client = await clients.mqtt()
    await expect(client.publishAsync("$delayed/0/d/a", "refuse", { qos: 1 })).rejects.toMatchObject({ code: 0x99 })
    await client.publishAsync("$delayed/0/d/a", "edit", { qos: 1 })
    await until(() => packets.length === 1, "the message is due")
    expect(String(packets[0]?.payload)).toBe("edited")
    expect(seen.map(({ cause, destination }) => `${cause} ${destination}`)).toEqual(["delayed d/a", "delayed d/a"])
  })

  it("a will passes when it is published, within its client's rights", async () => {
    const packets = await clients.subscribe("w/#")
    for (const [index, payload] of ["refuse", "move w/vault", "throw", "move w/b"].entries()) {
      const client = await clients.mqtt({ will: { topic: "w/a", payload: Buffer.from(payload), qos: 1, retain: false } })
      expect(seen).toHaveLength(index)
      client.stream.destroy()
      await until(() => seen.length > index, "the will has passed")
    }
    await until(() => packets.length > 0, "the last will")
    expect(packets).toMatchObject([{ topic: "w/b" }])
    expect(seen.map(({ cause }) => cause)).toEqual(["will", "will", "will", "will"])
  })
})

it("AMQP 1.0: a message is refused, diverted or changed, and keeps what was not changed", () =>
  obey(broker.amqpPort, async ({ name, wire }) => {
    const [sender, handle] = [await wire.sender(name), await wire.receiver(name)]
    expect(await wire.publish(sender, "refuse")).toBe("rejected amqp:precondition-failed")
    expect(await wire.publish(sender, "refuse denied")).toBe("rejected amqp:unauthorized-access")
    expect([await wire.publish(sender, "divert one"), diverted]).toEqual(["accepted", ["one"]])
    expect(await wire.publish(sender, "divert in-vain")).toMatch(/^rejected/)
    await wire.publish(sender, {
      body: "edit",
      subject: "kept",
      message_id: 7,
      application_properties: { gone: 1, at: new Date(5) }
    })
    const { message } = await wire.take(handle)
    expect(message).toMatchObject({ body: "edited", subject: "kept", message_id: 7, content_type: "a/b" })
    expect(message.application_properties).toEqual({ added: "1", at: new Date(5) })
  }))

describe("AMQP", () => {
  it("a refusal is a nack, or without confirms the end of the channel", async () => {
    const channel = await clients.amqp()
    await channel.assertQueue("refused")
    for (const body of ["refuse", "throw", "grow 17000000"]) expect(await confirmed(channel, "", "refused", body)).toBe(false)
    const plain = await (await clients.amqpConnection()).createChannel()
    plain.sendToQueue("refused", Buffer.from("refuse"))
    expect((await once(plain, "error"))[0]).toMatchObject({ code: 406, message: expect.stringContaining("it was asked for") })
    expect((await channel.checkQueue("refused")).messageCount).toBe(0)
  })

  it.each(["CC", "BCC"])("a refusal holds for the keys in %s", async (header) => {
    const channel = await clients.amqp()
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.bindQueue(queue, "amq.direct", "orders.a")
    const options = { [header]: ["other", "orders.a"] }
    expect(await confirmed(channel, "amq.direct", "free", "{", options)).toBe(false)
    expect(await confirmed(channel, "amq.direct", "free", "1", options)).toBe(true)
    expect(String((await next(channel, queue)).content)).toBe("1")
  })

  it("a changed key needs its own right", async () => {
    const channel = await clients.amqp()
    await channel.assertQueue("moved")
    await channel.bindQueue("moved", "amq.topic", "a.#")
    expect(await confirmed(channel, "amq.topic", "b.c", "move a.b")).toBe(true)
    expect((await next(channel, "moved")).fields.routingKey).toBe("a.b")
    channel.publish("amq.topic", "b.c", Buffer.from("move a.vault"))
    expect((await once(channel, "error"))[0]).toMatchObject({ code: 403 })
    // Nor by way of another exchange.
    const other = await clients.amqp()
    await other.bindExchange("amq.topic", "amq.fanout", "")
    await confirmed(other, "amq.fanout", "b.c", "move a.vault")
    expect((await other.checkQueue("moved")).messageCount).toBe(0)
  })

  it("a change keeps the other properties, and the types of headers", async () => {
    const channel = await clients.amqp()
    await channel.assertQueue("edited")
    await confirmed(channel, "", "edited", "edit", {
      priority: 3,
      contentType: "x",
      headers: { n: 1, table: { a: true }, gone: "x" }
    })
    const { content, properties } = await next(channel, "edited")
    expect([String(content), properties.priority, properties.contentType]).toEqual(["edited", 3, "a/b"])
    expect(properties.headers).toEqual({ n: 1, table: { a: true }, added: "1" })
  })

  it("dead letters pass, and reach no topic that is closed to them", async () => {
    const packets = await clients.subscribe("letters/#")
    const channel = await clients.amqp()
    await channel.assertQueue("dying", { messageTtl: 0, deadLetterExchange: "amq.topic", deadLetterRoutingKey: "letters.a" })
    for (const body of ["dead refuse", "dead move letters.vault", "dead edit"]) await confirmed(channel, "", "dying", body)
    await until(() => packets.length > 0, "the last letter")
    expect(packets).toMatchObject([{ topic: "letters/a", payload: Buffer.from("edited") }])
    expect(seen.filter(({ cause }) => cause === "dead-letter")).toHaveLength(3)
  })

  it("a delayed message passes once", async () => {
    const channel = await clients.amqp()
    await channel.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } })
    await channel.assertQueue("later")
    await channel.bindQueue("later", "later", "")
    await confirmed(channel, "later", "", "edit", { headers: { "x-delay": 1 } })
    expect(String((await next(channel, "later")).content)).toBe("edited")
    expect(seen).toMatchObject([{ cause: "delayed", destination: "later" }])
  })
})

describe("Kafka", () => {
  const batchOf = (...values: ReadonlyArray<string>) => {
    const builder = new RecordBatchBuilder()
    for (const value of values) builder.append(Date.now(), "k", Buffer.from(value))
    return builder.finish()
  }
  const call: RawKafkaClient["call"] = async (...request) => {
    const client = await RawKafkaClient.open(broker.kafkaPort)
    return client.call(...request).finally(() => client.socket.destroy())
  }
  const produce = async (name: string, batch: Buffer) => {
    const topicData = [{ name, partitionData: [{ index: 0, records: [batch] }] }]
    return (await call("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData })).responses[0].partitionResponses[0]
  }
  const fetched = async (topic: string): Promise<Buffer> => {
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }] }]
    return (await call("Fetch", 4, { maxWaitMs: 0, minBytes: 0, isolationLevel: 0, topics })).responses[0].partitions[0].records
  }

  it("a batch is refused whole, and its records at fault are named", async () => {
    await clients.api("PUT", "topics/bound", { mqttFilter: "k/#" })
    expect(await produce("bound", batchOf("fine", "refuse", "fine", "refuse"))).toMatchObject({
      errorCode: 87,
      errorMessage: "it was asked for",
      recordErrors: [{ batchIndex: 1 }, { batchIndex: 3 }]
    })
    const damaged = batchOf("edit", "fine").fill("x", 80, 81)
    const codes = []
    for (const value of ["move vault", "throw", "grow 2000000"])
      codes.push((await produce("bound", batchOf("fine", value))).errorCode)
    expect([...codes, (await produce("bound", damaged)).errorCode]).toEqual([29, -1, 10, 2])
    expect(await produce("bound", batchOf("fine"))).toMatchObject({ errorCode: 0, baseOffset: 0 })
  })

  it("a changed batch keeps its compression, its order and its producer's sequence", async () => {
    await clients.api("PUT", "topics/changed", {})
    const producer = await clients.producer("idempotent", true)
    const values = Array.from({ length: 1500 }, (_, index) => (index % 700 === 1 ? "edit" : String(index)))
    const messages = values.map((value) => ({ key: "k", value, headers: { gone: "x", kept: "y" } }))
    await producer.send({ topic: "changed", compression: CompressionTypes.GZIP, messages })
    await producer.send({ topic: "changed", messages: [{ key: "k", value: "move other" }] })
    const records = await clients.consume("changed")
    await until(() => records.length === 1501, "all records")
    expect(records.map(({ value }) => value)).toEqual([
      ...values.map((value) => (value === "edit" ? "edited" : value)),
      "move other"
    ])
    expect([records[1401]?.headers, records[1500]?.key]).toEqual([{ kept: "y", added: "1", "content-type": "a/b" }, "other"])
    const stored = await fetched("changed")
    expect([(stored[22] as number) & 7, validateBatch(stored)]).toEqual([CompressionTypes.GZIP, undefined])
  })

  it("a batch that no interceptor changes is stored byte for byte", async () => {
    await clients.api("PUT", "topics/untouched", {})
    const batch = batchOf("edit", "refuse")
    await produce("untouched", batch)
    expect((await fetched("untouched")).subarray(16)).toEqual(batch.subarray(16))
    expect(seen).toEqual([])
  })
})
