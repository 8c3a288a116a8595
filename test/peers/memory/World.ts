/**
 * One node or three, each in its own container, and the clients that a test connects to them.
 */
import { randomBytes } from "node:crypto"
import { connect as connectSocket, type Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { connect as connectAmqp } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync, type IClientOptions } from "mqtt"
import { RemotingClient } from "../../clients/rocketmq/RemotingClient.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { Container } from "./Container.js"

const host = "127.0.0.1"
const ignore = () => {}

/** A flood of small messages would take many minutes to reach its volume. */
const floodMsMax = 20_000
const refusalsMax = 200

/** Every message begins with its number. */
export const numberOf = (body: Buffer): number => body.readUInt32BE(0)

export class World {
  readonly nodes: Array<BrokerProcess> = []
  readonly containers: Array<Container> = []
  private rocketMqPort = 0
  private readonly closers: Array<() => unknown> = []

  constructor(
    readonly limitBytes: number,
    readonly messageBytes: number
  ) {}

  async start(count: number): Promise<void> {
    const ports = await Promise.all(Array.from({ length: count }, freePort))
    const members = ports.map((port, at) => `${at + 1}@${host}:${port}`).join(",")
    for (const [at, port] of ports.entries()) {
      const container = new Container(this.limitBytes)
      this.containers.push(container)
      const rocketMqPort = await freePort()
      this.rocketMqPort ||= rocketMqPort
      const cluster = { "node.id": at + 1, "cluster.rpc.port": port, "cluster.nodes": members, "cluster.nodeTimeoutSeconds": 10 }
      const rocketMq = { "rocketmq.enabled": true, "rocketmq.tcp.port": rocketMqPort, "rocketmq.tcp.host": host }
      const settings = {
        "kafka.tcp.host": host,
        "amqp.tcp.host": host,
        ...container.settings,
        ...rocketMq,
        ...(count > 1 && cluster)
      }
      this.nodes.push(await BrokerProcess.prepare({ settings, hasAllProtocols: true, place: { host, enter: container.enter } }))
      container.watch(this.nodes[at])
    }
    await Promise.all(this.nodes.map((node) => node.start()))
    await this.isServed()
  }

  async stop(): Promise<void> {
    for (const close of this.closers) void Promise.resolve().then(close).catch(ignore)
    await Promise.all(this.nodes.map((node) => node.remove()))
    await Promise.all(this.containers.map((container) => container.remove()))
  }

  onStop(close: () => unknown): void {
    this.closers.push(close)
  }

  /** Like `until`, but it fails at once if a broker has been killed. */
  until(condition: () => boolean | Promise<boolean>, what: string | (() => string), limitMs = 120_000): Promise<void> {
    const check = () => {
      if (this.nodes.some(({ isRunning }) => !isRunning)) throw new Error("a broker was killed")
      return condition()
    }
    return until(check, what, limitMs)
  }

  /** Kills the first node, and starts it again once the others, if any, have taken over its shard groups. */
  async crash(): Promise<void> {
    await this.nodes[0].kill9()
    const [, other] = this.nodes
    const isTakenOver = async () => {
      const answer = await fetch(`${other.adminUrl}/api/v1/cluster`, { headers: other.adminHeaders })
      const { groups = [] } = (await answer.json()) as { groups?: Array<{ owner: number; state: string }> }
      return groups.length > 0 && groups.every(({ owner, state }) => owner !== 1 && state === "online")
    }
    if (other !== undefined) await until(isTakenOver, "the other nodes have taken over", 90_000)
    await this.nodes[0].start()
  }

  async mqtt(options: IClientOptions = {}) {
    const all = { protocolVersion: 5, reconnectPeriod: 0, keepalive: 0, ...options } as const
    const client = (await connectAsync(`mqtt://${host}:${this.nodes[0].port}`, all, false)).on("error", ignore)
    this.onStop(() => client.stream.destroy())
    return client
  }

  async amqp() {
    const connection = (await connectAmqp(`amqp://${host}:${this.nodes[0].amqpPort}`, { noDelay: true })).on("error", ignore)
    this.onStop(() => connection.close())
    return (await connection.createConfirmChannel()).on("error", ignore)
  }

  get kafka(): Kafka {
    return new Kafka({ brokers: [`${host}:${this.nodes[0].kafkaPort}`], logLevel: logLevel.NOTHING, connectionTimeout: 10_000 })
  }

  async producer() {
    const producer = this.kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    this.onStop(() => producer.disconnect())
    await producer.connect()
    return producer
  }

  async rocketMq(): Promise<RemotingClient> {
    const client = await RemotingClient.open(this.rocketMqPort)
    this.onStop(() => client.socket.destroy())
    return client
  }

  /** A connection that never reads. */
  socket(port: number): Socket {
    const socket = connectSocket(port, host).on("error", ignore)
    this.onStop(() => socket.destroy())
    return socket
  }

  /** Sends one and a half times the limit, unless the broker keeps refusing or holds the senders back. Returns the acknowledged numbers. */
  async flood(send: (body: Buffer, number: number) => Promise<unknown>): Promise<ReadonlyArray<number>> {
    const filling = randomBytes(this.messageBytes)
    const acknowledged: Array<number> = []
    let [next, refusals, isOver] = [0, 0, false]
    const sender = async () => {
      while (!isOver && refusals < refusalsMax && next * this.messageBytes < 1.5 * this.limitBytes) {
        const [body, number] = [Buffer.from(filling), next++]
        body.writeUInt32BE(number)
        await send(body, number).then(
          () => acknowledged.push(number),
          () => refusals++
        )
      }
    }
    const senders = Array.from({ length: this.messageBytes > 10_000 ? 20 : 500 }, sender)
    await Promise.race([Promise.all(senders), sleep(floodMsMax, undefined, { ref: false })])
    isOver = true
    if (acknowledged.length === 0) throw new Error("the broker accepted no message")
    return [...acknowledged]
  }

  /** Waits for at most a minute until new clients of every protocol are served, and no node has a memory alarm. */
  async isServed(): Promise<void> {
    let problem: unknown
    const attempt = async () => {
      const name = `probe-${randomBytes(4).toString("hex")}`
      await (await this.mqtt()).publishAsync(name, "x", { qos: 1, retain: true })
      const channel = await this.amqp()
      channel.sendToQueue((await channel.assertQueue("probe")).queue, Buffer.from("x"), { persistent: true })
      await channel.waitForConfirms()
      await (await this.producer()).send({ topic: "probe", messages: [{ value: "x" }] })
      const rocketMq = await this.rocketMq()
      if ((await rocketMq.call(105, { topic: "probe" })).code !== 0) throw new Error("RocketMQ has no route")
      for (const { adminHeaders: headers, adminUrl } of this.nodes) {
        const { active } = (await (await fetch(`${adminUrl}/api/v1/alarms`, { headers })).json()) as { active: unknown }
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
