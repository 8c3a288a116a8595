/**
 * AMQP clients in a cluster of three processes: they use any queue through any node; a virtual host of a lost node is told as such, and back
 * with it.
 */
import { type ChannelModel, connect } from "amqplib"
import kafkajs from "kafkajs"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { until } from "../../support/Until.js"
import { obey, rules } from "./Rules.js"

describe("AMQP in a cluster", () => {
  let cluster: ClusterProcesses
  const ports = new Map<number, number>()
  const kafkaPorts = new Map<number, number>()
  const open: Array<ChannelModel> = []

  const look = async (nodeId: number) => {
    const { body } = await cluster.call(nodeId, "GET", "status")
    const { listeners } = body as { readonly listeners: ReadonlyArray<{ readonly name: string; readonly port: number }> }
    ports.set(nodeId, listeners.find(({ name }) => name === "amqp.tcp")?.port as number)
    kafkaPorts.set(nodeId, listeners.find(({ name }) => name === "kafka.tcp")?.port as number)
  }
  const come = async (nodeId: number): Promise<ChannelModel> => {
    const connection = await connect(`amqp://guest:guest@127.0.0.1:${ports.get(nodeId)}`)
    connection.on("error", () => {})
    open.push(connection)
    return connection
  }
  const mqttAt = (nodeId: number) => connectAsync(`mqtt://127.0.0.1:${cluster.node(nodeId).port}`)
  /** The node of the virtual host, and another. */
  let places: { readonly home: number; readonly other: number }

  beforeAll(async () => {
    cluster = await ClusterProcesses.start({
      nodes: 3,
      settings: { "cluster.replicas": 1, "amqp.tcp.port": 0, "kafka.tcp.port": 0 }
    })
    for (const nodeId of cluster.nodeIds) await look(nodeId)
    // Before it has queues, a virtual host is on one node.
    await (await (await come(1)).createChannel()).assertExchange("first", "direct")
    const nodes = (await cluster.status(1))?.nodes ?? []
    const home = nodes.find(({ holds }) => holds?.virtualHosts.includes("default"))?.nodeId as number
    places = { home, other: cluster.nodeIds.find((nodeId) => nodeId !== home) as number }
  })
  afterAll(async () => {
    for (const connection of open) await connection.close().catch(() => {})
    await cluster?.remove()
  })

  it("has one set of queues, through any node", async () => {
    const [first, second, third] = [await come(1), await come(2), await come(3)]
    const publisher = await first.createConfirmChannel()
    await publisher.assertQueue("work", { durable: true })
    const heard: Array<string> = []
    for (const [name, connection] of [["second", second] as const, ["third", third] as const]) {
      const channel = await connection.createChannel()
      await channel.prefetch(1)
      await channel.consume("work", (message) => {
        if (message === null) return
        heard.push(`${name} ${message.content.length}`)
        channel.ack(message)
      })
    }
    for (let at = 0; at < 20; at++) publisher.sendToQueue("work", Buffer.alloc(at === 7 ? 2_000_000 : 10), { persistent: true })
    await publisher.waitForConfirms()
    await until(() => heard.length === 20, "every message is heard once")
    expect(new Set(heard.map((text) => text.split(" ")[0]))).toEqual(new Set(["second", "third"]))
    expect(heard.filter((text) => text.endsWith("2000000"))).toHaveLength(1)
    // An exclusive queue is its connection's alone, wherever others come from.
    const own = await (await first.createChannel()).assertQueue("", { exclusive: true })
    const other = await second.createChannel()
    other.on("error", () => {})
    await expect(other.checkQueue(own.queue)).rejects.toThrow("RESOURCE_LOCKED")
  })

  it("has streams that Kafka clients read, whichever node they ask", async () => {
    const channel = await (await come(3)).createConfirmChannel()
    await channel.assertQueue("log", { durable: true, arguments: { "x-queue-type": "stream" } })
    for (const text of ["one", "two"]) channel.sendToQueue("log", Buffer.from(text))
    await channel.waitForConfirms()
    const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${kafkaPorts.get(1)}`], logLevel: kafkajs.logLevel.NOTHING })
    const consumer = kafka.consumer({ groupId: "log-readers" })
    const read: Array<string> = []
    await consumer.connect()
    await consumer.subscribe({ topics: ["log"], fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void read.push(String(message.value)) })
    await until(() => read.length === 2, "Kafka reads the stream")
    await consumer.disconnect()
    expect(read).toEqual(["one", "two"])
  })

  it("shares amq.topic with MQTT clients of every node; a queue that is full holds up nothing", async () => {
    const { other } = places
    const channel = await (await come(other)).createConfirmChannel()
    await channel.assertQueue("full", { exclusive: true, maxLength: 0, arguments: { "x-overflow": "reject-publish" } })
    await channel.bindQueue("full", "amq.topic", "full")
    const clients = await Promise.all(cluster.nodeIds.map(mqttAt))
    await clients[other - 1]?.publishAsync("full", "refused", { qos: 1 })
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.bindQueue(queue, "amq.topic", "up.#")
    const heard: Array<string> = []
    for (const [index, client] of clients.entries()) {
      for (const qos of [0, 1, 2] as const) await client.publishAsync("up/a", "by MQTT", { qos })
      client.on("message", (topic) => heard.push(`${index} ${topic}`))
      await client.subscribeAsync("down/#", { qos: 1 })
    }
    expect((await channel.checkQueue(queue)).messageCount).toBe(9)
    channel.publish("amq.topic", "down.a", Buffer.from("by AMQP"), { persistent: true })
    await channel.waitForConfirms()
    await until(() => heard.length >= 3, "subscribers of all nodes have it")
    expect(heard.sort()).toEqual(["0 down/a", "1 down/a", "2 down/a"])
    for (const client of clients) await client.endAsync()
  })

  it("opens imported queues on one node each", async () => {
    const names = ["a", "b", "c", "d"]
    const queues = names.map((vhost) => ({ vhost, name: "imported", durable: true }))
    const counted = async () => {
      let sum = 0
      for (const nodeId of cluster.nodeIds) {
        const { adminHeaders: headers, adminUrl } = cluster.node(nodeId)
        const metrics = await (await fetch(`${adminUrl}/metrics`, { headers })).text()
        sum += Number(/^effectmq_amqp_queues\S* (\d+)/m.exec(metrics)?.[1])
      }
      return sum
    }
    const before = await counted()
    const { body } = await cluster.call(1, "POST", "amqp/definitions", { vhosts: names.map((name) => ({ name })), queues })
    expect(body).toEqual({ imported: { vhosts: 4, queues: 4 }, skipped: [] })
    await until(async () => (await counted()) >= before + 4, "the queues are open before anybody asks")
    for (const name of names) expect((await cluster.call(1, "GET", `amqp/queues/imported?tenant=${name}`)).status).toBe(200)
    expect(await counted()).toBe(before + 4)
  })

  it("keeps an imported transient exchange or lists it, and takes a topic for a stream only on the stream's node", async () => {
    const names = ["a", "b", "c", "d"]
    await cluster.call(1, "POST", "amqp/definitions", { vhosts: names.map((name) => ({ name })) })
    const topics = ["s0", "s1", "s2", "s3"]
    const stream = { durable: true, arguments: { "x-queue-type": "stream" } }
    for (const vhost of names) {
      for (const name of topics) await cluster.call(1, "PUT", `topics/${name}?tenant=${vhost}`, {})
      const exchanges = [{ vhost, name: "passing", type: "direct", durable: false }]
      const queues = topics.map((name) => ({ vhost, name, ...stream }))
      const report = JSON.stringify((await cluster.call(1, "POST", "amqp/definitions", { exchanges, queues })).body)
      const kept = JSON.stringify((await cluster.call(1, "GET", `amqp/exchanges?tenant=${vhost}`)).body)
      expect.soft(report.includes("passing")).toBe(!kept.includes("passing"))
      for (const name of topics) {
        const { status } = await cluster.call(1, "PUT", `amqp/queues/${name}?tenant=${vhost}`, stream)
        expect.soft(status).toBe(report.includes(name) ? 409 : 201)
      }
    }
  })

  describe("through another node than its home", () => {
    it.each([2, 17])("has the home import a file of %i MB", async (size) => {
      // Only the home can declare a transient queue.
      const file = { explanation: "x".repeat(size * 1e6), queues: [{ vhost: "/", name: `large-${size}`, durable: false }] }
      const { body } = await cluster.call(places.other, "POST", "amqp/definitions", file)
      expect(body).toEqual({ imported: { queues: 1 }, skipped: [] })
    })

    it("refuses to import durable objects under the names of transient ones, as the home does", async () => {
      const channel = await (await come(places.home)).createChannel()
      await channel.assertQueue("held", { durable: false })
      await channel.assertQueue("locked", { durable: true, exclusive: true })
      await channel.assertExchange("held", "direct", { durable: false })
      const queues = ["held", "locked", "free"].map((name) => ({ vhost: "/", name, durable: true }))
      const file = { queues, exchanges: [{ vhost: "/", name: "held", type: "direct", durable: true }] }
      // The tenant in the query decides which node imports.
      const names = ["e", "f", "g", "h", "i", "j"]
      await cluster.call(1, "POST", "amqp/definitions", { vhosts: names.map((name) => ({ name })) })
      for (const name of names)
        await cluster.call(1, "PUT", `amqp/exchanges/first?tenant=${name}`, { type: "direct", durable: true })
      const nodes = (await cluster.status(1))?.nodes ?? []
      const others = nodes.flatMap(({ holds, nodeId }) => (nodeId === places.home ? [] : (holds?.virtualHosts ?? [])))
      const reportOf = async (tenant: string | undefined) => {
        const { body } = await cluster.call(places.other, "POST", `amqp/definitions?tenant=${tenant}`, file)
        const { failed = [], imported } = body as { readonly failed?: Array<string>; readonly imported: object }
        return { failed: failed.sort(), imported }
      }
      const report = await reportOf(others[0])
      expect([report.imported, report.failed.length]).toEqual([{ queues: 1 }, 3])
      expect(await reportOf("default")).toEqual(report)
      for (const name of ["held", "locked", "free"]) await channel.deleteQueue(name)
      await channel.deleteExchange("held")
    })

    it("gets a long list of connections from another node", async () => {
      const channel = await (await come(places.home)).createChannel()
      const { queue } = await channel.assertQueue("", { exclusive: true })
      const tags = Array.from({ length: 1000 }, (_, at) => `listed-${at}`.padEnd(250, "."))
      for (const consumerTag of tags) await channel.consume(queue, () => {}, { consumerTag })
      const { body } = await cluster.call(places.other, "GET", "amqp-connections")
      expect(JSON.stringify(body).match(/listed-\d+\.+/g)).toEqual(tags)
      await channel.deleteQueue(queue)
    })

    it("gets a list that is larger than a frame between nodes", async () => {
      const channel = await (await come(places.home)).createChannel()
      const { queue } = await channel.assertQueue("", { exclusive: true })
      // JSON spells each of these characters with six bytes.
      const note = "\u0001".repeat(10_000)
      for (let at = 0; at < 300; at++) await channel.bindQueue(queue, "first", String(at), { note })
      const { body } = await cluster.call(places.other, "GET", "amqp/bindings")
      const bindings = body as ReadonlyArray<{ readonly arguments: { readonly note?: string } }>
      expect(bindings.filter((binding) => binding.arguments.note === note).length).toBe(300)
      await channel.deleteQueue(queue)
    })

    it.each(Object.entries(rules))("%s", async (_, rule) => obey(`amqp://guest:guest@127.0.0.1:${ports.get(places.other)}`, rule))
  })

  it("tells clients to try again while the node of a virtual host is lost, and has all when it is back", async () => {
    const keeper = await (await come(1)).createConfirmChannel()
    await keeper.assertQueue("kept", { durable: true })
    keeper.sendToQueue("kept", Buffer.from("still here"), { persistent: true })
    await keeper.waitForConfirms()
    await keeper.bindQueue("kept", "amq.topic", "kept.#")
    const { home, other } = places
    await cluster.node(home).kill9()
    const refusal = () =>
      come(other).then(
        () => "",
        (error: Error) => error.message
      )
    // amqplib names the method with which it was refused, and not the text.
    await until(async () => (await refusal()).includes("ConnectionClose"), "clients are refused")
    const mqtt = await mqttAt(other)
    await mqtt.publishAsync("kept/a", "meanwhile", { qos: 1 })
    await mqtt.endAsync()
    await cluster.node(home).start()
    await until(async () => (await refusal()) === "", "clients are let in again")
    const kept: Array<string> = []
    await (await (await come(other)).createChannel()).consume("kept", (message) => void kept.push(String(message?.content)))
    await until(
      () => kept.length >= 2,
      () => `the queue has what it had, and what it missed: ${kept}`
    )
    expect(kept).toEqual(["still here", "meanwhile"])
  })
})
