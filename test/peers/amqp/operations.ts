/**
 * Seeded sequences of what clients do. They leave out what races in any broker: each channel has one consumer, consumers of one queue differ
 * in priority, and each queue has its own queue for dead letters. They also avoid those `knownDifferences` that have no `applies`.
 */
import type { MethodName } from "@effectmq/amqp/codec/Methods"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"

/** Plain data. A text that begins with `~` gets the prefix of the run, and an object is a field table. */
export type Fields = Readonly<Record<string, unknown>>

export interface Operation {
  /** 1 is in confirm mode, 2 is transactional. */
  readonly channel: number
  readonly name: MethodName
  readonly fields: Fields
  readonly body?: string
  readonly properties?: Fields
  /** Which of the channel's open deliveries it settles; negative: an unknown one. */
  readonly delivery?: number
}

type Mix = (random: SeededRandom) => { readonly first: ReadonlyArray<Operation>; readonly next: (id: number) => Operation }

const on = (channel: number, name: MethodName, fields: Fields = {}): Operation => ({ channel, name, fields })
const sometimes = (random: SeededRandom, chance: number, fields: Fields): Fields => (random.chance(chance) ? fields : {})
const weighted = <A>(random: SeededRandom, choices: ReadonlyArray<readonly [number, () => A]>): A =>
  random.pick(choices.flatMap(([weight, make]) => Array.from({ length: weight }, () => make)))()

const routing: Mix = (random) => {
  const queues = ["~a", "~b", "~c"]
  const exchanges = ["~direct", "~fanout", "~topic", "~headers"]
  const queue = () => random.pick(queues)
  const exchange = () => (random.chance(0.03) ? random.pick(["", "~none"]) : random.pick(exchanges))
  const words = (from: ReadonlyArray<string>) => Array.from({ length: random.int(0, 3) }, () => random.pick(from)).join(".")
  const key = () => words(["a", "a", "b", ""])
  const headers = () => ({ ...sometimes(random, 0.5, { p: random.pick([1, "1"]) }), ...sometimes(random, 0.4, { "x-q": true }) })
  const bindings: Array<Operation> = []
  const bind = (): Operation => {
    const match = sometimes(random, 0.5, { "x-match": random.pick(["all", "any", "all-with-x", "any-with-x"]) })
    const common = { routingKey: words(["a", "b", "*", "#"]), arguments: { ...match, ...headers() } }
    const binding = random.chance(0.7)
      ? on(1, "queue.bind", { queue: queue(), exchange: exchange(), ...common })
      : on(1, "exchange.bind", { destination: exchange(), source: exchange(), ...common })
    bindings.push(binding)
    return binding
  }
  const unbind = (): Operation => {
    const { fields, name } = bindings.length === 0 ? bind() : random.pick(bindings)
    return on(1, name === "queue.bind" ? "queue.unbind" : "exchange.unbind", fields)
  }
  const declareExchange = (name: string) =>
    on(1, "exchange.declare", {
      exchange: name,
      type: random.chance(0.95) ? name.slice(1) : "direct",
      durable: random.chance(0.8),
      autoDelete: random.chance(0.15),
      internal: random.chance(0.05),
      arguments: sometimes(random, 0.3, { "alternate-exchange": random.pick(exchanges) })
    })
  const declareQueue = (name: string) =>
    on(1, "queue.declare", { queue: name, durable: random.chance(0.8), exclusive: random.chance(0.1) })
  const publish = (id: number): Operation => ({
    ...on(1, "basic.publish", { exchange: exchange(), routingKey: key(), mandatory: random.chance(0.5) }),
    body: String(id),
    properties: { headers: { ...headers(), ...sometimes(random, 0.2, { [random.pick(["CC", "BCC"])]: [key(), key()] }) } }
  })
  return {
    first: [...exchanges.map(declareExchange), ...queues.map(declareQueue)],
    next: (id) =>
      weighted(random, [
        [14, bind],
        [3, unbind],
        [16, () => publish(id)],
        [4, () => on(1, "basic.get", { queue: queue(), noAck: true })],
        [2, () => declareExchange(random.pick(exchanges))],
        [2, () => declareQueue(queue())],
        [1, () => on(1, "exchange.declare", { exchange: exchange(), passive: true })],
        [1, () => on(1, "exchange.delete", { exchange: exchange(), ifUnused: random.chance(0.7) })],
        [1, () => on(1, "queue.delete", { queue: queue(), ifEmpty: random.chance(0.7) })]
      ])
  }
}

const settle = (random: SeededRandom, channel: number, isLimited: boolean): Operation => {
  const name = random.pick(["basic.ack", "basic.nack", "basic.reject"] as const)
  const fields = { multiple: random.chance(0.3), requeue: random.chance(0.5) }
  return { ...on(channel, name, fields), delivery: !isLimited && random.chance(0.03) ? -1 : random.int(0, channel === 2 ? 0 : 5) }
}

const queueing =
  (type: "classic" | "quorum"): Mix =>
  (random) => {
    const isClassic = type === "classic"
    const hasPriorities = isClassic && random.chance(0.3)
    // With a delivery limit, messages go back only by basic.reject.
    const isLimited = !isClassic && random.chance(0.4)
    const queues = isClassic ? ["~a", "~b"] : ["~a"]
    const queue = () => random.pick(queues)
    const channel = () => random.int(1, 3)
    const overflows = ["drop-head", "reject-publish", ...(isClassic ? ["reject-publish-dlx"] : [])]
    const declare = (name: string) =>
      on(1, "queue.declare", {
        queue: name,
        durable: true,
        arguments: {
          "x-queue-type": type,
          ...sometimes(random, 0.4, { "x-max-length": random.int(0, 4) }),
          ...sometimes(random, isClassic ? 0.2 : 0, { "x-max-length-bytes": random.int(3, 12) }),
          ...sometimes(random, 0.5, { "x-overflow": random.pick(overflows) }),
          ...sometimes(random, 0.25, { "x-message-ttl": random.pick([hasPriorities ? 60_000 : 0, 3_600_000]) }),
          ...sometimes(random, 0.8, { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": `${name}.dead` }),
          ...sometimes(random, hasPriorities ? 1 : 0, { "x-max-priority": 3 }),
          ...sometimes(random, isLimited ? 1 : 0, { "x-delivery-limit": random.int(0, 2) }),
          ...sometimes(random, isLimited ? 0 : 0.15, { "x-single-active-consumer": true })
        }
      })
    const publish = (id: number): Operation => ({
      ...on(hasPriorities || random.chance(0.8) ? 1 : 2, "basic.publish", { routingKey: queue(), mandatory: true }),
      body: String(id),
      properties: {
        deliveryMode: random.int(1, 2),
        ...sometimes(random, isClassic ? 0.4 : 0, { priority: random.int(0, 5) }),
        ...sometimes(random, hasPriorities ? 0 : 0.15, { expiration: random.pick(["0", "3600000"]) }),
        ...sometimes(random, 0.2, { headers: { n: id }, messageId: `m${id}` })
      }
    })
    const consume = (at: number) =>
      on(at, "basic.consume", {
        queue: queue(),
        noAck: isClassic && at !== 3 && random.chance(0.15),
        exclusive: isClassic && random.chance(0.1),
        arguments: { "x-priority": at }
      })
    return {
      first: [
        ...queues.flatMap((name) => [on(1, "queue.declare", { queue: `${name}.dead`, durable: true }), declare(name)]),
        ...[1, 2, 3].map((at) => on(at, "basic.qos", { prefetchCount: random.int(1, 2) }))
      ],
      next: (id) =>
        weighted(random, [
          [22, () => publish(id)],
          [12, () => settle(random, channel(), isLimited)],
          [5, () => on(random.int(1, 2), "basic.get", { queue: queue(), noAck: random.chance(0.3) })],
          [3, () => consume(channel())],
          [3, () => on(channel(), "basic.cancel")],
          [2, () => on(isClassic ? random.int(1, 2) : channel(), "basic.qos", { prefetchCount: random.int(0, 3) })],
          [isClassic ? 2 : 0, () => on(3, "basic.qos", { prefetchCount: random.int(0, 3), global: true })],
          [4, () => on(2, random.chance(0.75) ? "tx.commit" : "tx.rollback")],
          [3, () => on(1, "queue.declare", { queue: queue(), passive: true })],
          [isLimited ? 0 : 1, () => on(random.pick([1, 3]), "basic.recover", { requeue: true })],
          [isLimited ? 0 : 1, () => on(channel(), "channel.close")],
          [1, () => (isLimited || random.chance(0.5) ? on(1, "queue.purge", { queue: queue() }) : declare(queue()))]
        ])
    }
  }

const streams: Mix = (random) => {
  let count = 0
  const publish = (): Operation => ({
    ...on(1, "basic.publish", { routingKey: "~s" }),
    body: String(count++),
    properties: {
      headers: { n: count },
      deliveryMode: random.int(1, 2),
      ...sometimes(random, 0.3, { contentType: "text/plain" })
    }
  })
  const consume = () => {
    const from = sometimes(random, 0.9, { "x-stream-offset": random.pick(["first", "next", random.int(0, count)]) })
    return on(3, "basic.consume", { queue: "~s", arguments: from })
  }
  return {
    first: [
      on(1, "queue.declare", { queue: "~s", durable: true, arguments: { "x-queue-type": "stream" } }),
      on(3, "basic.qos", { prefetchCount: random.int(1, 4) })
    ],
    next: () =>
      weighted(random, [
        [10, publish],
        [6, () => ({ ...on(3, "basic.ack", { multiple: true }), delivery: Number.MAX_SAFE_INTEGER })],
        [3, consume],
        [2, () => on(3, "basic.cancel")],
        [1, () => on(1, "basic.consume", { queue: "~s" })]
      ])
  }
}

export const mixes = { routing, classic: queueing("classic"), quorum: queueing("quorum"), streams }

export const operationsOf = (mix: Mix, seed: number, count: number): ReadonlyArray<Operation> => {
  const { first, next } = mix(new SeededRandom(seed))
  return [...first, ...Array.from({ length: count }, (_, id) => next(id))]
}
