/**
 * One client cannot stall or exhaust the broker, or starve its own consumers.
 */
import { tableOf, text } from "@effectmq/amqp/codec/FieldTable"
import { connect } from "amqplib"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { frameOf, headerFrame, methodFrame, publishFrames, RawAmqpClient } from "./RawAmqpClient.js"
import { Wire } from "../amqp10/Wire.js"
import { connectAsync } from "mqtt"

const mebibyte = 1024 * 1024

let broker: BrokerProcess
beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "limits.memoryBytesMax": 32 * mebibyte } })
})
afterAll(() => broker?.remove())

const open = async (virtualHost?: string, login?: string) => {
  const client = await RawAmqpClient.open(broker.amqpPort, virtualHost, login)
  onTestFinished(() => void client.socket.destroy())
  return client
}
const api = (method: string, path: string, body?: unknown) =>
  fetch(`${broker.adminUrl}/api/v1/${path}`, {
    method,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body)
  })
const times = (count: number, frame: (index: number) => Buffer) =>
  Buffer.concat(Array.from({ length: count }, (_, at) => frame(at)))
const countOf = async (client: RawAmqpClient, queue: string) =>
  (await client.call(1, "queue.declare", { queue, passive: true }))["messageCount"]

it.each(["publishes", "a commit", "dead letters", "MQTT"])("others are served in the middle of a fan-out by %s", async (way) => {
  const [publisher, other] = [await open(), await open()]
  const exchange = `wide ${way}`
  const short = tableOf({ "x-max-length": { type: "I", value: 0 } })
  const source = new Map(short).set("x-dead-letter-exchange", text(exchange))
  await publisher.call(1, "exchange.declare", { exchange, type: "fanout" })
  await publisher.call(1, "queue.declare", { queue: `source ${way}`, arguments: source })
  const bound = (queue: string, given = short) =>
    Buffer.concat([
      methodFrame(1, "queue.declare", { queue, arguments: given, exclusive: given === short, nowait: true }),
      methodFrame(1, "queue.bind", { queue, exchange, nowait: true })
    ])
  publisher.send(
    times(1000, (at) => bound(`${way} ${at}`)),
    bound(way, new Map())
  )
  await publisher.call(1, "exchange.bind", { source: "amq.topic", destination: exchange, routingKey: way })
  await publisher.call(1, way === "a commit" ? "tx.select" : "confirm.select")
  const target = way === "dead letters" ? { routingKey: `source ${way}` } : { exchange }
  const device = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
  onTestFinished(() => device.endAsync(true))
  // Less than one read from the socket.
  const commit = way === "a commit" ? [methodFrame(1, "tx.commit")] : []
  if (way === "MQTT") device.stream.write(times(500, () => Buffer.from("\x30\x07\x00\x04MQTTx")))
  else
    publisher.send(
      times(500, () => publishFrames(1, target, "x")),
      ...commit
    )
  const counts = new Set<unknown>()
  while (!counts.has(500)) counts.add(await countOf(other, way))
  expect(counts.size).toBeGreaterThan(4)
})

it.each([
  ["unfinished messages", (channel: number) => [methodFrame(channel, "basic.publish"), headerFrame(channel, 9 * mebibyte)], 3],
  ["transactions", (channel: number) => [methodFrame(channel, "tx.select")], 0]
])("%s draw on the memory budget", async (_, begin, frameType) => {
  const client = await open()
  for (let channel = 2; channel < 8; channel++) {
    const part = frameType === 0 ? publishFrames(channel, {}, "x".repeat(100_000)) : frameOf(3, channel, Buffer.alloc(100_000))
    client.send(
      methodFrame(channel, "channel.open"),
      ...begin(channel),
      times(80, () => part)
    )
  }
  expect(await client.take()).toMatchObject({ name: "connection.close", replyCode: 506 })
  const connection = await connect(`amqp://127.0.0.1:${broker.amqpPort}`)
  const channel = await connection.createConfirmChannel()
  const { queue } = await channel.assertQueue("", { exclusive: true })
  channel.sendToQueue(queue, Buffer.alloc(16 * mebibyte), { persistent: true })
  expect(await channel.get(queue)).toHaveProperty("content.length", 16 * mebibyte)
  await connection.close()
})

it("links of AMQP 1.0 draw on the memory budget", async () => {
  const wire = await Wire.open(broker.amqpPort)
  onTestFinished(() => void wire.socket.destroy())
  wire.socket.write(times(2000, (handle) => Wire.frame("attach", { name: `${handle}`.padEnd(900), handle, role: false })))
  await expect(wire.next("attach", ({ handle }) => handle === 1999)).rejects.toThrow("no memory is left")
})

it("a message passes a chain of 10,000 exchanges, which go with the last binding", async () => {
  const client = await open()
  const name = (at: number) => `chain ${at}`
  client.send(
    times(10_000, (at) =>
      methodFrame(1, "exchange.declare", { exchange: name(at), type: "fanout", autoDelete: true, nowait: true })
    ),
    times(9999, (at) => methodFrame(1, "exchange.bind", { source: name(at), destination: name(at + 1), nowait: true }))
  )
  await client.call(1, "queue.declare", { queue: "end" })
  await client.call(1, "queue.bind", { queue: "end", exchange: name(9999) })
  client.send(publishFrames(1, { exchange: name(0) }, "x"))
  expect(await client.call(1, "queue.delete", { queue: "end" })).toMatchObject({ messageCount: 1 })
  expect(await client.call(1, "exchange.declare", { exchange: name(0), passive: true })).toMatchObject({ replyCode: 404 })
})

it("a queue with more bindings than one command holds is deleted with them", async () => {
  const client = await open()
  const durable = { queue: "bound", durable: true }
  await client.call(1, "queue.declare", durable)
  const given = (at: number) => tableOf({ padding: text(String(at).padEnd(30_000)) })
  client.send(
    times(40, (at) =>
      methodFrame(1, "queue.bind", { queue: "bound", exchange: "amq.direct", arguments: given(at), nowait: true })
    )
  )
  expect(await client.call(1, "queue.delete", durable)).toMatchObject({ name: "queue.delete-ok" })
  expect(await (await api("GET", "amqp/bindings")).text()).not.toContain('"bound"')
})

it("patterns of policies and bindings are matched without backtracking", async () => {
  const policy = { pattern: "^([a-z]+\\.?)+$", appliesTo: "queues", priority: 0, definition: { "max-length": 1 } }
  expect((await api("PUT", "amqp/policies/nested", policy)).ok).toBe(true)
  const client = await open()
  const queues = ["a".repeat(200), `${"a".repeat(200)}-`]
  for (const queue of queues) {
    await client.call(1, "queue.declare", { queue })
    await client.call(1, "queue.bind", { queue, exchange: "amq.topic", routingKey: `${"#.".repeat(100)}z` })
  }
  const headers = tableOf({ CC: { type: "A", value: [text(`${"a.".repeat(5000)}z`)] } })
  client.send(times(2, () => publishFrames(1, { exchange: "amq.topic" }, "x", { headers })))
  expect([await countOf(client, queues[0]), await countOf(client, queues[1])]).toEqual([1, 2])
  await api("DELETE", "amqp/policies/nested")
})

it("counts have limits", async () => {
  const client = await open()
  await client.call(1, "queue.declare", { queue: "limits" })
  const headers = tableOf({ BCC: { type: "A", value: Array(1001).fill(text("k")) } })
  const wide = tableOf({ wide: { type: "A", value: Array(100_000).fill({ type: "V" }) } })
  const attempts = [
    ["1000 keys in CC and BCC", publishFrames(2, {}, "x", { headers })],
    ["20000 consumers", times(20_001, () => methodFrame(3, "basic.consume", { queue: "limits", nowait: true }))],
    ["bytes of arguments", times(11, () => methodFrame(4, "queue.declare", { exclusive: true, arguments: wide, nowait: true }))]
  ] as const
  for (const [at, [words, frames]] of attempts.entries()) {
    client.send(methodFrame(at + 2, "channel.open"), frames)
    expect(await client.take()).toMatchObject({ replyCode: 406, replyText: expect.stringContaining(words) })
  }
  expect(await client.call(1, "basic.consume", { queue: "limits" })).toMatchObject({ name: "basic.consume-ok" })
})

it.each([1, 30])(
  "queues share a channel's prefetch of %i, and a consumer without acknowledgements is not under it",
  async (prefetchCount) => {
    const client = await open()
    const queues = ["a", "b", "c", "free"].map((name) => `${name} ${prefetchCount}`)
    await client.call(1, "basic.qos", { prefetchCount, global: true })
    for (const queue of queues) {
      await client.call(1, "queue.declare", { queue })
      client.send(times(300, () => publishFrames(1, { routingKey: queue }, "x")))
      await client.call(1, "basic.consume", { queue, noAck: queue === queues[3] })
    }
    const countsOf = () => queues.map((queue) => client.received.filter(({ routingKey }) => routingKey === queue).length)
    for (let count = prefetchCount; count <= 150; count += prefetchCount) {
      await client.waitFor(() => client.received.length >= 300 + count)
      if (count < 150) client.send(methodFrame(1, "basic.ack", { multiple: true }))
    }
    expect(Math.min(...countsOf())).toBeGreaterThanOrEqual(30)
  }
)

it("a binding is answered when its recent history is routed, so replays cannot pile up", async () => {
  const client = await open()
  const remembered = tableOf({ "x-recent-history-length": { type: "I", value: 1000 } })
  await client.call(1, "exchange.declare", { exchange: "history", type: "x-recent-history", arguments: remembered })
  await client.call(1, "exchange.declare", { exchange: "replayed", type: "fanout" })
  for (let at = 0; at < 50; at++) {
    await client.call(1, "queue.declare", { queue: `replayed ${at}`, exclusive: true })
    await client.call(1, "queue.bind", { queue: `replayed ${at}`, exchange: "replayed" })
  }
  client.send(
    times(1000, () => publishFrames(1, { exchange: "history" }, "x")),
    methodFrame(1, "exchange.bind", { source: "history", destination: "replayed", nowait: true })
  )
  expect((await client.call(1, "queue.purge", { queue: "replayed 0" }))["messageCount"]).toBe(1000)
})

it("a direct reply reaches only the virtual host in which it was asked for", async () => {
  await api("PUT", "tenants/shop", {})
  for (const user of ["guest", "clerk?tenant=shop"]) await api("PUT", `users/${user}`, { password: "guest" })
  const [asker, stranger] = [await open(), await open("shop", "\0clerk\0guest")]
  const replyTo = "amq.rabbitmq.reply-to"
  await asker.call(1, "basic.consume", { queue: replyTo, noAck: true })
  await asker.call(1, "queue.declare", { queue: "questions" })
  asker.send(publishFrames(1, { routingKey: "questions" }, "?", { replyTo }))
  const routingKey = String((await asker.call(1, "basic.get", { queue: "questions" })).properties?.replyTo)
  stranger.send(publishFrames(1, { routingKey, mandatory: true }, "forged"))
  expect(await stranger.call(1, "queue.declare", { queue: routingKey, passive: true })).toMatchObject({ replyCode: 404 })
  asker.send(publishFrames(1, { routingKey }, "true"))
  expect(await asker.take("basic.deliver")).toMatchObject({ body: "true" })
})

it("a login checks one password, however many tenants have a user of its name", async () => {
  for (const tenant of ["t1", "t2", "t3", "t4"]) {
    await api("PUT", `tenants/${tenant}`, {})
    await api("PUT", `users/app?tenant=${tenant}`, { password: `of-${tenant}` })
  }
  const checks = async () => {
    const lines = (await (await fetch(`${broker.adminUrl}/metrics`)).text()).match(/^effectmq_authentications_total.*/gm) ?? []
    return lines.reduce((sum, line) => sum + Number(line.split(" ")[1]), 0)
  }
  const login = async (host: string, password: string) => {
    const before = await checks()
    const outcome = await connect(`amqp://app:${password}@127.0.0.1:${broker.amqpPort}/${host}`).then(
      (connection) => connection.close().then(() => "opened"),
      () => "refused"
    )
    return [outcome, (await checks()) - before]
  }
  expect(await login("t4", "of-t4")).toEqual(["opened", 1])
  expect(await login("t4", "of-t1")).toEqual(["refused", 1])
  expect(await login("nowhere", "of-t1")).toEqual(["refused", 1])
})
