/**
 * The path of a message through a tenant's space, from its route to its acknowledgement.
 *
 * Routing and the delivery to live subscribers are synchronous. A message for durable subscribers is appended to the tenant's log, and they get
 * it when it has committed. `PublishWrites` stores the retained message and the copies for bound topics beside that. The publisher's
 * `Acknowledger` is called when all of these are durable, or at once if nothing had to be stored.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { reserveReached } from "@effectmq/storage/shards/withinReserve"
import type { Streams } from "../bound/Streams.js"
import { blockedByRetainedLimit } from "../delayed/Blocked.js"
import type { Delayed } from "../delayed/Delayed.js"
import { CrowdSnapshots } from "../delivery/CrowdSnapshots.js"
import { LiveDeliveries, type Publication } from "../delivery/LiveDeliveries.js"
import type { BroadcastLimits } from "../limits/BufferLimits.js"
import type { SpaceCounters } from "../limits/SpaceCounters.js"
import type { MessageLog } from "../log/MessageLog.js"
import { noDestinations } from "../messages/Destinations.js"
import type { Message } from "../messages/Message.js"
import type { Retained } from "../retained/Retained.js"
import type { Crowd } from "../routing/core/Crowd.js"
import { receivedRoute, type Route, unreachedRoute } from "../routing/core/Route.js"
import type { RouteTable } from "../routing/core/RouteTable.js"
import { PartialRoute } from "../routing/PartialRoute.js"
import { type Acknowledger, PendingPublish } from "../routing/Publish.js"
import { isTransfer } from "../routing/Transfer.js"
import type { SharedSubscriptions } from "../shared/SharedSubscriptions.js"
import type { SpacePeers } from "../SpacePeers.js"
import { isWithheld } from "../subscribers/Match.js"
import { nobody } from "../subscribers/GroupSnapshot.js"
import type { SharedGroup } from "../subscribers/SharedGroup.js"
import type { Match } from "../subscribers/Subscriber.js"
import { readersOf } from "./logReaders.js"
import { PublishWrites } from "./PublishWrites.js"

/** What the path needs of its space. */
interface Space {
  readonly routes: RouteTable
  readonly log: MessageLog
  readonly retained: Retained
  readonly delayed: Pick<Delayed, "pausedBy">
  readonly streams: Streams
  readonly shared: Pick<SharedSubscriptions, "dispatch" | "routeOf">
  readonly peers: SpacePeers | undefined
  readonly counters: SpaceCounters
  readonly time: Time
  refusesRetained(message: Message): boolean
}

/** Whether QoS 1 and 2 have other receivers than live subscribers and stored topics. */
const hasOtherReceivers = ({ crowd, groups, logged, peers }: Route): boolean =>
  logged.length > 0 || groups.length > 0 || peers !== undefined || (crowd !== undefined && crowd.loggedCount > 0)

const hasFeed = ({ feed }: SharedGroup): boolean => feed !== undefined

/** A delivery that is put off is dropped without notice if its publish fails. Its snapshot counts as released after this time. */
const putOffMsMax = 60_000

export class PublishPath {
  private readonly writes: PublishWrites
  private readonly live: LiveDeliveries
  /** The snapshots of the messages that wait for storage, or for their turn in the log. */
  private readonly snapshots: CrowdSnapshots

  constructor(
    private readonly space: Space,
    limits: () => BroadcastLimits
  ) {
    const { counters, log, retained, routes, shared, streams, time } = space
    const pause: Streams["noteCongested"] = (publisher, queue) => streams.noteCongested(publisher, queue)
    this.snapshots = new CrowdSnapshots(routes, limits)
    this.live = new LiveDeliveries(
      log.crowdSlices,
      time,
      counters,
      pause,
      new CrowdSnapshots(routes, limits),
      limits,
      log.budget.of.broadcasts
    )
    log.readers = readersOf(space, this.live, (group, message) => shared.dispatch(group, message))
    this.writes = new PublishWrites(log, retained, streams, space)
  }

  /**
   * Accepts a message, and returns the number of its subscribers. At QoS 1 and 2, `acknowledger` is called once, perhaps
   * before this returns. At QoS 0, it is called only if something had to be stored.
   */
  publish(message: Message, acknowledger: Acknowledger | undefined, token: number): number {
    const { peers } = this.space
    if (peers?.isHolding(message, acknowledger?.publishedWill !== undefined) === true)
      return peers.hold(message, acknowledger, token)
    if (message.retain && message.qos > 0 && this.writes.lacksRoomToRetain(message)) {
      acknowledger?.acknowledged(token, reserveReached, 0, -1, -1)
      return 0
    }
    const taken =
      peers !== undefined && message.retain && peers.retained === undefined ? this.space.retained.asNewest(message) : message
    return this.take(taken, this.space.routes.routeWithCrowd(message.topic), acknowledger, token)
  }

  /**
   * Another shard group has passed the message on: it is for the subscribers of this one alone. Otherwise as `publish`.
   * `isStoredOnly`: the message is older than the subscriptions that are not stored.
   */
  receive(message: Message, acknowledger: Acknowledger | undefined, token: number, isStoredOnly: boolean): number {
    const route = this.space.routes.routeWithCrowd(message.topic)
    const received = isStoredOnly ? { ...receivedRoute(route), live: [], crowd: route.crowd?.loggedOnly() } : receivedRoute(route)
    const chosen = message.shared === undefined ? received : this.space.shared.routeOf(message, route, received, isStoredOnly)
    return this.take(message, chosen, acknowledger, token)
  }

  private take(message: Message, known: Route, acknowledger: Acknowledger | undefined, token: number): number {
    const { counters } = this.space
    const route = unreachedRoute(message, known.peers === undefined ? known : known.peers.share(message, known))
    counters.messagesIn++
    counters.bytesIn += message.payloadEnd - message.payloadStart
    if (message.qos === 2 && message.origin !== undefined && acknowledger?.deliverLater !== undefined) {
      return this.publishTwoPhased(message, route, acknowledger, token)
    }
    let matched = this.live.deliver(message, route, message.qos === 0)
    if (message.qos === 0 && !message.retain && route.streams.length === 0) {
      for (let index = 0; index < route.groups.length; index++) {
        if (this.space.shared.dispatch(route.groups[index] as SharedGroup, message)) matched++
      }
      if (route.peers !== undefined) {
        route.peers.pass(message)
        matched += route.peers.count
      }
      if (matched === 0 && !route.isReceived) counters.unmatched++
      return matched
    }
    if (!message.retain && !hasOtherReceivers(route) && route.streams.length === 0 && !this.live.isWaiting(message)) {
      if (matched === 0 && !route.isReceived) counters.unmatched++
      acknowledger?.acknowledged(token, undefined, matched, -1, -1)
      return matched
    }
    return this.publishStored(message, route, matched, acknowledger, token)
  }

  /** Whether `publish` would add the message to the log, a bound topic or the retained messages. */
  wouldStore(
    message: Pick<Message, "payloadEnd" | "payloadStart" | "qos" | "retain" | "topic">,
    isStorageFull: boolean
  ): boolean {
    // The removal of a retained message frees space.
    if (message.retain) return message.payloadEnd > message.payloadStart
    const route = this.space.routes.routeWithCrowd(message.topic)
    if (route.streams.length > 0) return true
    const { crowd, groups, logged, peers } = route
    if (message.qos === 0) return false
    if (logged.length > 0 || (crowd?.loggedCount ?? 0) > 0 || groups.some(hasFeed)) return true
    return peers?.mayStore(message.topic, isStorageFull) === true
  }

  get isBroadcastQueueFull(): boolean {
    return this.live.isFull
  }

  /** A source that can escape its pause by connecting again must ask this before `publish`. A refusal is counted for the log. */
  refusesBroadcast(message: Publication): boolean {
    const isRefused = this.live.isFull && this.live.hasNoRoomFor(message, this.space.routes.routeWithCrowd(message.topic))
    if (isRefused) this.space.counters.reachedLimits.note("mqtt.broadcast.bytesMax")
    return isRefused
  }

  /** A logged message has committed: durable subscribers get it. The log has given it to the crowd of its route already. */
  committed(publish: PendingPublish): void {
    const { logged, groups } = publish.route
    for (let index = 0; index < logged.length; index++) {
      const match = logged[index] as Match
      if (isWithheld(match, publish.message)) continue
      match.subscriber.deliverLogged(publish, match)
    }
    for (const group of groups) {
      const { feed } = group
      if (feed === undefined) continue
      if (publish.fed?.includes(group) === true) group.committed(publish, isTransfer(publish.message))
      // It was given to a member when it was published: the group became durable, or of QoS 1, since.
      else if (feed.safePosition(publish.source) <= publish.offset) group.pass(publish.source, publish.offset, nobody)
    }
    if (publish.destinations !== undefined) this.space.peers?.committed(publish)
  }

  /** Another protocol has stored the message in a bound topic: subscribers get it as if it had been published here. */
  relay(message: Message, acknowledger: Acknowledger, token: number, isAgain: boolean): boolean {
    const found = this.space.routes.routeWithCrowd(message.topic)
    const route = found.peers?.share(message, found) ?? found
    if (!isAgain) this.live.deliver(message, route, false)
    if (!hasOtherReceivers(route) && !this.live.isWaiting(message)) return false
    // Other topics that are bound to it take in what is published, not what is stored.
    this.publishStored(message, { ...route, streams: [] }, 1, acknowledger, token, !isAgain)
    return true
  }

  /** Delayed messages that fill the queue of a crowd are paused like a publisher. */
  publishDue(message: Message, acknowledger: Acknowledger): void {
    if (message.retain && message.qos > 0 && this.space.refusesRetained(message))
      return acknowledger.acknowledged(0, blockedByRetainedLimit, 0, -1, -1)
    this.publish(message, acknowledger, 0)
    const congestion = this.live.congestion()
    if (congestion === undefined) return
    const affects = (one: Message) =>
      this.live.wouldOvertake(one) || this.space.routes.routeWithCrowd(one.topic).crowd !== undefined
    if (affects(message)) this.space.delayed.pausedBy = { ...congestion, affects }
  }

  /** QoS 2 that a restart may find not to have been received: what is not stored is given to nobody before that is certain. */
  private publishTwoPhased(message: Message, found: Route, acknowledger: Acknowledger, token: number): number {
    const route = this.snapshots.limitRoute(message.topic, found)
    const liveCount = route.live.filter((match) => !isWithheld(match, message)).length + (route.crowd?.liveCount ?? 0)
    const groups = route.groups.filter((group) => group.feed === undefined || group.qos === 0)
    const counted = liveCount + groups.filter(({ online }) => online).length
    if (liveCount > 0 || groups.length > 0) {
      const release = route.crowd && this.holdUntilDelivery(message, route.crowd)
      acknowledger.deliverLater?.(token, () => {
        release?.()
        this.live.deliver(message, route, false)
        for (const group of groups) this.space.shared.dispatch(group, message)
      })
    }
    return this.publishStored(message, route, counted, acknowledger, token, false)
  }

  /** Returns the function that ends the hold. The publisher is paused now, because it can be paused only while it publishes. */
  private holdUntilDelivery({ publisher }: Message, crowd: Crowd): () => void {
    this.live.pauseIfCongested(publisher)
    const hold = this.snapshots.hold(crowd)
    const stop = this.space.time.after(putOffMsMax, () => this.snapshots.release(hold))
    return () => {
      stop()
      this.snapshots.release(hold)
    }
  }

  private publishStored(
    message: Message,
    found: Route,
    live: number,
    acknowledger: Acknowledger | undefined,
    token: number,
    dispatches = true
  ): number {
    const route = found.crowd === undefined ? found : this.snapshots.limitRoute(message.topic, found)
    const { peers } = route
    let matched = live + route.streams.length + (peers === undefined ? 0 : peers.count)
    const destinations = peers?.destinations(message) ?? (this.space.peers?.isAlone === false ? noDestinations : undefined)
    let logged = destinations !== undefined && destinations.groupIds.length > 0
    let fed: Array<SharedGroup> | undefined
    if (message.qos > 0) {
      for (const match of route.logged) {
        if (isWithheld(match, message)) continue
        matched++
        logged = true
      }
      if (route.crowd !== undefined && route.crowd.loggedCount > 0) {
        matched += route.crowd.loggedCount
        logged = true
      }
    }
    for (const group of route.groups) {
      if (message.qos > 0 && group.feed !== undefined && group.qos > 0) {
        matched++
        logged = true
        fed ??= []
        fed.push(group)
        group.uncommittedCount++
      } else if (dispatches && this.space.shared.dispatch(group, message)) {
        matched++
      }
    }
    const publish = new PendingPublish(message, route, matched, acknowledger, token)
    // Held up by one until everything has been handed in, so that it cannot be done too early.
    publish.waiting = 1
    if (route.crowd !== undefined)
      publish.onSettled = this.snapshots.release.bind(this.snapshots, this.snapshots.hold(route.crowd))
    if (message.qos > 0) this.live.hold(publish)
    publish.fed = fed
    if (this.space.log.lacksReaders && !isTransfer(message))
      publish.partialRoute = new PartialRoute(route, this.space.routes.sourceOf(message.topic))
    publish.destinations = destinations
    if (message.retain && !isTransfer(message)) this.space.peers?.retained?.noteLive(message)
    if (logged) this.space.counters.logged++
    // The publisher is paused while its message waits behind another pass. The offset is set when its own pass begins.
    if (logged && route.crowd !== undefined && this.space.log.crowdSlices.pendingCount > 0)
      this.space.streams.noteCongested(message.publisher, { isCongested: () => publish.offset < 0 && publish.waiting > 0 })
    this.writes.write(publish, logged)
    if (matched === 0 && !route.isReceived) this.space.counters.unmatched++
    publish.done(undefined)
    return matched
  }
}
