/**
 * The embedded broker, and the typed client. For the typed client, the client's own processor time counts. Its controls use KafkaJS and
 * amqplib with the same `Schema`.
 */
import * as Client from "@effectmq/client/Client"
import { connect } from "amqplib"
import { Effect, ManagedRuntime, Schema, Stream } from "effect"
import kafkajs from "kafkajs"
import { freePort } from "../../processes.mjs"
import { pooled, range } from "../../scale/tasks.mjs"
import { type Bench, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Step } from "../Case.ts"
import { amqpUrl, declareQueue } from "../clients/amqp.ts"
import { createTopic, kafkaJs } from "../clients/kafka.ts"
import { mqttPair } from "../clients/mqtt.ts"
import { Arrivals, flow } from "../flows.ts"
import { ownMicros } from "../ProcessorClock.ts"
import { ownProfiler } from "../Profiler.ts"
import type { ProgramName } from "../program.ts"
import { jsonReadings } from "../readings.ts"
import { startProgram } from "../startProgram.ts"

const embedded = (what: string, control: string, program: ProgramName): Case => ({
  what,
  control,
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const port = await freePort()
    const broker = await startProgram(bench, program, port, bytes)
    return { ...broker, step: await mqttPair(bench, { port, payloads: jsonReadings(bytes) }) }
  }
})

const Order = Schema.Struct({ customer: Schema.String, cents: Schema.Int, at: Schema.DateFromString, note: Schema.String })
type Order = typeof Order.Type

const [encode, decode] = [Schema.encodeSync(Order), Schema.decodeUnknownSync(Order)]
const toBytes = (order: Order) => Buffer.from(JSON.stringify(encode(order)))
const fromBytes = (bytes: Buffer | null) => decode(JSON.parse(String(bytes)))

const concurrency = 100

/** `prepare` returns the function that sends the orders. It counts them in `arrivals` as they are received. */
const inClient = (
  what: string,
  prepare: (bench: Bench, arrivals: Arrivals) => Promise<(orders: ReadonlyArray<Order>) => Promise<unknown>>
): Case => ({
  what,
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const orders = range(500).map((cents) => ({ customer: `customer-${cents}`, cents, at: new Date(0), note: "x".repeat(bytes) }))
    const arrivals = new Arrivals()
    const send = await prepare(bench, arrivals)
    const step: Step = () => send(orders).then(() => orders.length)
    return { step: flow(step, arrivals), usedMicros: ownMicros, profiler: ownProfiler }
  }
})

const typedClient = (bench: Bench, arrivals: Arrivals) => {
  const { amqp, kafka } = bench.node
  const runtime = ManagedRuntime.make(Client.layer({ kafka: `127.0.0.1:${kafka}`, amqp: `127.0.0.1:${amqp}`, registry: false }))
  bench.onClose(() => runtime.dispose())
  const keepRunning = (work: Effect.Effect<unknown, unknown>) => {
    const interruption = new AbortController()
    const ended = runtime.runPromise(work, { signal: interruption.signal }).catch(arrivals.fail)
    bench.onClose(() => {
      interruption.abort()
      return ended
    })
  }
  return { keepRunning, run: runtime.runPromise, count: Effect.sync(() => arrivals.add(1)) }
}

const besideLibrary = (control: string) => ({ control, goal: 1.43 })

const typedTopic = (what: string, isBatched: boolean): Case => ({
  ...inClient(what, async (bench, arrivals) => {
    const { name } = await createTopic(bench)
    const { count, keepRunning, run } = typedClient(bench, arrivals)
    const topic = await run(Client.topic(name, Order, { key: (order) => order.customer }))
    keepRunning(Stream.runForEach(topic.subscribe(name), ({ ack }) => Effect.andThen(ack, count)))
    return (orders) =>
      run(
        isBatched
          ? topic.publishBatch(orders)
          : Effect.forEach(orders, (order) => topic.publish(order), { concurrency, discard: true })
      )
  })
})

export const libraryCases: Cases = {
  embedded: embedded("an MQTT message through startBroker", "mqtt", "embedded"),
  "embedded-intercept": embedded("the same with an intercept function", "embedded", "embedded-intercept"),
  "embedded-intercept-async": embedded("the same with an async one", "embedded", "embedded-intercept-async"),
  "embedded-publish": {
    what: "a program awaits startBroker's publish, and receives the message",
    control: "embedded",
    size: payloadSize,
    prepare: (bench, bytes) => startProgram(bench, "embedded-publish", 0, bytes)
  },
  "bare-kafkajs": inClient("KafkaJS publishes and consumes a record, in batches of 500", async (bench, arrivals) => {
    const [{ name: topic }, kafka] = [await createTopic(bench), kafkaJs(bench)]
    const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 500 })
    for (const client of [producer, consumer]) {
      await client.connect()
      bench.onClose(() => client.disconnect())
    }
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      eachBatch: async ({ batch }) => arrivals.add(batch.messages.map(({ value }) => fromBytes(value)).length)
    })
    return (orders) => producer.send({ topic, messages: orders.map((order) => ({ key: order.customer, value: toBytes(order) })) })
  }),
  "client-topic": { ...typedTopic("the typed client does the same", true), ...besideLibrary("bare-kafkajs") },
  "client-topic-single": { ...typedTopic("it publishes each record with a call of its own", false), control: "client-topic" },
  "bare-amqplib": inClient("amqplib publishes and consumes a job, in batches of 500", async (bench, arrivals) => {
    const [queue, connection] = [await declareQueue(bench), await connect(amqpUrl(bench), { noDelay: true })]
    bench.onClose(() => connection.close())
    const channel = await connection.createConfirmChannel()
    await channel.prefetch(concurrency)
    await channel.consume(queue, (message) => {
      if (message === null) return
      fromBytes(message.content)
      channel.ack(message)
      arrivals.add(1)
    })
    return (orders) => {
      for (const order of orders) channel.sendToQueue(queue, toBytes(order), { persistent: true })
      return channel.waitForConfirms()
    }
  }),
  "client-queue": {
    ...inClient("the typed client does the same", async (bench, arrivals) => {
      const { count, keepRunning, run } = typedClient(bench, arrivals)
      const queue = await run(Client.queue(unique("jobs"), Order))
      keepRunning(queue.work(() => count, { concurrency }))
      return (orders) => run(queue.offerBatch(orders))
    }),
    ...besideLibrary("bare-amqplib")
  },
  "client-endpoint": {
    ...inClient("the typed client makes a call and serves it, with 100 in flight", async (bench, arrivals) => {
      const { count, keepRunning, run } = typedClient(bench, arrivals)
      const endpoint = await run(Client.endpoint(unique("prices"), { request: Order, success: Schema.Int }))
      keepRunning(endpoint.serve(({ cents }) => Effect.as(count, cents), { concurrency }))
      return (orders) => pooled(orders.length, concurrency, (index) => run(endpoint.call(orders[index])))
    }),
    control: "bare-amqplib"
  }
}
