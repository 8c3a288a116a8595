/**
 * Shovels to and from RabbitMQ.
 */
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { adminOf, amqpAt, mqttAt, producerAt, reaches } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"
import { startRabbit } from "../amqp/RabbitPeer.js"

let rabbit: Awaited<ReturnType<typeof startRabbit>>
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>
let url = ""

beforeAll(async () => {
  ;[rabbit, broker] = await Promise.all([startRabbit(), BrokerProcess.start({ hasAllProtocols: true })])
  admin = adminOf(broker)
  url = `amqp://guest:guest@127.0.0.1:${rabbit.port}`
})
afterAll(async () => {
  await broker?.remove()
  await rabbit?.stop()
})

it("an imported shovel and one back lose nothing through kill -9, and keep the properties", async () => {
  const { channel, consume } = await amqpAt(rabbit.port)
  const count = 10_000
  const headers = { n: 7, at: { "!": "timestamp", value: 5 }, bytes: Buffer.of(0, 255), table: { list: [true, 1.5, null] } }
  const properties = { deliveryMode: 2, priority: 3, correlationId: "c", timestamp: 9, type: "t", appId: "a", headers }
  await channel.assertQueue("out")
  for (let at = 0; at < count; at++) channel.sendToQueue("out", Buffer.from(String(at)), { ...properties, userId: "guest" })
  await channel.waitForConfirms()
  const got = await consume("back")
  const value = { "src-uri": url, "src-queue": "out", "dest-uri": "amqp://", "dest-queue": "middle", "src-prefetch-count": 50 }
  await admin.call("POST", "amqp/definitions", { parameters: [{ component: "shovel", vhost: "/", name: "in", value }] })
  const added = await broker.command(
    "connector",
    "shovel",
    "back",
    "--from-queue",
    "middle",
    "--to-url",
    url,
    "--to-queue",
    "back"
  )
  expect(added.stdout).toContain("queue back at amqp://guest:***@127.0.0.1")
  await admin.call("POST", "connectors/in/resume")
  await reaches(got, 200)
  await broker.kill9()
  expect(got.length).toBeLessThan(count)
  await broker.start()
  const distinct = () => new Set(got.map(({ content }) => String(content))).size
  await until(
    () => got.length >= count && distinct() === count,
    () => `all are back; ${distinct()} are`,
    120_000
  )
  expect(got[0].properties).toMatchObject({ ...properties, userId: undefined })
})

it("a shovel waits for a missing exchange, and reads one", async () => {
  const { channel } = await amqpAt(rabbit.port)
  await admin.put("connectors/up", { type: "shovel", filter: "up/#", to: { url, exchange: "hub" } })
  await admin.call("POST", "connectors/up/pause")
  const { got, send } = await mqttAt(broker.port, {}, "down")
  await send("up/1", "x")
  await admin.call("POST", "connectors/up/resume")
  await admin.status("connectors/up", ({ lag, problem }) => lag === 1 && /no exchange 'hub'/.test(problem ?? ""))
  await admin.call("POST", "connectors/up/pause")
  await channel.assertExchange("hub", "topic")
  await channel.assertQueue("effectmq.shovel.down")
  const from = { url, exchange: "hub", routingKey: "up.*" }
  await admin.put("connectors/down", { type: "shovel", from, to: { exchange: "amq.topic", routingKey: "down" } })
  await until(async () => (await channel.checkQueue("effectmq.shovel.down")).consumerCount === 1, "the shovel consumes")
  await admin.call("POST", "connectors/up/resume")
  await reaches(got, 1)
  expect(got).toEqual(["down x"])
})

it("a shovel repeats nothing into a queue that is full", async () => {
  const { channel } = await amqpAt(rabbit.port)
  await channel.assertQueue("bounded", { arguments: { "x-max-length": 100, "x-overflow": "reject-publish" } })
  await admin.put("connectors/bounded", { type: "shovel", filter: "bounded", to: { url, queue: "bounded" } })
  await admin.call("POST", "connectors/bounded/pause")
  const { send } = await mqttAt(broker.port)
  const all = Array.from({ length: 500 }, (_, n) => n)
  await Promise.all(all.map((n) => send("bounded", n)))
  await admin.call("POST", "connectors/bounded/resume")
  await admin.status("connectors/bounded", ({ problem, sent }) => sent === 100 && problem !== undefined)
  const got: Array<number> = []
  await channel.consume("bounded", (message) => got.push(Number(String(message?.content))), { noAck: true })
  await admin.countersReach("connectors/bounded", { sent: 500, lag: 0 })
  await reaches(got, 500)
  expect(got.sort((one, other) => one - other)).toEqual(all)
})

it.each(["classic", "quorum"])("a shovel keeps the order of a partition through a full %s queue", async (type) => {
  const { channel } = await amqpAt(rabbit.port)
  // A large message is refused while a small one after it would still fit.
  const limits = { "x-queue-type": type, "x-max-length-bytes": 2000, "x-overflow": "reject-publish" }
  await channel.assertQueue(type, { arguments: limits })
  await admin.put(`topics/${type}`, { partitions: 1 })
  const all = Array.from({ length: 60 }, (_, n) => String(n).padEnd(n % 3 === 0 ? 600 : 3))
  const producer = await producerAt(broker.kafkaPort)
  await producer.send({ topic: type, messages: all.map((value) => ({ value })) })
  await admin.put(`connectors/${type}`, { type: "shovel", topic: type, start: "earliest", to: { url, queue: type } })
  await admin.status(`connectors/${type}`, ({ problem }) => problem?.includes("may be full") === true)
  const got: Array<string> = []
  await channel.prefetch(1)
  await channel.consume(type, (message) => {
    if (message === null) return
    got.push(String(message.content))
    channel.ack(message)
  })
  await admin.countersReach(`connectors/${type}`, { sent: all.length, deadLetters: 0, lag: 0 })
  await reaches(got, all.length)
  expect(got).toEqual(all)
})

it("a wrong password is reported without being shown", async () => {
  await admin.put("connectors/wrong", {
    type: "shovel",
    from: { url: url.replace(":guest", ":SECRET"), queue: "q" },
    to: { queue: "q" }
  })
  const status = await admin.status("connectors/wrong", ({ problem }) => /ACCESS.REFUSED/.test(problem ?? ""))
  expect(JSON.stringify(status) + broker.output).not.toContain("SECRET")
})

it("a small node leaves the backlog of a full destination in RabbitMQ, and moves all of it later", async () => {
  const small = await BrokerProcess.start({ hasAllProtocols: true, settings: { "node.memoryBytes": 256 * 2 ** 20 } })
  onTestFinished(() => small.remove())
  const [remote, local, count] = [await amqpAt(rabbit.port), await amqpAt(small.amqpPort), 60]
  await remote.channel.assertQueue("large")
  for (let at = 0; at < count; at++) remote.channel.sendToQueue("large", Buffer.alloc(500_000, at), { persistent: true })
  await remote.channel.waitForConfirms()
  const bounded = { maxLength: 5, arguments: { "x-overflow": "reject-publish" } }
  await local.channel.assertQueue("full", bounded)
  await adminOf(small).put("connectors/large", { type: "shovel", from: { url, queue: "large" }, to: { queue: "full" } })
  await until(() => small.output.includes("takes fewer messages"), "the shovel has given up its first connection", 60_000)
  const holdsFew = async () => {
    const { consumerCount, messageCount } = await remote.channel.checkQueue("large")
    return consumerCount === 1 && messageCount >= 40 && messageCount < count - 5
  }
  await until(holdsFew, "the shovel has only the messages for which it has room", 60_000)
  const got = new Set<number>()
  const { consumerTag } = await local.channel.consume("full", (message) => got.add(message?.content[0] as number), {
    noAck: true
  })
  await until(() => got.size === count, "all messages have arrived", 60_000)

  await local.channel.cancel(consumerTag)
  for (let at = 0; at < 300; at++) remote.channel.sendToQueue("large", Buffer.of(at))
  await remote.channel.waitForConfirms()
  const hasWholePrefetch = async () => (await remote.channel.checkQueue("large")).messageCount <= 300 - 200
  await until(hasWholePrefetch, "the shovel takes 200 small messages at once again", 60_000)
})
