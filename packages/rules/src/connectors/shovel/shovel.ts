/**
 * Moves AMQP 0.9.1 messages from a queue, or records from a topic, to a queue or an exchange. Either end may be another broker.
 *
 * Invariant: a message is acknowledged at its source only when the destination has confirmed it, or its dead letter is stored.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import * as Latch from "effect/Latch"
import type { AmqpProperties, PublishFailure } from "@effectmq/messaging/publisher/BrokerPublisher"

import type { OptionsOf, ShovelEnd } from "@effectmq/schemas/metadata/Connector"
import { userHeaderToStored } from "@effectmq/schemas/record/Headers"
import type { ConsumeMessage } from "amqplib"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import { attempt, Backpressure, type Connector, exchangeHeader, Outage } from "../../Connector.js"
import { consumeQueue } from "../../delivery/consumeQueue.js"
import { Delivery, type DeliveryOptions } from "../../delivery/Delivery.js"
import type { Job } from "../../jobs/Job.js"
import { type AmqpConnection, dialAmqp } from "./dialAmqp.js"
import { Link } from "../Link.js"
import { type Parcel, parcelOfRecord, propertyByHeader } from "./parcelOfRecord.js"
import { RemoteIntake } from "./RemoteIntake.js"
import { type Send, toLocal, toRemote } from "./shovelTargets.js"

/** A message of a queue that waits for its outcome. */
interface Taken {
  readonly parcel: Parcel
  settled(): void
}

interface Progress {
  /** No message has arrived yet. */
  isIdle: boolean
  working(): void
}

/** For all partitions of a shard group. Each request needs a channel. */
const requestsMax = 32

const declareLocal = (job: Job, end: ShovelEnd) =>
  attempt(async () => {
    const { exchanges } = job.host.publisher
    const { queue, url } = end
    if (url !== undefined || queue === undefined || !job.mayDeclare(queue)) return
    const failure = await new Promise<PublishFailure | undefined>((resolve) =>
      exchanges === undefined ? resolve(undefined) : exchanges.declare(job.tenant, queue, resolve)
    )
    if (failure !== undefined) throw new Outage(failure.reason)
  })

/** A number that JavaScript has no type for is written as its digits. */
const textOfField = (field: unknown): string => {
  const { "!": type, value } = (field ?? {}) as Readonly<Record<string, unknown>>
  return type === "long" || type === "double" ? String(value) : JSON.stringify(field)
}

/** For a dead letter. */
const headersOf = (properties: AmqpProperties) => [
  ...Array.from(propertyByHeader).flatMap(([name, property]) => {
    const value: unknown = Reflect.get(properties["bytesByName"] ?? {}, property) ?? properties[property]
    return typeof value === "string" || value instanceof Uint8Array ? [{ name, value }] : []
  }),
  ...Object.entries(properties["headers"] ?? {}).map(([name, value]) => ({
    name: userHeaderToStored(name),
    value: typeof value === "string" || value instanceof Uint8Array ? value : textOfField(value)
  }))
]

const fromRemote = (
  job: Job,
  from: ShovelEnd,
  url: string,
  intake: RemoteIntake,
  take: (parcel: Parcel) => Promise<void>,
  connected: () => void
) =>
  Effect.gen(function* () {
    const { exchange: bound, queue = `effectmq.shovel.${job.name}`, routingKey: key = "" } = from
    const link = yield* Link.make(dialAmqp(url, queue))
    const consume = async (connection: AmqpConnection): Promise<never> => {
      const channel = (await connection.model.createChannel()).on("error", connection.broken)
      if (bound !== undefined) await channel.bindQueue(queue, bound, key)
      return new Promise((_, reject) => {
        const receive = (message: ConsumeMessage | null, hold: (bytes: number) => () => void) => {
          if (message === null) return reject(new Outage(`the other broker ended the consumer of ${queue}`))
          const { exchange, routingKey } = message.fields
          const amqp = { ...message.properties }
          const content = { payload: message.content, headers: headersOf(amqp), isDurable: amqp.deliveryMode === 2, amqp }
          const sizeBytes = content.headers.reduce(
            (sum, { name, value }) => sum + name.length + value.length,
            content.payload.length
          )
          const settle = hold(sizeBytes)
          take({ exchange, routingKey, content })
            .then(() => {
              channel.ack(message)
              settle()
            })
            .catch(reject)
        }
        const addConsumer = async (prefetch: number, hold: (bytes: number) => () => void) => {
          await channel.prefetch(prefetch)
          await channel.consume(queue, (message) => receive(message, hold))
        }
        intake.consume(connection, addConsumer).then(connected, reject)
      })
    }
    return yield* attempt(() => link.use(consume, 0))
  }).pipe(Effect.scoped)

/**
 * Delivers the messages that have arrived, batch by batch. It waits while the destination is full, and fails at any other outage. New
 * messages join each retry, so that a message which the destination always nacks does not hold them up.
 */
const deliverTaken = (job: Job, from: ShovelEnd, send: Send, arrived: Queue.Dequeue<Taken>, progress: Progress) =>
  Effect.gen(function* () {
    const open = new Set([yield* Queue.take(arrived)])
    progress.isIdle = false
    const options: DeliveryOptions<Taken> = {
      send: (some, outcomes) => attempt(() => send(some, ({ parcel }) => parcel, outcomes)),
      storeDeadLetter: ({ parcel: { content, exchange, routingKey } }, { reason, summary }) => {
        const headers = [...content.headers, { name: exchangeHeader, value: exchange }]
        const letter = { key: Buffer.from(routingKey), value: content.payload, headers }
        return job.reject(letter, `queue ${from.queue ?? from.exchange}`, reason, summary)
      },
      onSettled: (settled) => {
        job.tally.received += settled.length
        for (const taken of settled) {
          open.delete(taken)
          taken.settled()
        }
        progress.working()
      }
    }
    const outage = yield* job.retried((_, advanced) =>
      Effect.flatMap(Queue.clear(arrived), (more) => {
        for (const taken of more) open.add(taken)
        const delivered = new Delivery(job, [...open], options).run(advanced)
        return Effect.catchIf(delivered, (outage) => !(outage instanceof Backpressure), Effect.succeed)
      })
    )
    if (outage instanceof Outage) return yield* Effect.fail(outage)
  }).pipe(Effect.forever)

/** When it fails, the messages that are not settled return to their queue. */
const moveQueue = (job: Job, from: ShovelEnd, intake: RemoteIntake, send: Send, working: () => void) =>
  Effect.gen(function* () {
    // The prefetch limits this queue.
    const arrived = yield* Queue.unbounded<Taken>()
    const take = (parcel: Parcel) => new Promise<void>((settled) => Queue.offerUnsafe(arrived, { parcel, settled }))
    const progress: Progress = { isIdle: true, working }
    // A source that has messages works only once one of them is delivered.
    const workingIfIdle = Effect.delay(
      Effect.sync(() => progress.isIdle && working()),
      1000
    )
    const connected = yield* Latch.make(from.url === undefined)
    yield* Effect.forkScoped(connected.whenOpen(workingIfIdle))
    const consume =
      from.url === undefined
        ? consumeQueue(job, from.queue as string, intake.wishedPrefetch, take)
        : fromRemote(job, from, from.url, intake, take, () => connected.openUnsafe())
    return yield* Effect.raceFirst(consume, deliverTaken(job, from, send, arrived, progress))
  }).pipe(Effect.scoped)

export const shovel = (job: Job, options: OptionsOf<"shovel">) =>
  Effect.gen(function* () {
    const { attemptsMax, filter, from, prefetch = 200, to, topic } = options
    const send = to.url === undefined ? toLocal(job, to) : yield* toRemote(to.url, to, attemptsMax !== undefined)
    const intake = new RemoteIntake(prefetch, job.host.budget.of.prefetch)
    const isKeyed = (filter ?? topic) === undefined
    const connector: Connector = {
      sink: {
        recordsMax: prefetch,
        bytesMax: 4 * 1024 * 1024,
        attemptsMax,
        // AMQP cannot make a publish depend on the one before it. A consumer can make room between the two, so that only the first is nacked.
        sendsSingly: options.prefetch === undefined,
        inTurn: inTurns(requestsMax),
        send: ({ records }, outcomes) => attempt(() => send(records, (record) => parcelOfRecord(record, isKeyed), outcomes))
      },
      feed:
        from &&
        ((working) =>
          Effect.andThen(
            Effect.all([declareLocal(job, from), declareLocal(job, to)]),
            moveQueue(job, from, intake, send, working)
          ))
    }
    return connector
  })
