/**
 * Declares the parts of a work queue, and publishes to them with confirms.
 *
 * | name | kind | holds |
 * | --- | --- | --- |
 * | `<name>` | quorum queue | the jobs that are ready |
 * | `<name>.delayed` | delayed exchange | delayed jobs and retries, until they are due |
 * | `<name>.delayed.<ms>` | quorum queues | the same, on a broker without delayed exchanges |
 * | `<name>.dead` | quorum queue | dead letters |
 */
import type { Channel, ConfirmChannel, Options } from "amqplib"
import type * as Effect from "effect/Effect"
import type { ClientError } from "../ClientError.js"
import { Reopening } from "../runtime/Reopening.js"
import { type AmqpConnections, classifyAmqp, onChannelEnd } from "./AmqpConnections.js"
import { deadLetteringTo, declareDelayQueue, delayQueueOf, isUnknownExchangeType } from "./delayQueues.js"

/** amqplib buffers without a limit while the broker does not read, as during an alarm, and keeps the messages of calls that timed out. */
const unconfirmedBytesMax = 64 * 1024 * 1024
/** An estimate for the properties and the bookkeeping of one message. */
const overheadBytes = 512

export const deadQueueOf = (name: string): string => `${name}.dead`
const delayedExchangeOf = (name: string): string => `${name}.delayed`

export const declareQueue = async (amqp: AmqpConnections, channel: Channel, name: string): Promise<void> => {
  await channel.assertQueue(deadQueueOf(name), { arguments: { "x-queue-type": "quorum", "x-delivery-limit": -1 } })
  // The broker itself makes a dead letter of a job that keeps crashing its workers.
  await channel.assertQueue(name, { arguments: deadLetteringTo(deadQueueOf(name)) })
  if (amqp.lacksDelayedExchanges) return
  try {
    await channel.assertExchange(delayedExchangeOf(name), "x-delayed-message", { arguments: { "x-delayed-type": "direct" } })
  } catch (error) {
    amqp.lacksDelayedExchanges ||= isUnknownExchangeType(error)
    throw error
  }
  await channel.bindQueue(name, delayedExchangeOf(name), name)
}

export interface Outgoing {
  readonly payload: Buffer
  readonly properties: Options.Publish
}

/** A delay in milliseconds, or the queue of dead letters. */
export type Destination = number | "dead"

interface Route {
  readonly exchange: string
  readonly routingKey: string
  readonly headers?: object
  readonly options: Options.Publish
}

interface Link {
  readonly channel: ConfirmChannel
  unconfirmedBytes: number
  /** The declarations of delay queues on this channel, by name. */
  readonly delayQueues: Map<string, Promise<unknown>>
  /** Once this is set, no confirm of the channel is trusted. */
  failure?: Error
}

export class QueueWriter {
  private readonly links: Reopening<Link>
  private readonly action: string
  private checking: Promise<unknown> | undefined

  constructor(
    private readonly amqp: AmqpConnections,
    private readonly name: string
  ) {
    this.action = `publish to ${name}`
    const open = async (discard: () => void) => {
      const link: Link = { channel: await amqp.channel(), unconfirmedBytes: 0, delayQueues: new Map() }
      const fail = (reason: Error) => {
        link.failure ??= reason
        discard()
      }
      onChannelEnd(link.channel, fail)
      // The broker confirms a message that it has returned. The next channel declares the queue again.
      link.channel.on("return", () => fail(new Error(`the queue ${name} was deleted`)))
      await declareQueue(amqp, link.channel, name)
      return link
    }
    this.links = new Reopening(open, ({ channel }) => channel.close())
  }

  declare(): Effect.Effect<unknown, ClientError> {
    return this.amqp.runtime.retrying(`declare the queue ${this.name}`, classifyAmqp, () => this.links.get())
  }

  /** A retry repeats only the messages that were not confirmed. */
  write(destination: Destination, messages: ReadonlyArray<Outgoing>): Effect.Effect<void, ClientError> {
    let unconfirmed = messages
    return this.amqp.runtime.retrying(this.action, classifyAmqp, async () => {
      const link = await this.links.get()
      const route = await this.routeTo(link, destination)
      if (link.unconfirmedBytes >= unconfirmedBytesMax) throw new Error("the broker has not confirmed the earlier jobs")
      unconfirmed = await this.publish(link, route, unconfirmed)
      if (unconfirmed.length > 0) throw link.failure ?? new Error("the broker has not accepted the message")
    })
  }

  /** A delayed exchange returns nothing, so a deleted queue has to be noticed in another way. */
  private checkQueue({ channel }: Link): Promise<unknown> {
    this.checking ??= channel.checkQueue(this.name).finally(() => {
      this.checking = undefined
    })
    return this.checking
  }

  private async routeTo(link: Link, destination: Destination): Promise<Route> {
    const { amqp, name } = this
    if (destination === "dead" || destination <= 0)
      return { exchange: "", routingKey: destination === "dead" ? deadQueueOf(name) : name, options: { mandatory: true } }
    await this.checkQueue(link)
    if (!amqp.lacksDelayedExchanges)
      return { exchange: delayedExchangeOf(name), routingKey: name, headers: { "x-delay": destination }, options: {} }
    const routingKey = delayQueueOf(name, destination)
    if (!link.delayQueues.has(routingKey)) link.delayQueues.set(routingKey, declareDelayQueue(link.channel, name, destination))
    await link.delayQueues.get(routingKey)
    return { exchange: "", routingKey, options: { mandatory: true, expiration: destination } }
  }

  private publish(link: Link, route: Route, messages: ReadonlyArray<Outgoing>): Promise<ReadonlyArray<Outgoing>> {
    const { exchange, routingKey } = route
    return new Promise((resolve) => {
      const failed: Array<Outgoing> = []
      let open = messages.length
      if (open === 0) resolve(failed)
      for (const message of messages) {
        const { payload, properties } = message
        const headers = route.headers === undefined ? properties.headers : { ...properties.headers, ...route.headers }
        const options = { ...properties, ...route.options, headers, persistent: true }
        const sizeBytes = payload.length + overheadBytes
        link.channel.publish(exchange, routingKey, payload, options, (error) => {
          link.unconfirmedBytes -= sizeBytes
          if (error || link.failure !== undefined) failed.push(message)
          if (--open === 0) resolve(failed)
        })
        link.unconfirmedBytes += sizeBytes
      }
    })
  }
}
