/** Publishes a shovel's messages to this broker or to another one, and classifies the outcome of each. */
import type { AmqpProperties, PublishFailure } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { ShovelEnd } from "@effectmq/schemas/metadata/Connector"
import type { ConfirmChannel, Options } from "amqplib"
import * as Effect from "effect/Effect"
import { chainHeader, isOutOfReturns, tooManyReturns } from "../../core/Chain.js"
import { NackHistory, type Published } from "./core/NackHistory.js"
import { Backpressure, ErrorResponse, type Objection, Outage, type Outcomes, Refusal } from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { dialAmqp } from "./dialAmqp.js"
import { Link } from "../Link.js"
import type { Parcel } from "./parcelOfRecord.js"

export type Send = <A extends object>(
  items: ReadonlyArray<A>,
  parcelOf: (item: A) => Parcel,
  outcomes: Outcomes<A>
) => Promise<Objection>

const empty = Buffer.alloc(0)
/** The size of amqplib's buffer for a table. It would cut a longer last text, and send a malformed frame. */
const tableBytesMax = 65_536
/** A broker closes the channel with this code if a message is too large, or has an invalid property. */
const preconditionFailed = 406
const nacked = new Backpressure(
  "the other broker nacked a message: its queue may be full, or it rejects this message, for example by a schema"
)
const nackedByEmptyQueue = new Backpressure(
  "the other broker nacked a message although its queue is empty: it may reject this message, for example by a schema"
)
const noChannel = new Backpressure("all channels that the other broker allows are in use")
const alwaysNacked = new Refusal("the other broker nacked it repeatedly, while its queue accepted later messages")

const addressOf = ({ exchange, queue, routingKey }: ShovelEnd, parcel: Parcel) =>
  queue === undefined
    ? { exchange: exchange ?? parcel.exchange, routingKey: routingKey ?? parcel.routingKey }
    : { exchange: "", routingKey: queue }

/** amqplib tells a nack from a closed channel only by its text. */
const isNack = (error: unknown): boolean => error instanceof Error && error.message === "message nacked"

/** The other requests of the connection can continue, so this error must not close it. */
const unlessOutOfChannels = (error: unknown): undefined => {
  if (error instanceof Error && error.message === "No channels left to allocate") return undefined
  throw error
}

/** A nack has no reason, but EffectMQ refuses such a message every time. */
const isLooping = ({ headers }: AmqpProperties): boolean => isOutOfReturns(String(Reflect.get(headers ?? {}, chainHeader)))

/** Counts names, texts and bytes with their lengths, and gives any other value its shortest size. */
const leastBytesOf = (field: unknown): number => {
  if (typeof field === "string" || field instanceof Uint8Array) return 5 + Buffer.byteLength(field)
  if (typeof field !== "object" || field === null || "!" in field) return 1
  const nameBytes = (name: string) => (Array.isArray(field) ? 0 : 1 + Buffer.byteLength(name))
  return Object.entries(field).reduce((sum, [name, value]) => sum + nameBytes(name) + leastBytesOf(value), 5)
}

const notEncoded = (why: string) => new Refusal("a message cannot be encoded", `it cannot be encoded: ${why}`)

/** Publishes all items at once, and returns the most severe outage. */
const classifyAll = async <A>(items: ReadonlyArray<A>, outcomes: Outcomes<A>, publish: (item: A) => Promise<Objection>) => {
  const classify = async (item: A) => {
    const objection = await publish(item)
    if (objection instanceof Outage) return objection
    if (objection === undefined) outcomes.stored([item])
    else outcomes.refused(item, objection)
    return undefined
  }
  const outages = (await Promise.all(items.map(classify))).filter((outage) => outage !== undefined)
  return outages.find((outage) => !(outage instanceof Backpressure)) ?? outages.at(0)
}

const publishOn = (channel: ConfirmChannel, to: ShovelEnd, parcel: Parcel, isReturned: () => boolean) =>
  new Promise<Objection>((resolve) => {
    const { exchange, routingKey } = addressOf(to, parcel)
    // The other broker checks user-id against the shovel's own login.
    const { bytesByName, userId: _, ...properties } = parcel.content.amqp ?? {}
    const binary = Object.keys(bytesByName ?? {}).find((name) => name !== "userId")
    if (binary !== undefined) return resolve(notEncoded(`its ${binary} is not UTF-8`))
    if (leastBytesOf(properties["headers"]) > tableBytesMax)
      return resolve(notEncoded(`its headers exceed ${tableBytesMax} bytes`))
    const options = { ...properties, mandatory: to.queue !== undefined } as Options.Publish
    const confirmed = (error: unknown) => {
      if (isReturned()) resolve(new Outage(`the other broker has no queue ${to.queue}`))
      else if (!error) resolve(undefined)
      else if (!isNack(error)) resolve(new Outage("the other broker did not confirm a message"))
      else if (isLooping(properties)) resolve(new Refusal(tooManyReturns))
      else resolve(nacked)
    }
    try {
      channel.publish(exchange, routingKey, parcel.content.payload ?? empty, options, confirmed)
    } catch (error) {
      if (error instanceof TypeError || error instanceof RangeError) resolve(notEncoded(error.message))
      else confirmed(error)
    }
  })

/** The broker's text can quote the routing key or a property. */
const objectionOfClose = ({ code, message }: Error & { readonly code?: number }): Objection => {
  const summary = `the other broker closed the channel with ${/\d{3} \([A-Z-]+\)/.exec(message)?.[0] ?? "an error"}`
  return code === preconditionFailed ? new Refusal(summary, message) : new Outage(summary, 0, message)
}

const isEmpty = async (channel: ConfirmChannel, queue: string) => (await channel.checkQueue(queue)).messageCount === 0

/**
 * Each request has a channel to itself, so an error that closes the channel concerns one of its own messages.
 *
 * With `countsAttempts`, a request that is nacked as a whole uses an attempt, unless the queue may be full. A consumer can empty a full queue
 * within one round trip, so the queue must be empty both before and after the request.
 */
export const toRemote = (url: string, to: ShovelEnd, countsAttempts: boolean) =>
  Effect.map(Link.make(dialAmqp(url, to.queue)), (link): Send => {
    const history = new NackHistory()
    const nackedBefore = new WeakSet<object>()
    const counted = (outage: Backpressure) => (countsAttempts ? new ErrorResponse(outage.message, 0, undefined, false) : outage)
    return (items, parcelOf, outcomes) =>
      link.use(async ({ broken, idleChannels, model }) => {
        const channel = idleChannels.pop() ?? (await model.createConfirmChannel().catch(unlessOutOfChannels))
        if (channel === undefined) return noChannel
        let closing: Objection
        let isReturned = false
        channel.removeAllListeners("error").on("error", (error) => (closing = objectionOfClose(error)))
        // A return comes before its confirm.
        channel.removeAllListeners("return").on("return", () => (isReturned = true))
        const wasEmpty = to.queue !== undefined && nackedBefore.has(items[0]) && (await isEmpty(channel, to.queue))
        const answers = new Map<object, Omit<Published<object>, "item">>()
        const outage = await classifyAll(items, outcomes, async (item) => {
          const parcel = parcelOf(item)
          const objection = await publishOn(channel, to, parcel, () => isReturned)
          const isNacked = objection === nacked
          if (isNacked) nackedBefore.add(item)
          if (isNacked || objection === undefined) answers.set(item, { isNacked, bytes: parcel.content.payload?.length ?? 0 })
          return objection
        })
        if (closing !== undefined) return closing
        // The next connection declares the queue again. If the connection has broken, its own error comes first.
        if (outage !== undefined && !(outage instanceof Backpressure))
          await new Promise((_, reject) => setImmediate(reject, outage))
        const isAllNacked = outage === nacked && [...answers.values()].every(({ isNacked }) => isNacked)
        const hasRoom = isAllNacked && wasEmpty && (await isEmpty(channel, to.queue))
        idleChannels.push(channel.on("error", broken))
        if (outage !== nacked) return outage
        // Behind an exchange, one queue can be full while another accepts messages.
        if (to.queue === undefined) return isAllNacked ? counted(nacked) : outage
        const request = items.flatMap((item) => {
          const answer = answers.get(item)
          return answer === undefined ? [] : [{ ...answer, item }]
        })
        for (const item of history.judge(request)) outcomes.refused(item, alwaysNacked)
        return hasRoom ? counted(nackedByEmptyQueue) : outage
      })
  })

/** Whether the failure concerns a part of the address that the shovel names, so that every message would get it. */
const isAboutDestination = ({ exchange, queue, routingKey }: ShovelEnd, { code, deniedPart }: PublishFailure): boolean =>
  (queue ?? exchange) !== undefined &&
  (code === "missing" || deniedPart === "exchange" || (deniedPart === "routingKey" && (queue ?? routingKey) !== undefined))

export const toLocal =
  (job: Job, to: ShovelEnd): Send =>
  (items, parcelOf, outcomes) =>
    classifyAll(items, outcomes, async (item) => {
      const parcel = parcelOf(item)
      const failure = await job.publish({ to: "exchange", ...addressOf(to, parcel) }, parcel.content)
      if (failure === undefined) return undefined
      if (failure.code === "unavailable") return new Backpressure(failure.reason)
      if (isAboutDestination(to, failure)) return new Outage(failure.reason)
      return new Refusal("the destination rejected a message", failure.reason)
    })
