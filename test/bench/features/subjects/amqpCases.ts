/**
 * AMQP's queues, exchanges and patterns of use, in both versions of the protocol.
 */
import { connect } from "amqplib"
import type { Fields } from "../../amqp/frames.mjs"
import { openReceiver, Sender } from "../../amqp/links10.mjs"
import { pooled, range } from "../../scale/tasks.mjs"
import type { Bench } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Size, type Step } from "../Case.ts"
import {
  amqpConsumer,
  amqpPair,
  amqpPublisher,
  amqpUrl,
  channelOf,
  type Consuming,
  declareExchange,
  declareQueue,
  type Publishing
} from "../clients/amqp.ts"
import { Arrivals, flow, repeated } from "../flows.ts"
import { jsonReadings } from "../readings.ts"
import { withTls } from "../withTls.ts"

const pair = (what: string, publishing: Publishing, fields: Fields = {}, consuming: Consuming = {}): Case => ({
  what,
  control: "amqp",
  size: payloadSize,
  prepare: (bench, bytes) => amqpPair(bench, { ...publishing, payloads: jsonReadings(bytes) }, fields, consuming)
})

const celeryProperties = (index: number) => ({
  contentType: "application/json",
  correlationId: `id-${index}`,
  replyTo: "replies",
  priority: 0,
  headers: Object.fromEntries(range(12).map((at) => [`header-${at}`, `value-${index}`]))
})

const burstSize: Size = [200, "messages in a burst"]

const deadLetters = (what: string, fields: Fields, isRejected: boolean): Case => ({
  what,
  control: "amqp",
  size: burstSize,
  prepare: async (bench, burst) => {
    const dead = await declareQueue(bench)
    const queue = await declareQueue(bench, { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead, ...fields })
    if (isRejected) await amqpConsumer(bench, [queue], { settle: "reject" })
    return flow(await amqpPublisher(bench, () => queue, { burst }), await amqpConsumer(bench, [dead]))
  }
})

interface Routing {
  readonly bindingOf: (index: number) => readonly [key: string, fields?: Fields]
  /** Message `index` is for the binding `target`. */
  readonly keyOf?: (target: number, index: number) => string
  readonly headersOf?: (target: number) => Fields
}

const routed = (type: string, { bindingOf, headersOf, keyOf }: Routing): Case => ({
  what: `a message matches one binding of a ${type} exchange`,
  control: "amqp",
  size: [100, "bindings"],
  prepare: async (bench, count) => {
    const [channel, exchange, queue] = [await channelOf(bench), await declareExchange(bench, type), await declareQueue(bench)]
    await pooled(count, 1, (index) => channel.bindQueue(queue, exchange, ...bindingOf(index)))
    const propertiesOf = (index: number) => (headersOf === undefined ? {} : { headers: headersOf(index % count) })
    const options = { exchange, propertiesOf, variantCount: 20_000 }
    const publish = await amqpPublisher(bench, (index) => keyOf?.(index % count, index) ?? "", options)
    return flow(publish, await amqpConsumer(bench, [queue]))
  }
})

const toManyQueues = (what: string, type: string, isCopied: boolean): Case => ({
  what,
  control: "amqp",
  size: [10, "queues"],
  prepare: async (bench, count) => {
    const [channel, exchange] = [await channelOf(bench), await declareExchange(bench, type)]
    const queues = await pooled(count, 1, () => declareQueue(bench))
    for (const queue of queues) await channel.bindQueue(queue, exchange, "1")
    const publish = await amqpPublisher(bench, (index) => `key-${index}`, { exchange, burst: isCopied ? 20 : 200 })
    return flow(publish, await amqpConsumer(bench, queues), isCopied ? count : 1)
  }
})

const remoteCall = (what: string, isDirect: boolean): Case => ({
  what,
  control: "amqp-single",
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const [channel, queue, body, replies] = [
      await channelOf(bench),
      await declareQueue(bench),
      jsonReadings(bytes)(0),
      new Arrivals()
    ]
    const listen = (name: string) => channel.consume(name, (reply) => reply && replies.add(1), { noAck: true })
    await channel.consume(queue, (call) => call && channel.sendToQueue(call.properties.replyTo, body), { noAck: true })
    if (isDirect) await listen("amq.rabbitmq.reply-to")
    return async () => {
      const replyTo = isDirect
        ? "amq.rabbitmq.reply-to"
        : (await channel.assertQueue("", { exclusive: true, durable: false })).queue
      if (!isDirect) await listen(replyTo)
      channel.sendToQueue(queue, body, { replyTo })
      await replies.expect(1)
      if (!isDirect) await channel.deleteQueue(replyTo)
      return 1
    }
  }
})

/** A step sends 200 messages by AMQP 1.0, as far as the broker's credit allows at a time. */
const sender10 = (bench: Bench, queue: string, bytes: number): Step => {
  const confirms = new Arrivals()
  let [unsent, confirmed] = [0, 0]
  const pump = () => {
    const count = Math.min(unsent, sender.room)
    if (count > 0) sender.send(count)
    unsent -= Math.max(count, 0)
    confirms.add(sender.confirmed - confirmed)
    confirmed = sender.confirmed
  }
  const sender = new Sender(bench.node.amqp, `/queues/${queue}`, jsonReadings(bytes)(0), pump)
  sender.socket.on("error", confirms.fail)
  bench.onClose(() => sender.socket.destroy())
  return async () => {
    unsent += 200
    pump()
    await confirms.expect(200)
    return 200
  }
}

const receiver10 = (bench: Bench, queue: string): Arrivals => {
  const arrivals = new Arrivals()
  const socket = openReceiver(bench.node.amqp, `/queues/${queue}`, 200, arrivals.add).on("error", arrivals.fail)
  bench.onClose(() => socket.destroy())
  return arrivals
}

const betweenVersions = (from: "0-9-1" | "1.0", to: "0-9-1" | "1.0"): Case => ({
  what: `a durable message goes from AMQP ${from} to AMQP ${to}`,
  control: "amqp",
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const queue = await declareQueue(bench)
    const send =
      from === "1.0" ? sender10(bench, queue, bytes) : await amqpPublisher(bench, () => queue, { payloads: jsonReadings(bytes) })
    return flow(send, to === "1.0" ? receiver10(bench, queue) : await amqpConsumer(bench, [queue]))
  }
})

export const amqpCases: Cases = {
  amqp: {
    what: "a persistent message with a confirm and an acknowledgement, in bursts of 200",
    size: payloadSize,
    prepare: (bench, bytes) => amqpPair(bench, { payloads: jsonReadings(bytes) })
  },
  "amqp-single": pair("a message, with one in flight", { burst: 1 }),
  "amqp-tls": { ...pair("a message over TLS", { isTls: true }, {}, { isTls: true }), setup: withTls },
  "amqp-transient": pair("a transient message", { propertiesOf: () => ({ deliveryMode: 1 }) }),
  "amqp-properties": pair("a message with the properties and the dozen headers of Celery", { propertiesOf: celeryProperties }),
  "amqp-priority": pair(
    "a message with one of ten priorities",
    { propertiesOf: (index) => ({ priority: index % 10 }) },
    { "x-max-priority": 9 }
  ),
  "amqp-expiration": pair("a message with an expiration", { propertiesOf: () => ({ expiration: "600000" }) }),
  "amqp-quorum": pair("a message in a quorum queue", {}, { "x-queue-type": "quorum" }),
  "amqp-stream": pair("a message in a stream", {}, { "x-queue-type": "stream" }, { fields: { "x-stream-offset": "first" } }),
  "amqp-requeue": pair("a message is requeued once, and then acknowledged", {}, {}, { settle: "requeue" }),
  "amqp-rejected": deadLetters("a message is rejected, and consumed as a dead letter", {}, true),
  "amqp-expired": deadLetters("a message expires after 5 ms, and is consumed as a dead letter", { "x-message-ttl": 5 }, false),
  "amqp-backlog": {
    what: "a message waits in a long queue, until its consumer resumes",
    control: "amqp",
    size: [5000, "waiting messages"],
    prepare: async (bench, count) => {
      const queue = await declareQueue(bench)
      const fill = repeated(count / 1000, await amqpPublisher(bench, () => queue, { burst: 1000 }))
      return flow(fill, await amqpConsumer(bench, [queue], { isLazy: true }))
    }
  },
  "amqp-delayed": {
    what: "a message waits for 5 ms in a delayed exchange",
    control: "amqp",
    size: burstSize,
    prepare: async (bench, burst) => {
      const exchange = await declareExchange(bench, "x-delayed-message", { "x-delayed-type": "direct" })
      const queue = await declareQueue(bench)
      await (await channelOf(bench)).bindQueue(queue, exchange, "")
      const publish = await amqpPublisher(bench, () => "", {
        exchange,
        burst,
        propertiesOf: () => ({ headers: { "x-delay": 5 } })
      })
      return flow(publish, await amqpConsumer(bench, [queue]))
    }
  },
  "amqp-direct": routed("direct", { bindingOf: (index) => [`customer-${index}`], keyOf: (target) => `customer-${target}` }),
  "amqp-topic": routed("topic", {
    bindingOf: (index) => [`orders.customer-${index}.*.#`],
    keyOf: (target, index) => `orders.customer-${target}.created.${index}`
  }),
  "amqp-headers": routed("headers", {
    bindingOf: (index) => ["", { "x-match": "all", kind: "order", customer: `customer-${index}` }],
    headersOf: (target) => ({ kind: "order", customer: `customer-${target}` })
  }),
  "amqp-fanout": toManyQueues("a copy of a message in one of many queues", "fanout", true),
  "amqp-hash": toManyQueues("a message goes through a consistent hash exchange", "x-consistent-hash", false),
  "amqp-get": {
    what: "a message is taken with basic.get, and acknowledged",
    control: "amqp-single",
    size: payloadSize,
    prepare: async (bench, bytes) => {
      const [channel, queue] = [await channelOf(bench), await declareQueue(bench)]
      const get = async () => {
        const message = await channel.get(queue)
        if (message === false) throw new Error("the queue is empty")
        channel.ack(message)
        return 1
      }
      const beforeStep = await amqpPublisher(bench, () => queue, { burst: 50, payloads: jsonReadings(bytes) })
      return { beforeStep, step: repeated(50, get) }
    }
  },
  "amqp-transaction": {
    what: "a message is published in a transaction",
    control: "amqp",
    size: [20, "messages in a transaction"],
    prepare: async (bench, count) => {
      const queue = await declareQueue(bench)
      return flow(
        await amqpPublisher(bench, () => queue, { burst: count, isTransactional: true }),
        await amqpConsumer(bench, [queue])
      )
    }
  },
  "amqp-call": remoteCall("a call with direct reply-to", true),
  "amqp-call-queue": remoteCall("a call with a temporary queue for its reply", false),
  "amqp-declare": {
    what: "a durable queue is declared, bound and deleted",
    control: "amqp-single",
    size: [1, "bindings"],
    prepare: async (bench, count) => {
      const channel = await channelOf(bench)
      return async () => {
        const { queue } = await channel.assertQueue("")
        await pooled(count, 1, (index) => channel.bindQueue(queue, "amq.direct", `key-${index}`))
        await channel.deleteQueue(queue)
        return 1
      }
    }
  },
  "amqp-connect": {
    what: "a connection opens, publishes and closes, as in a PHP program",
    control: "amqp-single",
    size: [2, "connections at a time"],
    prepare: async (bench, count) => {
      const queue = await declareQueue(bench, { "x-max-length": 100 })
      const visit = async () => {
        const connection = await connect(amqpUrl(bench), { noDelay: true })
        const channel = await connection.createChannel()
        channel.sendToQueue(queue, jsonReadings()(0))
        await channel.close()
        await connection.close()
      }
      return async () => (await pooled(count, count, visit)).length
    }
  },
  "amqp-1.0": betweenVersions("1.0", "1.0"),
  "amqp-1.0-in": betweenVersions("1.0", "0-9-1"),
  "amqp-1.0-out": betweenVersions("0-9-1", "1.0")
}
