/**
 * AMQP 0-9-1 publishers and consumers, whose frames are built before anything is timed. Declarations go through amqplib.
 */
import { type Channel, connect } from "amqplib"
import { Connection } from "../../amqp/Connection.mjs"
import * as frames from "../../amqp/frames.mjs"
import { range } from "../../scale/tasks.mjs"
import { type Bench, unique } from "../Bench.ts"
import type { Step } from "../Case.ts"
import { Arrivals, flow, inRotation, type Receiver } from "../flows.ts"
import { jsonReadings, type Payloads } from "../readings.ts"

const methodFrame = 1
/** The class and the method, as one number. */
const [basicDeliver, basicAck] = [0x3c_003c, 0x3c_0050]

export const amqpUrl = (bench: Bench): string => `amqp://127.0.0.1:${bench.node.amqp}`

const channelsByBench = new WeakMap<Bench, Promise<Channel>>()

/** The case's channel for declarations. */
export const channelOf = (bench: Bench): Promise<Channel> =>
  channelsByBench.getOrInsertComputed(bench, async () => {
    const connection = await connect(amqpUrl(bench), { noDelay: true })
    bench.onClose(() => connection.close())
    // The call that has caused an error is rejected with it too.
    connection.on("error", () => {})
    return (await connection.createChannel()).on("error", () => {})
  })

/** Returns the name of a new durable queue, which is deleted when the case ends. */
export const declareQueue = async (bench: Bench, fields: frames.Fields = {}): Promise<string> => {
  const channel = await channelOf(bench)
  const { queue } = await channel.assertQueue(unique("queue"), { arguments: fields })
  bench.onClose(() => channel.deleteQueue(queue))
  return queue
}

export const declareExchange = async (bench: Bench, type: string, fields: frames.Fields = {}): Promise<string> =>
  (await (await channelOf(bench)).assertExchange(unique("exchange"), type, { durable: false, arguments: fields })).exchange

/** Returns the name of a new queue that gets the MQTT messages below `site`. */
export const queueBelow = async (bench: Bench, site: string): Promise<string> => {
  const queue = await declareQueue(bench)
  await (await channelOf(bench)).bindQueue(queue, "amq.topic", `${site}.#`)
  return queue
}

interface Listener {
  /** The TCP port, if it is not that of the first node. */
  readonly port?: number
  readonly isTls?: boolean
}

const open = async (bench: Bench, { isTls, port = bench.node.amqp }: Listener, arrivals: Arrivals): Promise<Connection> => {
  const connection = await Connection.open(isTls ? await bench.port("amqp.tls") : port, isTls)
  bench.onClose(() => connection.socket.destroy())
  connection.socket.on("close", () => arrivals.fail(new Error("the broker has closed an AMQP connection")))
  return connection
}

export interface Publishing extends Listener {
  readonly exchange?: string
  readonly burst?: number
  /** Each burst is a transaction, and has no confirms. */
  readonly isTransactional?: boolean
  /** The bursts rotate through so many messages. */
  readonly variantCount?: number
  readonly payloads?: Payloads
  readonly propertiesOf?: (index: number) => frames.Properties
}

/** A step publishes one burst of persistent messages, and waits for their confirms. */
export const amqpPublisher = async (bench: Bench, keyOf: (index: number) => string, options: Publishing = {}): Promise<Step> => {
  const {
    burst = 200,
    exchange = "",
    isTransactional = false,
    payloads = jsonReadings(),
    propertiesOf,
    variantCount = burst
  } = options
  const confirms = new Arrivals()
  const connection = await open(bench, options, confirms)
  await connection.ask(isTransactional ? frames.txSelect : frames.confirmSelect)
  // Confirms come in order.
  let confirmedTag = 0
  connection.onFrame = (type, bytes, start) => {
    if (type !== methodFrame) return
    if (bytes.readUInt32BE(start) !== basicAck) return confirms.fail(new Error("a message was not confirmed"))
    const tag = Math.max(confirmedTag, bytes.readUIntBE(start + 6, 6))
    confirms.add(tag - confirmedTag)
    confirmedTag = tag
  }
  const bodies = range(burst).map(payloads)
  const messageOf = (index: number) =>
    frames.publishWith(exchange, keyOf(index), bodies[index % burst], { deliveryMode: 2, ...propertiesOf?.(index) })
  const burstOf = (number: number) => Buffer.concat(range(burst).map((at) => messageOf(number * burst + at)))
  const nextBurst = inRotation(range(Math.ceil(variantCount / burst)).map(burstOf))
  return async () => {
    connection.socket.write(nextBurst())
    await (isTransactional ? connection.ask(frames.txCommit) : confirms.expect(burst))
    return burst
  }
}

export interface Consuming extends Listener {
  /** `requeue` returns each message once, and acknowledges its second delivery. Only that delivery counts. */
  readonly settle?: "ack" | "reject" | "requeue"
  readonly fields?: frames.Fields
  /** It reads only while a step waits for it, so the queue grows meanwhile. */
  readonly isLazy?: boolean
}

/** Settles each message with a frame of its own. */
export const amqpConsumer = async (bench: Bench, queues: ReadonlyArray<string>, options: Consuming = {}): Promise<Receiver> => {
  const { fields = {}, isLazy = false, settle = "ack" } = options
  const arrivals = new Arrivals()
  const connection = await open(bench, options, arrivals)
  await connection.ask(frames.qos(200))
  const settlements: Array<Buffer> = []
  connection.onFrame = (type, bytes, start) => {
    if (type !== methodFrame || bytes.readUInt32BE(start) !== basicDeliver) return
    const tagAt = start + 5 + bytes[start + 4]
    const tag = bytes.readUIntBE(tagAt + 2, 6)
    const isRequeued = settle === "requeue" && bytes[tagAt + 8] === 0
    settlements.push(isRequeued || settle === "reject" ? frames.reject(tag, isRequeued) : frames.ackOne(tag))
    if (!isRequeued) arrivals.add(1)
  }
  connection.onChunk = () => {
    if (settlements.length > 0) connection.socket.write(Buffer.concat(settlements.splice(0)))
  }
  for (const queue of queues) await connection.ask(frames.consume(queue, false, queue, fields))
  if (!isLazy) return arrivals
  connection.socket.pause()
  return {
    expect: async (count) => {
      connection.socket.resume()
      await arrivals.expect(count)
      connection.socket.pause()
    }
  }
}

/** Messages go through a new queue with these arguments. */
export const amqpPair = async (bench: Bench, publishing: Publishing, fields: frames.Fields = {}, consuming: Consuming = {}) => {
  const queue = await declareQueue(bench, fields)
  return flow(await amqpPublisher(bench, () => queue, publishing), await amqpConsumer(bench, [queue], consuming))
}
