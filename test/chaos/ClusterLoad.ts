/**
 * Real clients of all three protocols that keep writing to a cluster through whichever node answers, and a ledger of what was acknowledged.
 */
import { setTimeout as pause } from "node:timers/promises"
import { type ChannelModel, connect as connectAmqp } from "amqplib"
import kafkajs from "kafkajs"
import { connect as connectMqtt, type MqttClient } from "mqtt"
import { expect } from "vitest"
import type { BrokerProcess } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

const partitions = 6
const ignore = () => {}
const waitMsMax = 60_000

/** A client gives up on a node that hangs. */
const within = <A>(work: Promise<A>): Promise<A> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error("no answer")), 5000)
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })

/** A new cluster may still be moving a group, which disconnects the group's clients. */
const subscribe = (client: MqttClient) =>
  until(() => client.subscribeAsync("load/#", { qos: 2 }).then(Boolean, () => false), "a subscription", waitMsMax)

export class ClusterLoad {
  /** By writer. */
  private readonly acknowledged = new Map<string, Array<string>>()
  private readonly errors = new Map<string, string>()
  private readonly heard = new Map<string, Array<string>>()
  private readonly forgotten: Array<string> = []
  private readonly writers: Array<Promise<void>> = []
  private readonly closers: Array<() => Promise<unknown>> = []
  private isWriting = true
  private turn = 0

  /** `nodes`: those that a load balancer would offer now. */
  constructor(private readonly nodes: () => ReadonlyArray<BrokerProcess>) {}

  async start(): Promise<void> {
    const admin = this.kafka().admin()
    this.closers.push(() => admin.disconnect())
    await admin.createTopics({ topics: [{ topic: "records", numPartitions: partitions }] })
    for (const index of this.nodes().keys()) await subscribe(this.mqtt(`online-${index}`))
    const away = this.mqtt("away")
    await subscribe(away)
    await away.endAsync()

    const publisher = this.mqtt("publisher")
    this.write("mqtt", (value) => publisher.publishAsync("load/now", value, { qos: 2 }))
    this.write("delayed", (value) => publisher.publishAsync("$delayed/2/load/later", value, { qos: 1 }))
    for (let partition = 0; partition < partitions; partition++) {
      const open = async () => {
        const producer = this.kafka().producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
        this.closers.push(() => producer.disconnect())
        await producer.connect()
        return producer
      }
      this.writeThrough(`kafka${partition}`, open, (producer, value) =>
        producer.send({ topic: "records", messages: [{ partition, value }] })
      )
    }
    await admin.setOffsets({ groupId: "readers", topic: "records", partitions: [{ partition: 0, offset: "1" }] })
    this.writeAmqp()
    await this.progress()
  }

  /** Until every writer has had further acknowledgements. */
  async progress(): Promise<void> {
    const before = new Map(Array.from(this.acknowledged, ([name, values]) => [name, values.length]))
    const stuck = () => [...this.acknowledged].filter(([name, values]) => values.length < (before.get(name) ?? 0) + 5)
    await until(
      () => stuck().length === 0,
      () => `writes go on: ${stuck().map(([name]) => `${name} (${this.errors.get(name)})`)}`,
      waitMsMax
    )
  }

  /** Writes so many megabytes that nobody reads, and that do not stay. `begin` is called once their topic exists. */
  async bulk(megabytes: number, begin = ignore): Promise<void> {
    const kafka = this.kafka()
    const [admin, producer] = [kafka.admin(), kafka.producer()]
    this.closers.push(
      () => admin.disconnect(),
      () => producer.disconnect()
    )
    const topic = "bulk"
    const configEntries = ["retention.bytes", "segment.bytes"].map((name) => ({ name, value: "2000000" }))
    await admin.createTopics({ topics: [{ topic, numPartitions: partitions, configEntries }] })
    await producer.connect()
    begin()
    for (let left = megabytes; left > 0;) {
      const messages = [{ partition: left % partitions, value: Buffer.alloc(1_000_000) }]
      await producer.send({ topic, messages }).then(
        () => left--,
        () => pause(100)
      )
    }
  }

  async stop(): Promise<void> {
    if (this.isWriting) await this.progress()
    this.isWriting = false
    await Promise.all(this.writers)
  }

  /** Stops writing, and finds all that was acknowledged. Backups of different moments may repeat MQTT messages. */
  async verify({ isRestored = false } = {}): Promise<void> {
    await this.stop()
    const arrives = (where: string, writers: RegExp, got: ReadonlyArray<string>) => {
      const wanted = [...this.acknowledged].flatMap(([name, values]) => (writers.test(name) ? values : []))
      const missing = (have = new Set(got)) => wanted.filter((value) => !have.has(value))
      return until(
        () => missing().length === 0,
        () => `${where} lacks ${missing().length} of ${wanted.length}: ${missing().slice(0, 9)}`,
        waitMsMax
      )
    }

    this.mqtt("away")
    for (const [clientId, got] of this.heard) {
      if (clientId === "publisher") continue
      await arrives(clientId, /mqtt|delayed/, got)
      if (isRestored) continue
      const seen = new Set<string>()
      expect(
        got.filter((value) => value.startsWith("mqtt") && seen.size === seen.add(value).size),
        `twice for ${clientId}`
      ).toEqual([])
    }
    expect(this.forgotten).toEqual([])

    const queued: Array<string> = []
    await (await (await this.amqp()).createChannel()).consume("work", (message) => queued.push(String(message?.content)))
    await arrives("the queue", /amqp/, queued)

    const records: Array<string> = []
    const kafka = this.kafka()
    const [consumer, admin] = [kafka.consumer({ groupId: "check", maxWaitTimeInMs: 100 }), kafka.admin()]
    this.closers.push(
      () => consumer.disconnect(),
      () => admin.disconnect()
    )
    await consumer.subscribe({ topic: "records", fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void records.push(String(message.value)) })
    await arrives("the topic", /kafka/, records)
    const [committed] = await admin.fetchOffsets({ groupId: "readers", topics: ["records"] })
    expect(committed?.partitions.find(({ partition }) => partition === 0)?.offset).toBe("1")
  }

  async close(): Promise<void> {
    this.isWriting = false
    await Promise.allSettled(this.closers.map(async (close) => within(close())))
  }

  private next(): BrokerProcess | undefined {
    const nodes = this.nodes()
    return nodes[this.turn++ % nodes.length]
  }

  private write(name: string, send: (value: string) => Promise<unknown>): void {
    const values: Array<string> = []
    this.acknowledged.set(name, values)
    const loop = async () => {
      for (let count = 0; this.isWriting; count++) {
        const value = `${name}-${count}`
        await within(send(value)).then(
          () => values.push(value),
          (error) => this.errors.set(name, String(error))
        )
        await pause(20)
      }
    }
    this.writers.push(loop())
  }

  private writeAmqp(): void {
    const open = async () => {
      const channel = await (await this.amqp()).createConfirmChannel()
      await channel.on("error", ignore).assertQueue("work", { arguments: { "x-queue-type": "quorum" } })
      return channel
    }
    this.writeThrough("amqp", open, (channel, value) => {
      channel.sendToQueue("work", Buffer.from(value), { persistent: true })
      return channel.waitForConfirms()
    })
  }

  /** A connection that fails or hangs is replaced. */
  private writeThrough<C>(name: string, open: () => Promise<C>, send: (connection: C, value: string) => Promise<unknown>): void {
    let idle: C | undefined
    this.write(name, async (value) => {
      const connection = idle ?? (await open())
      idle = undefined
      await send(connection, value)
      idle = connection
    })
  }

  private async amqp(): Promise<ChannelModel> {
    const connection = await connectAmqp(`amqp://127.0.0.1:${this.next()?.amqpPort}`)
    this.closers.push(() => connection.close())
    return connection.on("error", ignore)
  }

  kafka() {
    const brokers = () => [`127.0.0.1:${this.next()?.kafkaPort}`]
    const retry = { initialRetryTime: 50, maxRetryTime: 500, retries: 8 }
    return new kafkajs.Kafka({ brokers, retry, requestTimeout: 6000, logLevel: kafkajs.logLevel.NOTHING })
  }

  private mqtt(clientId: string): MqttClient {
    const session = {
      clientId,
      clean: false,
      protocolVersion: 5,
      // The session of the client that stays away must outlast the longest test, which may take two hours.
      properties: { sessionExpiryInterval: 86_400 },
      resubscribe: false
    } as const
    const again = { reconnectPeriod: 100, reconnectOnConnackError: true, connectTimeout: 4000, keepalive: 3 }
    const client = connectMqtt({ host: "127.0.0.1", port: this.next()?.port ?? 0, ...session, ...again })
    let hasSession = this.heard.has(clientId)
    const got = this.heard.get(clientId) ?? []
    this.heard.set(clientId, got)
    client.on("error", ignore).on("message", (_, payload) => got.push(String(payload)))
    client.on("reconnect", () => Object.assign(client.options, { port: this.next()?.port ?? client.options.port }))
    client.on("connect", ({ sessionPresent }) => {
      if (hasSession && !sessionPresent) this.forgotten.push(clientId)
      hasSession = true
    })
    this.closers.push(() => client.endAsync(true))
    return client
  }
}
