/**
 * The load generator, a process of its own: `node load.mjs <case as JSON>`; prints its result as one line of JSON.
 *
 * What is under way between publishers and consumers is bounded (`underWayMax`), so that no broker is measured while its queues grow.
 */
import { randomUUID } from "node:crypto"
import { Connection } from "./Connection.mjs"
import * as frames from "./frames.mjs"

const options = JSON.parse(process.argv[2])
const { acks, bodyBytes, confirms, copies = 1, pairs, persistent, port, queueType, underWayMax, window } = options
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
/** Keeps the queues of several runs on one broker apart. */
const prefix = `bench${options.run ?? ""}`
const body = Buffer.alloc(bodyBytes, "x")

class Consumer {
  received = 0
  #settled = 0

  static async open(queue, onDelivery = () => {}) {
    const connection = await Connection.open(port)
    if (acks) await connection.ask(frames.qos(window))
    const consumer = new Consumer()
    connection.onFrame = (type, bytes, start, end) => {
      if (type !== 2) {
        if (type === 3) onDelivery(bytes, start, end)
        return
      }
      consumer.received++
    }
    if (acks) {
      connection.onChunk = () => {
        // A message is there when its body is: the last one may still be on its way.
        const complete = consumer.received - 1
        if (complete > consumer.#settled) {
          consumer.#settled = complete
          connection.socket.write(frames.ack(complete))
        }
        if (complete + 1 > consumer.#settled) setImmediate(() => consumer.finish(connection))
      }
    }
    await connection.ask(frames.consume(queue, !acks))
    consumer.connection = connection
    return consumer
  }

  /** Acknowledges the last one too, when nothing follows it. */
  finish(connection) {
    if (this.#settled === this.received) return
    this.#settled = this.received
    connection.socket.write(frames.ack(this.received))
  }
}

class Publisher {
  sent = 0
  confirmed = 0
  stopped = false

  static async open(exchange, key, receivedOf) {
    const publisher = new Publisher()
    const connection = await Connection.open(port)
    if (confirms) await connection.ask(frames.confirmSelect)
    connection.onFrame = (type, bytes, start) => {
      if (type === 1 && bytes[start + 1] === 60 && bytes[start + 3] === 80) {
        publisher.confirmed = Math.max(publisher.confirmed, Number(bytes.readBigUInt64BE(start + 4)))
      }
    }
    connection.onChunk = () => publisher.pump()
    publisher.connection = connection
    publisher.receivedOf = receivedOf
    publisher.one = frames.publish(exchange, key, body, persistent)
    publisher.chunkCount = Math.max(1, Math.min(confirms ? Math.min(50, window) : 200, Math.floor(65_536 / publisher.one.length)))
    publisher.chunk = Buffer.concat(
      Array.from({ length: publisher.chunkCount }, () =>
        options.hasIds ? frames.publish(exchange, key, body, persistent, randomUUID()) : publisher.one
      )
    )
    connection.socket.on("drain", () => publisher.pump())
    return publisher
  }

  pump() {
    while (!this.stopped && !this.connection.socket.writableNeedDrain) {
      const room = Math.min(
        confirms ? window - (this.sent - this.confirmed) : Infinity,
        underWayMax - (this.sent - this.receivedOf())
      )
      if (room < this.chunkCount) return
      this.sent += this.chunkCount
      this.connection.socket.write(this.chunk)
    }
  }
}

const percentile = (sorted, part) => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))]

const declare = async (queue) => {
  const connection = await Connection.open(options.declarePort ?? port)
  await connection.ask(frames.queueDeclare(queue, persistent, queueType === undefined ? {} : { "x-queue-type": queueType }))
  return connection
}

const measured = async (received) => {
  await sleep(options.warmUpMs)
  const [from, receivedFrom, cpuFrom] = [performance.now(), received(), process.cpuUsage()]
  process.stderr.write("measuring\n")
  await sleep(options.durationMs)
  const seconds = (performance.now() - from) / 1000
  const cpu = process.cpuUsage(cpuFrom)
  process.stderr.write("measured\n")
  return { value: (received() - receivedFrom) / seconds, generatorCpu: (cpu.user + cpu.system) / 1e6 / seconds }
}

const throughput = async () => {
  const publishers = []
  const consumers = []
  const exchange = copies > 1 ? `${prefix}-fan` : ""
  for (let index = 0; index < pairs; index++) {
    const queues = Array.from({ length: copies }, (_, copy) => `${prefix}-${index}-${copy}`)
    const own = []
    for (const queue of queues) {
      const connection = await declare(queue)
      if (copies > 1) {
        await connection.ask(frames.exchangeDeclare(exchange, "fanout"))
        await connection.ask(frames.bind(queue, exchange))
      }
      own.push(await Consumer.open(queue))
    }
    consumers.push(...own)
    publishers.push(
      await Publisher.open(exchange, copies > 1 ? "" : queues[0], () => Math.min(...own.map(({ received }) => received)))
    )
  }
  // Whoever waits for consumers has nobody to wake it.
  setInterval(() => {
    for (const publisher of publishers) publisher.pump()
  }, 1)
  const result = await measured(() => consumers.reduce((sum, { received }) => sum + received, 0))
  for (const publisher of publishers) publisher.stopped = true
  return result
}

/** So many messages a second, each with the time at which it was sent. */
const latency = async () => {
  const times = []
  const queue = `${prefix}-latency`
  await declare(queue)
  let isMeasuring = false
  await Consumer.open(queue, (bytes, start) => {
    if (isMeasuring) times.push(performance.now() - bytes.readDoubleBE(start))
  })
  const publisher = await Publisher.open("", queue, () => 0)
  publisher.stopped = true
  const bodyAt = publisher.one.length - 1 - bodyBytes
  const begin = performance.now()
  let sent = 0
  const timer = setInterval(() => {
    for (const due = ((performance.now() - begin) * options.rate) / 1000; sent < due; sent++) {
      const message = Buffer.from(publisher.one)
      message.writeDoubleBE(performance.now(), bodyAt)
      publisher.connection.socket.write(message)
    }
  }, 1)
  await sleep(options.warmUpMs)
  isMeasuring = true
  process.stderr.write("measuring\n")
  await sleep(options.durationMs)
  process.stderr.write("measured\n")
  clearInterval(timer)
  times.sort((a, b) => a - b)
  return { value: percentile(times, 0.99), p50: percentile(times, 0.5), rate: options.rate }
}

/** Leaves messages in a queue; with `drain` it then takes them out while publishing goes on. */
const backlog = async () => {
  const queue = "bench-backlog"
  await declare(queue)
  const publisher = await Publisher.open("", queue, () => publisher.sent)
  const from = performance.now()
  const pumping = setInterval(() => publisher.pump(), 1)
  while (publisher.sent < options.count) await sleep(5)
  publisher.stopped = true
  while (confirms && publisher.confirmed < publisher.sent) await sleep(5)
  const fillRate = (1000 * publisher.sent) / (performance.now() - from)
  if (!options.drain) {
    clearInterval(pumping)
    return { value: publisher.sent, fillRate }
  }
  publisher.stopped = false
  const sentFrom = publisher.sent
  const drainFrom = performance.now()
  process.stderr.write("measuring\n")
  const consumer = await Consumer.open(queue)
  while (consumer.received < options.count) await sleep(5)
  process.stderr.write("measured\n")
  const seconds = (performance.now() - drainFrom) / 1000
  clearInterval(pumping)
  return { value: options.count / seconds, fillRate, publishRate: (publisher.sent - sentFrom) / seconds }
}

/** Many queues that nobody uses. */
const idle = async () => {
  let next = 0
  const declareSome = async () => {
    const connection = await Connection.open(port)
    while (next < options.count) await connection.ask(frames.queueDeclare(`idle-${next++}`, true))
  }
  await Promise.all(Array.from({ length: 10 }, declareSome))
  return { value: options.count }
}

/** Fails unless the backlog is there and its first message comes. */
const recovered = async () => {
  const connection = await Connection.open(port)
  const declared = await connection.ask(frames.queueDeclare("bench-backlog", true))
  const count = declared.readUInt32BE(declared.length - 8)
  if (count < options.count) throw new Error(`the queue has ${count} of ${options.count} messages`)
  await new Promise((resolve) => Consumer.open("bench-backlog", resolve))
  return { value: count }
}

const result = await { throughput, latency, backlog, idle, recovered }[options.kind]()
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0))
