/**
 * Writes a publish to all places that store it: the tenant's log, the retained messages, bound topics, queues and other shard groups.
 *
 * Invariants
 * - A message with an origin enters the log last, and only if every other place has stored it. After a crash, its origin in the log
 *   counts as proof that the message was received, so a retry is acknowledged without writing anything.
 * - The messages of a topic enter the log in the order of publishing [MQTT-4.6.0-6]. A copy that takes long holds up no other topic.
 * - A message from another group never waits behind one of this group. That one may be waiting for the other group in turn.
 * - If a QoS 2 publish or a will fails in some places and is stored in others, its retry is written only to those that lack it. After a crash
 *   or an unknown outcome, bound topics and queues recognise the retry by its source id.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { MessageLog } from "../log/MessageLog.js"
import type { StreamBinding } from "../routing/core/StreamBinding.js"
import { isNodeFigure } from "../topics/core/TopicFilter.js"
import { delayedPrefix } from "../delayed/Delayed.js"
import type { Message } from "../messages/Message.js"
import { type Acknowledger, PendingPublish, retainedLimitReached } from "../routing/Publish.js"
import type { Retained } from "../retained/Retained.js"
import type { RouteTable } from "../routing/core/RouteTable.js"
import type { Streams } from "../bound/Streams.js"
import type { RetainedWritten, SpacePeers } from "../SpacePeers.js"
import { WaitingOrder } from "../scheduling/WaitingOrder.js"
import { HeldCopies } from "./HeldCopies.js"
import { PublishSequences } from "./PublishSequences.js"
import { tooManyRemovals } from "../retained/Removals.js"

/** A part of a publish that is waited for by itself. It is open until its first `done`. */
const partOf = (whole: PendingPublish, done: (error: StorageError | undefined) => void): PendingPublish => {
  const acknowledger: Acknowledger = {
    publishedWill: whole.isWill ? { waitedMs: () => whole.waitedMs } : undefined,
    acknowledged: (_, error) => done(error),
    refused: (_, reason, isOverLimit) => whole.refused(reason, isOverLimit)
  }
  const part = new PendingPublish(whole.message, whole.route, whole.matched, acknowledger, 0)
  part.waiting = 1
  return part
}

/** A place that has stored a message. The bindings of queues are one place, because one of them stores the message for all. */
type Place = StreamBinding | "queues" | "retained" | "log"

const placeOf = (binding: StreamBinding): Place =>
  binding.taker === undefined || binding.taker.isOnEveryNode === true ? binding : "queues"

type Orders = Map<string, WaitingOrder<PendingPublish>>

/** Failed publishes that are remembered until their retry. Beyond the limit the oldest is forgotten. */
const failedPublishesMax = 10_000

/** A client that has lost its own state can send another message under the same identifier, and so with the same origin. */
const retryKeyOf = ({ origin, payload, topic }: Message): string =>
  `${crc32c(payload, 0, payload.length, crc32c(Buffer.from(topic)))} ${origin}`

/** Whether a retry comes with the same origin, and must skip the places that have stored the message. */
const keepsPlaces = ({ isWill, message }: PendingPublish): boolean => message.qos === 2 || (isWill && message.qos === 1)

/** Wills and delayed messages have no publisher who could be told of a failure. */
const isRetriedByTimer = ({ isWill, message }: PendingPublish): boolean =>
  isWill || message.origin?.startsWith(delayedPrefix) === true

export class PublishWrites {
  private readonly sequences = new PublishSequences()
  private readonly heldCopies = new HeldCopies((publisher, store) => this.streams.noteCongested(publisher, store))
  private readonly placesByFailedPublish = new Map<string, Set<Place>>()
  private readonly ownOrdersByTopic: Orders = new Map()
  private readonly receivedOrdersByTopic: Orders = new Map()

  constructor(
    private readonly log: MessageLog,
    private readonly retained: Retained,
    private readonly streams: Streams,
    private readonly space: { readonly peers: SpacePeers | undefined; readonly routes: Pick<RouteTable, "sourceOf"> }
  ) {}

  /** Each write that is waited for adds to `publish.waiting`. */
  write(publish: PendingPublish, isLogged: boolean): void {
    const { message, route } = publish
    const isForwardedCopy = message.qos === 1 && route.peers !== undefined
    const hasCopies = message.origin !== undefined && (message.retain || route.streams.length > 0 || isForwardedCopy)
    if (hasCopies && (isLogged || keepsPlaces(publish))) return this.logLast(publish, isLogged)
    if (isLogged) {
      publish.waiting++
      const orders = this.ordersOf(publish)
      const order = orders.size === 0 ? undefined : orders.get(message.topic)
      if (order === undefined) this.append(publish)
      else order.push(publish)
    }
    if (message.retain) this.storeRetained(publish)
    if (publish.awaitsStores) publish.waiting += route.streams.length
    if (route.streams.length > 0 && this.heldCopies.isHolding(message.publisher)) {
      this.heldCopies.hold(message.publisher, () => this.appendCopies(publish))()
    } else this.appendCopies(publish)
    route.peers?.send(publish)
  }

  /** Whether the disk reserve keeps a retained message out. Removals take no space, and the node's own figures are not stored. */
  lacksRoomToRetain({ payloadEnd, payloadStart, topic }: Message): boolean {
    return this.log.isAtReserve && payloadEnd > payloadStart && !isNodeFigure(topic)
  }

  private appendCopies(publish: PendingPublish): void {
    const { message, route } = publish
    for (const binding of route.streams) this.streams.append(binding, message, publish.awaitsStores ? publish : undefined)
  }

  private readonly append = (publish: PendingPublish): void =>
    this.log.append(this.space.routes.sourceOf(publish.message.topic), publish)

  private readonly appendInTurn = (publish: PendingPublish): void => {
    const error = this.sequences.leave(publish)
    if (error === undefined) this.append(publish)
    else publish.done(error)
  }

  private ordersOf({ route }: PendingPublish): Orders {
    return route.isReceived ? this.receivedOrdersByTopic : this.ownOrdersByTopic
  }

  /** The places that have stored an earlier attempt of the publish. The caller adds to them, and they are kept if this attempt fails too. */
  private placesOf(publish: PendingPublish): Set<Place> {
    const { message } = publish
    const failed = this.placesByFailedPublish
    if (!keepsPlaces(publish)) return new Set()
    const places = (failed.size === 0 ? undefined : failed.get(retryKeyOf(message))) ?? new Set()
    if (places.size > 0) failed.delete(retryKeyOf(message))
    publish.onFailed = () => {
      if (publish.source >= 0) places.add("log")
      if (places.size > 0) failed.set(retryKeyOf(message), places)
      if (failed.size > failedPublishesMax) failed.delete(failed.keys().next().value as string)
      // The queues count as one place, so some of them may have stored a message that another has refused.
      return places.size > 0 || publish.route.streams.some((binding) => placeOf(binding) === "queues")
    }
    return places
  }

  /** Takes the publish's turn in the log. The returned function appends it, or gives up the turn. */
  private reserveLog(publish: PendingPublish): (isAppended: boolean) => void {
    const { topic } = publish.message
    const orders = this.ordersOf(publish)
    const order = orders.get(topic) ?? new WaitingOrder(this.appendInTurn)
    orders.set(topic, order)
    const goOn = order.hold(publish)
    return (isAppended) => {
      goOn(isAppended)
      if (order.isEmpty && orders.get(topic) === order) orders.delete(topic)
    }
  }

  private logLast(publish: PendingPublish, isLogged: boolean): void {
    const { message, route } = publish
    const places = this.placesOf(publish)
    publish.waiting++
    // The inbox keeps the order of messages from other groups. Wills and delayed messages are retried by timers, in no order.
    const isRetriedByClient = !route.isReceived && !isRetriedByTimer(publish)
    const earlierError = isRetriedByClient ? this.sequences.enter(publish) : undefined
    if (earlierError !== undefined) return publish.done(earlierError)
    const finishLog = isLogged && !places.has("log") ? this.reserveLog(publish) : undefined
    const resultsByPlace = new Map<Place, boolean>()
    const copies = partOf(publish, (error) => {
      for (const [place, isStored] of resultsByPlace) if (isStored) places.add(place)
      if (error !== undefined) this.sequences.fail(publish, error)
      finishLog?.(error === undefined)
      if (error === undefined && finishLog !== undefined) return
      const sequenceError = this.sequences.leave(publish)
      publish.done(error ?? sequenceError)
    })
    const copyFor = (place: Place): PendingPublish => {
      copies.waiting++
      return partOf(publish, (error) => {
        resultsByPlace.set(place, error === undefined && resultsByPlace.get(place) !== false)
        if (error !== undefined) this.sequences.fail(publish, error)
        copies.done(error)
      })
    }
    // A retry must not replace a retained message that was published since the first attempt.
    if (message.retain && !places.has("retained")) {
      const copy = copyFor("retained")
      this.storeRetained(copy)
      copy.done(undefined)
    }
    const writes = route.streams.flatMap((binding) =>
      places.has(placeOf(binding)) ? [] : [[binding, copyFor(placeOf(binding))] as const]
    )
    if (writes.length > 0) {
      const ready = this.heldCopies.hold(message.publisher, () => {
        for (const [binding, copy] of writes) this.streams.append(binding, message, copy)
      })
      // Rules on a filter do not use the source id.
      if (writes.some(([{ taker }]) => taker?.isOnEveryNode !== true)) publish.whenOriginDurable(ready)
      else ready()
    }
    route.peers?.send(message.qos === 1 ? copies : publish)
    copies.done(undefined)
  }

  private storeRetained(publish: PendingPublish): void {
    const { message, route } = publish
    if (message.qos === 0 && this.lacksRoomToRetain(message)) return
    const owners = isNodeFigure(message.topic) ? undefined : this.space.peers?.retained
    if (route.isReceived && (owners !== undefined || this.retained.hasNewer(message))) return
    if (owners !== undefined && message.qos === 0) return owners.write(message, undefined, publish.waitedMs)
    if (message.qos === 0) return void this.retained.publish(message, undefined)
    publish.waiting++
    if (owners !== undefined) {
      const written: RetainedWritten = (error, isRefused) => {
        if (isRefused) publish.refused(retainedLimitReached.message, true)
        if (isRefused && !isRetriedByTimer(publish)) return publish.done(error ?? retainedLimitReached)
        if (error !== tooManyRemovals || !isRetriedByTimer(publish)) return publish.done(error)
        // After a failure, the message would be delivered again every second until the outage ends.
        owners.noteDropped(message, error)
        publish.done(undefined)
      }
      return owners.write(message, written, publish.waitedMs)
    }
    if (!this.retained.publish(message, (error) => publish.done(error))) publish.done(undefined)
  }
}
