/**
 * One node or three, each in its own container, and the clients that a test connects to them.
 */
import { randomBytes } from "node:crypto"
import { connect as connectSocket, type Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { connect as connectAmqp } from "amqplib"
import { Kafka, logLevel, Partitioners, type ProducerConfig } from "kafkajs"
import { connectAsync, type IClientOptions } from "mqtt"
import { S3Double } from "../../../packages/storage/test/S3Double.js"
import { RemotingClient } from "../../clients/rocketmq/RemotingClient.js"
import { RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { doubleAccess, type S3Access, s3Settings } from "../../support/S3Topics.js"
import { until } from "../../support/Until.js"
import { Container, type LimitKind } from "./Container.js"
import { slowDisk } from "./slowDisk.js"

const host = "127.0.0.1"
const ignore = () => {}

/** A flood of small messages would take many minutes to reach its volume. */
const floodMsMax = 15_000
const refusalsMax = 200
const tierSettings = {
  "storage.tier.store": "s3",
  "storage.tier.allTopics": false,
  "storage.tier.afterSeconds": 1,
  "storage.tier.localSeconds": 0
}
/** About what a broker needs for a message beside its payload. */
const overheadBytes = 1000

/** Like Kubernetes' probes, each request has its own connection. A test that is busy for seconds would reuse one that the broker has closed as idle. */
const fetchAnew = (url: string, { headers, ...options }: Omit<RequestInit, "headers"> & { headers?: object } = {}) =>
  fetch(url, { ...options, headers: { ...headers, connection: "close" } })

/** Every message begins with its number. */
export const numberOf = (body: Buffer): number => body.readUInt32BE(0)

export class World {
  readonly nodes: Array<BrokerProcess> = []
  readonly containers: Array<Container> = []
  readonly rocketMqPorts: Array<number> = []
  readonly adminTlsPorts: Array<number> = []
  readonly failedProbes: Array<string> = []
  private readonly tls = makeCertificates()
  private names = 0
  private s3: S3Double | undefined
  private crashed: BrokerProcess | undefined
  private prober: ReturnType<typeof setInterval> | undefined
  private readonly closers: Array<() => unknown> = []

  constructor(
    readonly limitBytes: number,
    readonly messageBytes: number
  ) {}

  /** The size of a request that holds its memory only as long as its connection. With less, a test would need too many connections. */
  get unfinishedBytes(): number {
    return Math.max(this.messageBytes, 50_000)
  }

  /** To be called before `start`. The nodes then offer the engine `s3`, and a tier for the topics that ask for it. */
  async addBucket(): Promise<void> {
    this.s3 = await S3Double.start()
  }

  get bucket(): S3Access {
    if (this.s3 === undefined) throw new Error("this world has no bucket")
    return doubleAccess(this.s3)
  }

  async start(count: number, limit: LimitKind, syncMsByNode: ReadonlyArray<number> = []): Promise<void> {
    const ports = await Promise.all(Array.from({ length: count }, freePort))
    const members = ports.map((port, at) => `${at + 1}@${host}:${port}`).join(",")
    for (const [at, port] of ports.entries()) {
      const container = new Container(this.limitBytes, limit)
      this.containers.push(container)
      const rocketMqPort = await freePort()
      this.rocketMqPorts.push(rocketMqPort)
      this.adminTlsPorts.push(await freePort())
      const { certFile, keyFile } = this.tls
      const adminTls = { "admin.tls.host": host, "admin.tls.certFile": certFile, "admin.tls.keyFile": keyFile }
      const tlsPorts = { "admin.tls.port": this.adminTlsPorts[at], "amqp.https.port": 0, "registry.https.port": 0 }
      const cluster = { "node.id": at + 1, "cluster.rpc.port": port, "cluster.nodes": members, "cluster.nodeTimeoutSeconds": 6 }
      const rocketMq = { "rocketmq.enabled": true, "rocketmq.tcp.port": rocketMqPort, "rocketmq.tcp.host": host }
      const settings = {
        "kafka.tcp.host": host,
        "amqp.tcp.host": host,
        "mqtt.tls.host": host,
        "mqtt.wss.enabled": false,
        ...container.settings,
        ...(this.s3 && { ...s3Settings(this.bucket, "topics"), ...tierSettings }),
        ...rocketMq,
        ...adminTls,
        ...tlsPorts,
        ...(count > 1 && cluster)
      }
      const place = { host, enter: container.enter }
      const environment = at < syncMsByNode.length ? slowDisk(syncMsByNode[at]) : {}
      this.nodes.push(await BrokerProcess.prepare({ environment, settings, hasAllProtocols: true, place, tls: this.tls }))
      container.watch(this.nodes[at])
    }
    await Promise.all(this.nodes.map((node) => node.start()))
    await this.isServed()
    this.prober = setInterval(() => this.nodes.map((node) => this.probe(node)), 1000)
  }

  private async probe(node: BrokerProcess): Promise<void> {
    if (node === this.crashed) return
    const answer = fetchAnew(`${node.adminUrl}/health/live`, { signal: AbortSignal.timeout(10_000) })
    const outcome = await answer
      .then((response) => response.text().then(() => String(response.status)))
      .catch((error) => `${error} (${error.cause})`)
    if (outcome !== "200" && node !== this.crashed) this.failedProbes.push(outcome)
  }

  /** A name for a topic, a queue or a group that no earlier row has used. */
  newName(): string {
    return `name-${this.names++}-`
  }

  closeClients(): void {
    for (const close of this.closers.splice(0)) void Promise.resolve().then(close).catch(ignore)
  }

  async stop(): Promise<void> {
    clearInterval(this.prober)
    this.closeClients()
    await Promise.all(this.nodes.map((node) => node.remove()))
    await Promise.all(this.containers.map((container) => container.remove()))
    await this.s3?.stop()
    this.tls.remove()
  }

  onStop(close: () => unknown): void {
    this.closers.push(close)
  }

  private assertAlive(): void {
    if (this.nodes.some((node) => !node.isRunning && node !== this.crashed)) throw new Error("a broker was killed")
  }

  /** Like `until`, but it fails at once if a broker has been killed. */
  until(condition: () => boolean | Promise<boolean>, what: string | (() => string), limitMs = 60_000): Promise<void> {
    const check = () => {
      this.assertAlive()
      return condition()
    }
    return until(check, what, limitMs)
  }

  /** A client of a killed broker may wait for ever. */
  async unlessKilled<A>(work: Promise<A>): Promise<A> {
    let isOver = false
    const end = () => {
      isOver = true
    }
    work.then(end, end)
    await this.until(() => isOver, "the clients have finished", 120_000)
    return work
  }

  /** Kills the first node, and starts it again once the others, if any, have taken over its shard groups. */
  async crash(): Promise<void> {
    this.assertAlive()
    this.crashed = this.nodes[0]
    await this.nodes[0].kill9()
    const [, other] = this.nodes
    const isTakenOver = async () => {
      const answer = await fetchAnew(`${other.adminUrl}/api/v1/cluster/groups`, { headers: other.adminHeaders })
      const groups = answer.ok ? ((await answer.json()) as Array<{ owner: number; state: string }>) : []
      return groups.length > 0 && groups.every(({ owner, state }) => owner !== 1 && state === "degraded")
    }
    if (other !== undefined) await this.until(isTakenOver, "the other nodes have taken over")
    await this.nodes[0].start()
    this.crashed = undefined
    const isReady = async () => (await fetchAnew(`${this.nodes[0].adminUrl}/health/ready`)).ok
    await this.until(isReady, "the node is ready again")
  }

  async mqtt(options: IClientOptions = {}) {
    const { protocol = "mqtt", port = this.nodes[0].port } = options
    const all = { protocolVersion: 5, reconnectPeriod: 0, keepalive: 0, log: ignore } as const
    const client = (await connectAsync(`${protocol}://${host}:${port}`, { ...all, ...options }, false)).on("error", ignore)
    this.onStop(() => client.end(true))
    return client
  }

  /** The options with which `mqtt` connects over TLS. */
  get overTls(): IClientOptions {
    return { protocol: "mqtts", port: this.nodes[0].tlsPort, rejectUnauthorized: false }
  }

  /** Calls the admin API of the first node, and throws if it refuses. */
  async admin(method: string, path: string, body?: object) {
    const [{ adminHeaders, adminUrl }] = this.nodes
    const headers = { ...adminHeaders, "content-type": "application/json" }
    // A cause deletes its topics and connectors with whatever they still hold.
    const consent = method === "DELETE" && /^(topics|connectors)\/[^/?]+$/.test(path) ? "?loss=accept" : ""
    const answer = await fetchAnew(`${adminUrl}/api/v1/${path}${consent}`, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) })
    })
    const text = await answer.text()
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`)
    return JSON.parse(text || "{}")
  }

  /** Gets a file from the admin API of the first node. */
  async download(path: string): Promise<Uint8Array> {
    const [{ adminHeaders: headers, adminUrl }] = this.nodes
    const answer = await fetchAnew(`${adminUrl}/api/v1/${path}`, { headers })
    if (!answer.ok) throw new Error(`GET ${path}: ${answer.status} ${await answer.text()}`)
    return new Uint8Array(await answer.arrayBuffer())
  }

  async amqp() {
    const connection = (await connectAmqp(`amqp://${host}:${this.nodes[0].amqpPort}`, { noDelay: true })).on("error", ignore)
    this.onStop(() => connection.close())
    return (await connection.createConfirmChannel()).on("error", ignore)
  }

  private get kafka(): Kafka {
    return new Kafka({ brokers: [`${host}:${this.nodes[0].kafkaPort}`], logLevel: logLevel.NOTHING, connectionTimeout: 10_000 })
  }

  kafkaAdmin() {
    const admin = this.kafka.admin()
    this.onStop(() => admin.disconnect())
    return admin
  }

  async producer(config: ProducerConfig = {}) {
    const producer = this.kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...config })
    this.onStop(() => producer.disconnect())
    await producer.connect()
    return producer
  }

  /** Reads a topic from its beginning, with the default settings of a consumer. */
  async consume(topic: string, groupId: string, receive: (value: Buffer) => void): Promise<void> {
    const consumer = this.kafka.consumer({ groupId })
    this.onStop(() => consumer.disconnect())
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message: { value } }) => void (value && receive(value)) })
  }

  async rawKafka(port = this.nodes[0].kafkaPort): Promise<RawKafkaClient> {
    const client = await RawKafkaClient.open(port)
    this.onStop(() => client.socket.destroy())
    return client
  }

  async rocketMq(): Promise<RemotingClient> {
    const client = await RemotingClient.open(this.rocketMqPorts[0])
    this.onStop(() => client.socket.destroy())
    return client
  }

  /** A connection that never reads. */
  socket(port: number): Socket {
    const socket = connectSocket(port, host).on("error", ignore)
    this.onStop(() => socket.destroy())
    return socket
  }

  /**
   * Repeats a step, so many at a time, until the bytes that the steps return add up to the limit. It ends earlier if the broker keeps refusing
   * or holds the clients back. Returns the numbers of the steps that have succeeded.
   */
  async repeat(concurrency: number, countMax: number, step: (number: number) => Promise<number>): Promise<ReadonlyArray<number>> {
    const succeeded: Array<number> = []
    let [next, bytes, refusals, isOver] = [0, 0, 0, false]
    let refusal: unknown
    const worker = async () => {
      while (!isOver && refusals < refusalsMax && next < countMax && bytes < this.limitBytes) {
        const number = next++
        try {
          const sentBytes = await step(number)
          bytes += sentBytes
          succeeded.push(number)
        } catch (error) {
          refusal = error
          refusals++
        }
      }
    }
    await Promise.race([Promise.all(Array.from({ length: concurrency }, worker)), sleep(floodMsMax, undefined, { ref: false })])
    isOver = true
    if (succeeded.length === 0) throw new Error(`the broker accepted nothing: ${refusal}`)
    return [...succeeded]
  }

  /** Sends numbered messages that would fill `share` of the limit, and returns the numbers of the acknowledged ones. */
  flood(send: (body: Buffer, number: number) => Promise<unknown>, share = 1): Promise<ReadonlyArray<number>> {
    const filling = randomBytes(this.messageBytes)
    return this.repeat(this.messageBytes > 10_000 ? 20 : 500, Number.POSITIVE_INFINITY, async (number) => {
      const body = Buffer.from(filling)
      body.writeUInt32BE(number)
      await send(body, number)
      return (body.length + overheadBytes) / share
    })
  }

  /** The sum of a metric of the first node over its labels. */
  private async metric(name: string): Promise<number> {
    const [{ adminHeaders: headers, adminUrl }] = this.nodes
    const metrics = await (await fetchAnew(`${adminUrl}/metrics`, { headers })).text()
    const values = metrics.match(new RegExp(`(?<=^${name}(\\{\\S*)? )\\S+`, "gm"))
    if (values === null) throw new Error(`there is no metric ${name}`)
    return values.reduce((sum, value) => sum + Number(value), 0)
  }

  /** A client that hangs up leaves its input in the system's buffers, and the broker sees the end only after it has read that input. */
  async hasDroppedInput(): Promise<void> {
    const isDropped = async () => {
      await this.hasReadInput()
      const isSlowing = (await this.metric("effectmq_memory_relief_stage")) >= 2
      return !isSlowing && (await this.metric("effectmq_connections_memory_bytes")) < 4_000_000
    }
    await this.until(isDropped, "the node has dropped the input of the clients that have left")
  }

  /** Waits until the first node has taken the input from its sockets' buffers, or reads only slowly. */
  async hasReadInput(): Promise<void> {
    let earlierBytes = 0
    await this.until(async () => {
      await sleep(500)
      const newBytes = (await this.metric("effectmq_network_received_bytes_total")) - earlierBytes
      earlierBytes += newBytes
      return newBytes < 2_000_000
    }, "the node has read its input")
  }

  /** The time by which a flood that begins now has ended, in seconds since 1970. */
  endOfFloodSeconds(): number {
    return Math.ceil((Date.now() + floodMsMax) / 1000)
  }

  /** Waits for at most a minute until new clients of every protocol are served, and no node has a memory alarm. */
  async isServed(): Promise<void> {
    let problem: unknown
    const attempt = async () => {
      const name = `probe-${randomBytes(4).toString("hex")}`
      const client = await this.mqtt()
      await client.subscribeAsync(name, { qos: 1 })
      const delivered = new Promise((resolve) => client.once("message", resolve))
      await client.publishAsync(name, "x", { qos: 1, retain: true })
      await delivered
      const channel = await this.amqp()
      channel.sendToQueue((await channel.assertQueue("probe")).queue, Buffer.from("x"), { persistent: true })
      await channel.waitForConfirms()
      await (await this.producer()).send({ topic: "probe", messages: [{ value: "x" }] })
      const rocketMq = await this.rocketMq()
      if ((await rocketMq.call(105, { topic: "probe" })).code !== 0) throw new Error("RocketMQ has no route")
      for (const { adminHeaders: headers, adminUrl } of this.nodes) {
        const { active } = (await (await fetchAnew(`${adminUrl}/api/v1/alarms`, { headers })).json()) as { active: unknown }
        if (JSON.stringify(active).includes("memory-high")) throw new Error(JSON.stringify(active))
      }
      return true
    }
    const failed = (error: unknown) => {
      problem = error
      return sleep(500, false)
    }
    await this.until(
      () => Promise.race([attempt().catch(failed), sleep(15_000, false, { ref: false })]),
      () => `every client is served: ${problem}`,
      60_000
    )
  }
}
