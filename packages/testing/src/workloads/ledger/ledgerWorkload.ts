/**
 * Sends messages through rules, connectors, bindings, delays and dead letters, while `Operator` changes users, rights, quotas, destinations and jobs.
 * Every acknowledged message must end as delivered, stored, dead-lettered or expired.
 */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Context from "effect/Context"
import { AmqpConnection } from "../../clients/AmqpConnection.js"
import { MqttConnection, packetTypes } from "../../clients/MqttConnection.js"
import type { Client, Run, Workload } from "../../cluster/Run.js"
import { readTopic } from "../boundTopic.js"
import { type Fate, Fates } from "./Fates.js"
import { deadLetterTopics, names, Operator } from "./Operator.js"

/** Until all nodes know of the users, bindings and rules. */
const spreadMs = 2_000

const delivered: ReadonlyArray<Fate> = ["delivered"]
/** A rule writes to a topic, and at times to a queue. */
const ruled: ReadonlyArray<Fate> = ["stored", "delivered", "dead-lettered"]

interface Way {
  readonly name: string
  readonly fates: ReadonlyArray<Fate>
}

interface MqttWay extends Way {
  /** A retained message gets a topic of its own below this one. */
  readonly topic: string
  readonly isRetained?: boolean
}

/** MQTT 3.1.1 acknowledges a denied message, so its ways are never denied. */
const waysOfVersion4: ReadonlyArray<MqttWay> = [
  { name: "rule on a filter", topic: "ruled/old", fates: ruled },
  { name: "delayed by MQTT 3", topic: "$delayed/2/bound/old", fates: delivered },
  { name: "retained", topic: "kept", isRetained: true, fates: ["stored"] }
]

const waysOfVersion5: ReadonlyArray<MqttWay> = [
  { name: "rule on a filter", topic: "ruled/new", fates: ruled },
  { name: "rule on a topic", topic: "stored/new", fates: ruled },
  { name: "binding from MQTT", topic: "bound/new", fates: delivered },
  { name: "delayed by MQTT 5", topic: "$delayed/2/bound/late", fates: delivered }
]

const amqpWays: ReadonlyArray<Way & { readonly exchange: string; readonly key: string }> = [
  { name: "rule on a queue", exchange: "", key: names.work, fates: ruled },
  { name: "connector on a queue", exchange: "", key: names.shovelled, fates: delivered },
  { name: "binding from AMQP", exchange: "amq.topic", key: "bound.amqp", fates: delivered },
  { name: "delayed by AMQP", exchange: names.later, key: names.inbox, fates: delivered },
  { name: "time to live", exchange: "", key: names.expiring, fates: ["expired"] }
]

const declare = async (connection: AmqpConnection): Promise<void> => {
  const refusing = { "x-overflow": "reject-publish" }
  // Its reader's connections fail often, and the delivery limit is a user's request to drop a message.
  const unlimited = { "x-delivery-limit": -1 }
  await connection.declare(names.work, "quorum", { more: unlimited })
  await connection.declare(names.shovelled, "quorum", { more: unlimited })
  await connection.declare(names.expired, "quorum", { more: unlimited })
  await connection.declare(names.inbox, "quorum", { more: { ...refusing, ...unlimited, "x-max-length": 8 } })
  const deadLetters = {
    "x-dead-letter-strategy": "at-least-once",
    "x-dead-letter-exchange": "",
    "x-dead-letter-routing-key": names.expired
  }
  await connection.declare(names.expiring, "quorum", { more: { ...refusing, ...deadLetters, "x-message-ttl": 300 } })
  await connection.declareExchange(names.later, {
    autoDelete: false,
    type: "x-delayed-message",
    more: { "x-delayed-type": "direct" }
  })
  await connection.bind(names.inbox, names.later, names.inbox)
  await connection.bind(names.inbox, "amq.topic", "bound.#")
}

class LedgerClients {
  readonly fates: Fates
  private readonly operator: Operator
  private isReady = false

  constructor(private readonly run: Run) {
    this.fates = new Fates(run)
    this.operator = new Operator(run)
  }

  start(): void {
    const { operator, run } = this
    const prepared = operator.setUp()
    run.client("application", async (client) => {
      await prepared
      if (!this.isReady) {
        await declare(await AmqpConnection.open(client, "/", operator.applicationUser))
        await operator.startConnector()
        await run.world.sleep(spreadMs)
        this.isReady = true
        operator.keepChanging().catch((error) => run.world.fail(error))
      }
      await this.sendAmqp(client)
    })
    this.client("old device", (client) => this.sendMqtt(client, MqttConnection.openVersion4(client, "old"), waysOfVersion4))
    this.client("new device", (client) =>
      this.sendMqtt(client, MqttConnection.open(client, "new", { isClean: true, isKept: false }), waysOfVersion5)
    )
    this.client("reader of retained messages", (client) => this.readRetained(client))
    this.readQueue(names.inbox, "delivered")
    this.readQueue(names.expired, "expired")
    this.readTopic(names.outputs, "stored")
    for (const topic of deadLetterTopics) this.readTopic(topic, "dead-lettered")
  }

  private client(name: string, attempt: (client: Client) => Promise<void>): void {
    this.run.client(name, async (client) => (this.isReady ? attempt(client) : undefined))
  }

  private async sendAmqp(client: Client): Promise<void> {
    const { fates, operator, run } = this
    if (!run.isWriting) return
    const connection = await AmqpConnection.open(client, "/", operator.applicationUser)
    await connection.selectConfirms()
    while (run.isWriting) {
      const way = run.random.pick(amqpWays)
      const message = fates.send(way.name, way.fates)
      const headers = way.exchange === names.later ? { "x-delay": run.random.int(1, 4000) } : undefined
      connection.publish(way.key, message.label, way.exchange, headers)
      message.isAcknowledged = (await connection.confirmed()).isAck
      if (message.isAcknowledged) client.succeeded("amqp confirms")
      await run.pause([5, 100, 400])
    }
  }

  private async sendMqtt(client: Client, opening: Promise<MqttConnection>, ways: ReadonlyArray<MqttWay>): Promise<void> {
    const { fates, run } = this
    const connection = await opening
    while (run.isWriting) {
      const { isRetained = false, ...way } = run.random.pick(ways)
      const message = fates.send(way.name, way.fates)
      await connection.publishAndWait(1, isRetained ? `${way.topic}/${message.number}` : way.topic, message.label, { isRetained })
      message.isAcknowledged = true
      client.succeeded("mqtt acknowledgements")
      await run.pause([5, 100, 400])
    }
    await run.world.sleep(10_000)
  }

  /** Only a new subscription shows that a message was kept. */
  private async readRetained(client: Client): Promise<void> {
    const connection = await MqttConnection.open(client, "retained", { isClean: true, isKept: false })
    connection.subscribe(["kept/#"], 0)
    for (let packet = await connection.poll(300); packet !== undefined; packet = await connection.poll(50))
      if (packet.type === packetTypes.publish && packet.isRetained) this.fates.end(packet.payload, "stored")
    connection.close()
    client.succeeded("reads of retained messages")
    await this.run.world.sleep(2000)
  }

  /** The reader rests at times, so that a queue with a length limit is full. */
  private readQueue(queue: string, fate: Fate): void {
    const { fates, run } = this
    this.client(`consumer of ${queue}`, async (client) => {
      const connection = await AmqpConnection.open(client, "/", names.reader)
      await connection.consume(queue, false, { prefetch: 4 })
      for (;;) {
        const event = await connection.poll(5000)
        if (event?.is !== "delivery") continue
        fates.end(event.body, fate)
        connection.acknowledge(event.tag)
        client.succeeded(`messages of ${queue}`)
        if (run.isWriting && run.random.chance(0.03)) await run.world.sleep(4000)
      }
    })
  }

  /** A request for a dead-letter topic that its rule has yet to create would create it. */
  private readTopic(topic: string, fate: Fate): void {
    const { fates, run } = this
    const cursor = { position: 0 }
    const exists = () =>
      run.nodes.some(({ services }) => services && topicOf(Context.get(services, Metadata).image(), defaultTenant, topic))
    this.client(`reader of ${topic}`, async (client) => {
      if (exists()) await readTopic(client, { topic, index: 0 }, cursor, (label) => fates.end(label, fate))
      client.succeeded("reads of topics")
    })
  }
}

export const ledgerWorkload = (run: Run): Workload => {
  const clients = new LedgerClients(run)
  clients.start()
  // A wrong fate is reported when it is seen.
  return { missing: () => clients.fates.missing(), judge: () => {} }
}
