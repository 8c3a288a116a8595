/**
 * `npm run bench -- client [--cases a,b] [--runs N]`: the typed client beside plain KafkaJS and amqplib with the same `Schema`.
 *
 * Both sides move JSON of about 200 bytes through one broker, and take turns. The ratio by processor time is that of the client's process.
 */
import * as Client from "@effectmq/client/Client"
import amqplib from "amqplib"
import { Deferred, Effect, Schema, Stream } from "effect"
import kafkajs from "kafkajs"
import { startEffectmq } from "./peers.mjs"
import { freePort } from "./processes.mjs"
import { median, number, table } from "./report.mjs"

const Order = Schema.Struct({ customer: Schema.String, cents: Schema.Int, at: Schema.DateFromString, note: Schema.String })
const [encode, decode] = [Schema.encodeSync(Order), Schema.decodeUnknownSync(Order)]
const toBytes = (order) => Buffer.from(JSON.stringify(encode(order)))
const fromBytes = (bytes) => decode(JSON.parse(bytes.toString()))

const batch = Array.from({ length: 500 }, (_, cents) => ({
  customer: `c${cents}`,
  cents,
  at: new Date(0),
  note: "x".repeat(120)
}))
const [records, jobs, concurrency] = [50_000, 10_000, 100]
const batchesOf = (count) => Array.from({ length: count / batch.length }, () => batch)

/** The clock starts at the first `tick`, so connecting and joining a group do not count. */
const meter = (count) => {
  let [seen, beganMs, cpu] = [0]
  const result = {}
  const tick = (more = 1) => {
    if (cpu === undefined) [beganMs, cpu] = [performance.now(), process.cpuUsage()]
    seen += more
    if (seen !== count) return false
    const { system, user } = process.cpuUsage(cpu)
    Object.assign(result, { rate: (1000 * count) / (performance.now() - beganMs), cpuRate: (1e6 * count) / (user + system) })
    return true
  }
  return { result, tick }
}

const meters = () => ({ publish: meter(records), subscribe: meter(records), offer: meter(jobs), work: meter(jobs) })

const plain = async ({ amqp, kafka }, name, { offer, publish, subscribe, work }) => {
  const client = new kafkajs.Kafka({ brokers: [kafka], logLevel: kafkajs.logLevel.NOTHING })
  const producer = client.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await producer.connect()
  publish.tick(0)
  for (const orders of batchesOf(records)) {
    await producer.send({ topic: name, messages: orders.map((order) => ({ key: order.customer, value: toBytes(order) })) })
    publish.tick(orders.length)
  }
  await producer.disconnect()

  const consumer = client.consumer({ groupId: name, maxWaitTimeInMs: 500 })
  await consumer.subscribe({ topic: name, fromBeginning: true })
  await new Promise((resolve) => {
    const eachBatch = async ({ batch: { messages } }) => {
      for (const { value } of messages) if (fromBytes(value) && subscribe.tick()) resolve()
    }
    consumer.run({ eachBatch })
  })
  await consumer.disconnect()

  const connection = await amqplib.connect(`amqp://${amqp}`, { noDelay: true })
  const channel = await connection.createConfirmChannel()
  offer.tick(0)
  for (const orders of batchesOf(jobs)) {
    for (const order of orders) channel.sendToQueue(name, toBytes(order), { persistent: true })
    await channel.waitForConfirms()
    offer.tick(orders.length)
  }
  await channel.prefetch(concurrency)
  await new Promise((resolve) =>
    channel.consume(name, (message) => {
      fromBytes(message.content)
      channel.ack(message)
      if (work.tick()) resolve()
    })
  )
  await connection.close()
}

const open = (name) => Effect.all([Client.topic(name, Order, { key: (order) => order.customer }), Client.queue(name, Order)])

const typed = (name, { offer, publish, subscribe, work }) =>
  Effect.gen(function* () {
    const [topic, queue] = yield* open(name)
    const send = (count, { tick }, write) => {
      tick(0)
      return Effect.forEach(batchesOf(count), (orders) => Effect.map(write(orders), () => tick(orders.length)))
    }
    yield* send(records, publish, topic.publishBatch)
    yield* Stream.runForEach(Stream.take(topic.subscribe(name), records), ({ ack }) => {
      subscribe.tick()
      return ack
    })
    yield* send(jobs, offer, queue.offerBatch)
    const done = yield* Deferred.make()
    const handler = () => (work.tick() ? Deferred.succeed(done, undefined) : Effect.void)
    yield* Effect.raceFirst(Deferred.await(done), queue.work(handler, { concurrency }))
  })

const descriptions = {
  publish: "records published in batches of 500, beside KafkaJS",
  subscribe: "records decoded and acknowledged, beside KafkaJS",
  offer: "jobs offered in batches of 500, beside amqplib",
  work: "jobs handled, 100 at a time, beside amqplib"
}

export const benchClient = async ({ chosen = Object.keys(descriptions), runs, say }) => {
  const [kafkaPort, amqpPort] = [await freePort(), await freePort()]
  const settings = { "kafka.tcp.port": kafkaPort, "amqp.tcp.port": amqpPort, "kafka.groups.initialDelayMs": 0 }
  const broker = await startEffectmq({ settings: { ...settings, "registry.http.enabled": false, "amqp.http.enabled": false } })
  const options = { kafka: `127.0.0.1:${kafkaPort}`, amqp: `127.0.0.1:${amqpPort}`, registry: false }
  const run = (effect) => Effect.runPromise(Effect.provide(effect, Client.layer(options)))
  const rounds = []
  try {
    // The first round is a warm-up.
    for (let round = 0; round <= runs; round++) {
      const [theirs, ours] = [meters(), meters()]
      await run(open(`plain-${round}`))
      await plain(options, `plain-${round}`, theirs)
      await run(typed(`typed-${round}`, ours))
      if (round > 0) rounds.push({ ours, theirs })
    }
  } finally {
    await broker.stop()
  }
  const rows = chosen.map((name) => {
    const of = (side, figure) => median(rounds.map((round) => round[side][name].result[figure]))
    const [ours, theirs] = [of("ours", "rate"), of("theirs", "rate")]
    say(`${name}: ${(of("ours", "cpuRate") / of("theirs", "cpuRate")).toFixed(2)}x by processor time`)
    const figures = { EffectMQ: `${number(ours)}/s`, beside: `${number(theirs)}/s`, ratio: `${(ours / theirs).toFixed(2)}x` }
    return { case: name, what: descriptions[name], ...figures, goal: "0.7x or more", met: ours >= 0.7 * theirs ? "yes" : "no" }
  })
  say(table(rows))
  return 0
}
