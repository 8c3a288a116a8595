/**
 * Joins a virtual host with its tenant's topics: what is published to `amq.topic` reaches MQTT subscribers, what they publish reaches the
 * queues bound there. Messages of delayed exchanges wait in the tenant's delayed delivery.
 *
 * An MQTT publish is acknowledged when the queues have it: to the tenant's routes the exchange is a store that takes what matches.
 */
import { exchangeTopic as delayedTopic } from "@effectmq/messaging/Delayed"
import type { Message } from "@effectmq/messaging/Message"
import { Message as TopicMessage } from "@effectmq/messaging/Message"
import type { Messaging } from "@effectmq/messaging/Messaging"
import type { StreamBinding } from "@effectmq/messaging/core/RouteTable"
import type { TenantSpace } from "@effectmq/messaging/TenantSpace"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { AmqpMessage } from "./AmqpMessage.js"
import { decodeDelayed, encodeDelayed } from "./DelayedMessage.js"
import { sharedExchange } from "./exchanges/Route.js"
import type { VirtualHost } from "./exchanges/VirtualHost.js"
import type { Publisher } from "./queue/Queue.js"
import { filterOfKey, fromTopicMessage, toTopicMessage } from "./TopicMessage.js"
import type { SharedTopics } from "./VirtualHosts.js"

/** No client can have this id: it holds a null character [MQTT-1.5.4-2]. */
const self = "\u0000amqp"

type Pending = { done(error: StorageError | undefined): void } | undefined

/** Tells the tenant's publish what became of it. */
class Taken implements Publisher {
  constructor(private readonly pending: { done(error: StorageError | undefined): void }) {}

  settled(_: number, accepted: boolean): void {
    this.pending.done(accepted ? undefined : refusal)
  }
}

const acknowledgerOf = (publisher: Publisher | undefined) => ({
  acknowledged: (tag: number, error: StorageError | undefined) => publisher?.settled(tag, error === undefined)
})

const refusal = new StorageError({ reason: "full", message: "a queue refused the message" })

class Joined implements SharedTopics {
  private host: VirtualHost | undefined = undefined
  private readonly bindingsByFilter = new Map<string, StreamBinding>()
  /** The message that was taken last: several filters may match it. */
  private last: Message | undefined = undefined
  /** A message comes from the shared topics: it does not go back there. */
  private isTaking = false

  constructor(private readonly space: TenantSpace) {}

  share(message: AmqpMessage, publisher?: Publisher): number {
    const shared = this.isTaking ? undefined : toTopicMessage(message, self, (topic) => this.space.publishTopic(topic, undefined))
    const waits = publisher !== undefined && shared !== undefined && shared.qos > 0
    if (!waits) publisher?.settled(0, true)
    if (shared === undefined) return 0
    const { streams } = this.space.routes.route(shared.topic)
    const own = streams.filter(({ taker }) => taker === this).length
    return Math.max(0, this.space.publish(shared, waits ? acknowledgerOf(publisher) : undefined) - own)
  }

  whenRouted(callback: () => void): void {
    this.space.whenRouted(callback)
  }

  delay(exchange: string, message: AmqpMessage, delayMs: number, publisher: Publisher | undefined, tag: number): void {
    const nowMs = this.space.time.nowMs()
    const payload = encodeDelayed(exchange, message)
    const waiting = new TopicMessage(delayedTopic, payload, 0, payload.length, 1, false, undefined, nowMs, 0, self, undefined)
    const id = this.space.delayed.schedule(waiting, nowMs + delayMs, acknowledgerOf(publisher), tag)
    if (id === undefined) publisher?.settled(tag, false)
  }

  start(): void {
    this.space.delayed.startExchanges((message, acknowledger) => void this.space.publish(message, acknowledger))
  }

  follow(host: VirtualHost): void {
    this.host = host
    const wanted = new Set([delayedTopic])
    for (const { routingKey } of host.topology.exchange(sharedExchange)?.bindingsByKey.values() ?? []) {
      wanted.add(filterOfKey(routingKey))
    }
    const { routes } = this.space
    for (const [filter, binding] of this.bindingsByFilter) {
      if (wanted.delete(filter)) continue
      routes.unbindStream(binding)
      routes.watcher?.subscribed(filter, true, -1)
      this.bindingsByFilter.delete(filter)
    }
    for (const filter of wanted) {
      const binding = { topic: `${self}/${filter}`, filter, taker: this }
      this.bindingsByFilter.set(filter, binding)
      routes.bindStream(binding)
      // To other nodes the exchange is a persistent subscriber.
      if (filter !== delayedTopic) routes.watcher?.subscribed(filter, true, 1)
    }
  }

  take(message: Message, pending: Pending): void {
    const { host } = this
    const isDelayed = message.topic === delayedTopic
    if (host === undefined || message === this.last || (message.publisher === self) !== isDelayed) {
      pending?.done(undefined)
      return
    }
    this.last = message
    this.isTaking = !isDelayed
    try {
      const nowMs = this.space.time.nowMs()
      const taken = isDelayed ? decodeDelayed(message.payload, nowMs) : fromTopicMessage(message, nowMs)
      const exchange = host.topology.exchange(taken.exchange)
      const publisher = pending === undefined ? undefined : new Taken(pending)
      const count = exchange === undefined ? 0 : host.publish(exchange, taken, false, publisher, 0)
      if (count === 0) pending?.done(undefined)
    } finally {
      this.isTaking = false
    }
  }
}

export const openTopics = (messaging: typeof Messaging.Service, tenant: string): Effect.Effect<SharedTopics> =>
  Effect.map(Effect.orDie(messaging.space(tenant)), (space) => new Joined(space))
