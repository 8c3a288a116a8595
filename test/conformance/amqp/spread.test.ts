/**
 * One virtual host over the three shard groups of three processes: its queues are spread, and clients use them from any node.
 */
import { type Channel, type ChannelModel, connect, type ConsumeMessage, type Message } from "amqplib"
import { connectAsync } from "mqtt"
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { until } from "../../support/Until.js"
import { exchangeRules } from "./ExchangeRules.js"
import { queueRules } from "./QueueRules.js"
import { obey, type Rule, rules, send, take, texts } from "./Rules.js"
import { transacted } from "./Transacted.js"
import { isFull } from "../../support/Full.js"
import type { Socket } from "node:net"
import * as amqp10 from "../amqp10/Rules.js"
import { transactionRules } from "../amqp10/TransactionRules.js"
import { Wire } from "../amqp10/Wire.js"

const placed = (locator: string, more: object = {}) => ({ arguments: { "x-queue-leader-locator": locator, ...more } })
const here = (more?: object) => placed("client-local", more)

describe("a virtual host over several shard groups", () => {
  let cluster: ClusterProcesses
  /** The node of the virtual host, and the two others. */
  let [home, second, third] = [0, 0, 0]
  const urls = new Map<number, string>()
  const open: Array<ChannelModel> = []
  /** Why the broker has closed connections. */
  const reasons: Array<string> = []

  const look = async (nodeId: number) => {
    const { listeners } = (await cluster.call(nodeId, "GET", "status")).body as {
      listeners: Array<{ name: string; port: number }>
    }
    urls.set(nodeId, `amqp://guest:guest@127.0.0.1:${listeners.find(({ name }) => name === "amqp.tcp")?.port}`)
  }
  const connection = async (nodeId: number) => {
    open.push((await connect(urls.get(nodeId) as string, { noDelay: true })).on("error", ({ message }) => reasons.push(message)))
    return open.at(-1) as ChannelModel
  }
  const channelAt = async (nodeId: number) => (await (await connection(nodeId)).createConfirmChannel()).on("error", () => {})
  const gauge = async (nodeId: number, name: string) => {
    const { adminHeaders: headers, adminUrl } = cluster.node(nodeId)
    const metrics = await (await fetch(`${adminUrl}/metrics`, { headers })).text()
    return Number(new RegExp(`^effectmq_amqp_${name}\\S* (\\d+)`, "m").exec(metrics)?.[1])
  }
  const gauges = (name: string) => Promise.all([home, second, third].map((nodeId) => gauge(nodeId, name)))
  const listen = async (channel: Channel, queue: string, options: object = {}) => {
    const seen: Array<ConsumeMessage> = []
    await channel.consume(queue, (message) => message !== null && void seen.push(message), options)
    return seen
  }
  const groups = async () =>
    (await cluster.call(home, "GET", "cluster/groups")).body as Array<{
      isDedicated: boolean
      replicas: Array<unknown>
      owner: number
    }>

  beforeAll(async () => {
    cluster = await ClusterProcesses.start({
      nodes: 3,
      settings: { "amqp.tcp.port": 0, "kafka.tcp.enabled": false, "amqp.transactionBytesMax": 200_000 }
    })
    for (const nodeId of cluster.nodeIds) await look(nodeId)
    await until(async () => {
      await (await channelAt(1)).assertQueue("first", placed("home"))
      const counts = await Promise.all(cluster.nodeIds.map((nodeId) => gauge(nodeId, "queues")))
      home = cluster.nodeIds[counts.indexOf(1)] ?? 0
      ;[second = 0, third = 0] = cluster.nodeIds.filter((nodeId) => nodeId !== home)
      return home !== 0
    }, "the virtual host has a node")
  })
  afterEach(({ task }) => {
    if (task.result?.state === "fail") expect(reasons).toEqual([])
  })
  afterAll(async () => {
    for (const one of open) await one.close().catch(() => {})
    await cluster?.remove()
  })

  it("spreads new queues evenly, serves clients where they came, and lists all with their counts", async () => {
    const channel = await channelAt(second)
    const names = ["a", "b", "c", "d", "e"]
    for (const name of names) await channel.assertQueue(name)
    expect(await gauges("queues")).toEqual([2, 2, 2])
    expect(await gauge(second, "connections")).toBeGreaterThan(0)
    const other = await channelAt(third)
    for (const name of names) await send(other, name, "1", "2")
    const listed = (await cluster.call(third, "GET", "amqp/queues")).body as Array<{ ready: number }>
    expect(listed.map(({ ready }) => ready)).toEqual([2, 2, 2, 2, 2, 0])
    for (const name of names)
      expect((await cluster.call(second, "POST", `amqp/queues/${name}/purge`)).body).toEqual({ messages: 2 })
    for (const name of names) await other.deleteQueue(name)
    expect(await gauges("queues")).toEqual([1, 0, 0])
  })

  it("puts new queues with their virtual host as soon as the setting says so", async () => {
    const key = "config/amqp.queues.locator"
    expect((await cluster.call(home, "PUT", key, { value: "home" })).status).toBe(200)
    const [atHome = 0, ...others] = await gauges("queues")
    const channel = await channelAt(home)
    const names = ["near-1", "near-2", "near-3"]
    for (const name of names) await channel.assertQueue(name)
    expect(await gauges("queues")).toEqual([atHome + 3, ...others])
    for (const name of names) await channel.deleteQueue(name)
    for (const nodeId of cluster.nodeIds) await cluster.call(nodeId, "DELETE", key)
  })

  const everywhere = Object.entries({ ...rules, ...exchangeRules, ...queueRules })
  const located =
    (locator: string, rule: Rule): Rule =>
    (world) => {
      for (const channel of [world.channel, world.confirms]) {
        const declare = channel.assertQueue.bind(channel)
        channel.assertQueue = (name, options) => declare(name, { ...options, ...placed(locator, options?.arguments) })
      }
      return rule(world)
    }
  it.each(everywhere)("in a queue of another node: %s", (_, rule) => obey(urls.get(second) as string, located("home", rule)))

  // Its queues are balanced, so two of three are on another node.
  describe.runIf(isFull)("by AMQP 1.0", () => {
    const key = "config/amqp.maxMessageBytes"
    beforeAll(async () => expect((await cluster.call(second, "PUT", key, { value: 400_000 })).status).toBe(200))
    afterAll(async () => {
      for (const nodeId of cluster.nodeIds) await cluster.call(nodeId, "DELETE", key)
    })
    it.each(Object.entries({ ...amqp10.rules, ...transactionRules }))("%s", (_, rule) =>
      amqp10.obey(Number(new URL(urls.get(second) as string).port), rule)
    )
  })

  it("leaves the messages beyond amqp.unacknowledgedMax in their queue for a link of AMQP 1.0 on another node", async () => {
    const key = "config/amqp.unacknowledgedMax"
    expect((await cluster.call(second, "PUT", key, { value: 2 })).status).toBe(200)
    onTestFinished(async () => void (await cluster.call(second, "DELETE", key)))
    const channel = await channelAt(home)
    await channel.assertQueue("limited", placed("home"))
    for (let count = 0; count < 7; count++) channel.sendToQueue("limited", Buffer.alloc(1))
    await channel.waitForConfirms()
    const leaves = (count: number) =>
      until(async () => (await channel.checkQueue("limited")).messageCount === count, `${count} wait`)
    const wire = await Wire.open(Number(new URL(urls.get(second) as string).port))
    const { id } = await wire.take(await wire.receiver("/queues/limited"))
    await leaves(5)
    wire.settle(id)
    await leaves(4)
    await wire.close()
  })

  it("routes by a transient binding on every node as soon as it is confirmed, and ends an exclusive queue with its client", async () => {
    const owner = await connection(second)
    const channel = await owner.createChannel()
    const other = await channelAt(third)
    await channel.assertExchange("news", "fanout", { durable: false })
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.bindQueue(queue, "news", "")
    other.publish("news", "", Buffer.from("now"))
    expect(texts(await take(channel, queue, 1))).toEqual(["now"])
    await owner.close()
    await until(async () => (await cluster.call(home, "GET", `amqp/queues/${queue}`)).status === 404, "it is gone")
  })

  it("gives what is published to amq.topic on any node once to queues and to MQTT subscribers", async () => {
    const channel = await channelAt(third)
    await channel.assertQueue("topical", here())
    await channel.bindQueue("topical", "amq.topic", "both.#")
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${cluster.node(home).port}`)
    const heard: Array<string> = []
    mqtt.on("message", (_, payload) => heard.push(String(payload)))
    await mqtt.subscribeAsync("both/#", { qos: 1 })
    for (const nodeId of cluster.nodeIds) {
      const publisher = await channelAt(nodeId)
      publisher.publish("amq.topic", "both.a", Buffer.from(String(nodeId)), { persistent: true })
      await publisher.waitForConfirms()
    }
    await until(() => heard.length >= 3, "the subscriber has them")
    await mqtt.endAsync()
    expect([heard, (await channel.deleteQueue("topical")).messageCount]).toEqual([["1", "2", "3"], 3])
  })

  it("carries a message of the largest size, and holds back what a consumer that does not read has no room for", async () => {
    const [keeper, other] = [await channelAt(third), await channelAt(second)]
    await keeper.assertQueue("heavy", { ...here(), durable: false })
    other.sendToQueue("heavy", Buffer.alloc(16 * 1024 * 1024, 7))
    expect((await take(other, "heavy", 1, { noAck: true }))[0]?.content.equals(Buffer.alloc(16 * 1024 * 1024, 7))).toBe(true)
    const slow = await connection(second)
    await (await slow.createChannel()).consume("heavy", () => {}, { noAck: true })
    const { stream } = slow.connection as unknown as { stream: Socket }
    stream.removeAllListeners("readable").pause()
    for (let count = 0; count < 64; count++) keeper.sendToQueue("heavy", Buffer.alloc(512 * 1024))
    await keeper.waitForConfirms()
    expect((await other.checkQueue("heavy")).messageCount).toBeGreaterThan(16)
    stream.destroy()
    open.splice(open.indexOf(slow), 1)
    await keeper.deleteQueue("heavy")
  })

  it("takes direct replies from any node", async () => {
    const responder = await channelAt(third)
    await responder.assertQueue("asked", { exclusive: true })
    await responder.consume("asked", (message) => message && responder.sendToQueue(message.properties.replyTo, message.content))
    for (const nodeId of [home, second, third]) {
      const asker = await channelAt(nodeId)
      const answers = await listen(asker, "amq.rabbitmq.reply-to", { noAck: true })
      asker.sendToQueue("asked", Buffer.from("?"), { replyTo: "amq.rabbitmq.reply-to" })
      await until(() => answers.length === 1, `node ${nodeId} has its answer`)
    }
  })

  it("passes dead letters between groups, and keeps those that a full queue refuses", async () => {
    const [source, target] = [await channelAt(second), await channelAt(third)]
    const full = { "x-overflow": "reject-publish", "x-max-length": 1 }
    const dying = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "grave", "x-message-ttl": 0 }
    const keeping = { "x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once" }
    await target.assertQueue("grave", here(full))
    await source.assertQueue("dying", here({ ...dying, ...keeping }))
    await send(source, "dying", "1", "2")
    const letters = await take(await channelAt(home), "grave", 2, { noAck: true })
    expect(texts(letters)).toEqual(["1", "2"])
    expect(letters[0]?.properties.headers?.["x-first-death-queue"]).toBe("dying")
  })

  it("imports queues on another node than the home", async () => {
    const names = ["i", "j", "k"]
    const queues = names.map((name) => ({ name, vhost: "/", durable: true, auto_delete: false, arguments: {} }))
    expect((await cluster.call(second, "POST", "amqp/definitions", { queues })).status).toBe(200)
    const channel = await channelAt(third)
    await until(async () => (await cluster.call(home, "GET", "amqp/queues/k")).status === 200, "the home has them")
    for (const name of names) await channel.deleteQueue(name)
  })

  it("keeps an MQTT message of another node for a full queue", async () => {
    const channel = await channelAt(second)
    await channel.assertQueue("narrow", here({ "x-overflow": "reject-publish", "x-max-length": 1 }))
    await channel.bindQueue("narrow", "amq.topic", "narrow")
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${cluster.node(third).port}`)
    for (const text of ["1", "2", "3"]) await mqtt.publishAsync("narrow", text, { qos: 1 })
    await mqtt.publishAsync("$delayed/1/narrow", "4", { qos: 1 })
    const copies = async () => JSON.stringify((await cluster.call(home, "GET", "delayed")).body).split("\\u0000amqp").length - 1
    await until(async () => (await copies()) === 3, "three wait for the queue")
    await mqtt.endAsync()
    expect(texts(await take(channel, "narrow", 4, { noAck: true })).sort()).toEqual(["1", "2", "3", "4"])
  })

  it.runIf(isFull)("gives a queue the replicas that it asks for", async () => {
    const channel = await channelAt(second)
    await channel.assertQueue("pair", here({ "x-queue-type": "quorum", "x-quorum-initial-group-size": 2 }))
    await channel.assertQueue("pair-log", here({ "x-queue-type": "stream", "x-initial-cluster-size": 2 }))
    await send(await channelAt(third), "pair", "twice")
    await send(await channelAt(third), "pair-log", "twice")
    expect((await groups()).filter(({ isDedicated }) => isDedicated).map(({ replicas }) => replicas.length)).toEqual([2, 2, 2])
    expect(texts(await take(channel, "pair", 1, { noAck: true }))).toEqual(["twice"])
    expect(cluster.node(home).output).not.toContain("fewer replicas")
    for (const name of ["pair", "pair-log"]) await channel.deleteQueue(name)
  })

  it.runIf(isFull)("keeps clients of other nodes connected when a queue's node dies, and loses nothing", async () => {
    const doomed = await channelAt(third)
    await doomed.assertQueue("work", here({ "x-queue-type": "quorum" }))
    await doomed.assertQueue("log", here({ "x-queue-type": "stream" }))
    const { queue: exclusive } = await doomed.assertQueue("", { exclusive: true })
    const channel = await channelAt(second)
    await channel.prefetch(10)
    await send(channel, "work", "held", "waiting")
    await send(channel, "log", "before")
    await doomed.assertQueue("backlog", here({ "x-queue-type": "quorum" }))
    await send(channel, "backlog", "kept")
    const tx = await transacted(await connection(second))
    tx.channel.ack((await tx.channel.get("work")) as Message)
    const log = await listen(channel, "log", { arguments: { "x-stream-offset": "first" } })
    const work = await listen(channel, "work")
    await until(() => log.length + work.length === 2, "both consumers have their first")

    await cluster.node(third).kill9()
    // The home last saw it empty.
    expect((await cluster.call(home, "DELETE", "amqp/queues/backlog?ifEmpty=true")).status).toBe(409)
    const isSent = (queue: string) =>
      send(channel, queue, "after").then(
        () => true,
        () => false
      )
    for (const queue of ["work", "log"]) await until(() => isSent(queue), `${queue} takes messages again`)
    // The new owner of the queue adopts the open deliveries, so the acknowledgement counts and nothing is delivered twice.
    await tx.commit()
    await until(
      () => log.length === 2 && texts(work).includes("after"),
      () => `all arrive: ${texts(log)}; ${texts(work)}`
    )
    expect(texts(log)).toEqual(["before", "after"])
    expect(texts(await take(channel, "backlog", 1, { noAck: true }))).toEqual(["kept"])
    expect(texts(work)).toEqual(["waiting", "after"])
    expect(work.map(({ fields }) => fields.redelivered)).toEqual([false, false])
    expect((await cluster.call(home, "GET", `amqp/queues/${exclusive}`)).status).toBe(404)
    await channel.close()
    await cluster.node(third).start()
    await look(third)
  })

  it.runIf(isFull)("has all its queues after its home is drained", async () => {
    expect((await cluster.node(second).command("cluster", "drain", String(home))).code).toBe(0)
    await until(async () => (await groups()).every(({ owner }) => owner !== home), "the node has no group")
    for (const nodeId of [home, third]) {
      const count = () =>
        channelAt(nodeId)
          .then((channel) => channel.checkQueue("work"))
          .then(
            ({ messageCount }) => messageCount,
            () => -1
          )
      await until(async () => (await count()) === 2, `node ${nodeId} reaches the queue`)
    }
  })
})
