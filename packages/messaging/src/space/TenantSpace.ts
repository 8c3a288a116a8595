/**
 * One tenant's messages: takes publishes in, decides who gets them and what must be in the log first, and hands them out.
 *
 * Per message, synchronously: route; live subscribers at once; what durable subscribers match goes to the tenant's log and to
 * them when it has committed; retained and stream copies beside it. The publisher's `Acknowledger` is called when all of it
 * is durable: at once where nothing had to be stored.
 */
import { reserveReached } from "@effectmq/storage/shards/withinReserve"
import * as Effect from "effect/Effect"
import type { StorageError } from "@effectmq/storage/StorageError"
import { countBacklog } from "../log/BacklogCount.js"
import { noDestinations } from "../messages/Destinations.js"
import { receivedRoute, type Route, type RouteTable } from "../routing/core/RouteTable.js"
import { type PublishRuleOptions, PublishRules } from "../topics/core/PublishRules.js"
import type { Delayed } from "../delayed/Delayed.js"
import type { GroupStore } from "../shared/GroupStore.js"
import type { Holder } from "../subscribers/GroupSnapshot.js"
import { isForPublisherItself } from "../subscribers/Match.js"
import { type BroadcastLimits, defaultBroadcastLimits } from "../limits/BufferLimits.js"
import type { Crowd } from "../routing/core/Crowd.js"
import { CrowdSnapshots } from "../delivery/CrowdSnapshots.js"
import { LiveDeliveries, type Publication } from "../delivery/LiveDeliveries.js"
import { readersOf } from "./logReaders.js"
import { feedLimitsOf } from "../log/feedLimitsOf.js"
import { PartialRoute } from "../routing/PartialRoute.js"
import { SharedSubscriptions } from "../shared/SharedSubscriptions.js"
import { isTransfer } from "../routing/Transfer.js"
import { PublishWrites } from "./PublishWrites.js"
import { type FeedLimits, type FeedQueues, type FeedReader, LogFeed } from "../log/LogFeed.js"
import type { MessageLog } from "../log/MessageLog.js"
import type { Message } from "../messages/Message.js"
import type { Pipeline } from "../pipeline/Pipeline.js"
import type { MessageEvent } from "../messages/MessageEvent.js"
import { PendingPublish, type Acknowledger } from "../routing/Publish.js"
import type { Retained } from "../retained/Retained.js"
import type { SharedGroup, SharedStrategy } from "../subscribers/SharedGroup.js"
import { SpaceCounters } from "../limits/SpaceCounters.js"
import type { SpacePeers } from "../SpacePeers.js"
import type { StreamReaders } from "../bound/StreamPartition.js"
import type { Streams } from "../bound/Streams.js"
import type { LogEntry, Match, Subscriber, Subscription } from "../subscribers/Subscriber.js"
import type { SubscribeRequest } from "../subscribers/SubscribeRequest.js"
import type { Time } from "@effectmq/runtime/clock/Time"

export interface TenantSpaceOptions extends PublishRuleOptions {
  readonly sharedStrategy: SharedStrategy
  /** Messages a feed holds in memory before it lags. */
  readonly feedQueueMax: number
  readonly feedQueueBytesMax: number
  /** Shared by the tenants of a node. */
  readonly feedQueues?: FeedQueues | undefined
  /** Messages kept for a durable subscriber that is away; the oldest beyond are passed over. */
  readonly offlineMax: number
  readonly broadcast?: BroadcastLimits | undefined
}

/** Whether QoS 1 and 2 have other receivers than live subscribers and stored topics. */
const hasOtherReceivers = ({ crowd, groups, logged, peers }: Route): boolean =>
  logged.length > 0 || groups.length > 0 || peers !== undefined || (crowd !== undefined && crowd.loggedCount > 0)

/** Holds what a group has given out without the log. */
const nobody: Holder = { clientId: "", incarnation: 0, handOut: 0 }

/** A delivery that is put off is dropped without notice if its publish fails. Its snapshot counts as released after this time. */
const putOffMsMax = 60_000

export class TenantSpace implements StreamReaders {
  readonly counters = new SpaceCounters()
  readonly shared: SharedSubscriptions
  /** The tenant's subscribers in other shard groups; undefined on a node alone. */
  peers: SpacePeers | undefined = undefined
  /** For the wills of other shard groups' clients. */
  pipeline: Pipeline | undefined = undefined
  /** Who a connected MQTT client is; set by MQTT. */
  clientOf: ((clientId: string) => { readonly user: string | undefined; readonly address: string } | undefined) | undefined =
    undefined
  /** Set by MQTT. */
  nodeName: string | undefined = undefined
  /** Set while a rule reads such events. It is called in the middle of a delivery, so it may only take note. */
  onMessageEvent: ((event: MessageEvent) => void) | undefined = undefined
  /** Called after an outage: subscriptions that began before `beforeMs` may have missed messages. At a stop, that time is infinite. */
  readonly interruptionListeners = new Set<(beforeMs: number) => void>()
  /** For protocols that have no options of their own for them. */
  rules: PublishRules
  recordRules: PublishRules
  /** Of all feeds. */
  private readonly feedLimits: FeedLimits
  private readonly writes: PublishWrites
  private readonly live: LiveDeliveries
  /** The snapshots of the messages that wait for storage, or for their turn in the log. */
  private readonly snapshots: CrowdSnapshots

  constructor(
    readonly tenant: string,
    readonly routes: RouteTable,
    readonly log: MessageLog,
    readonly retained: Retained,
    readonly delayed: Delayed,
    readonly streams: Streams,
    readonly groupStore: GroupStore,
    readonly time: Time,
    private options: TenantSpaceOptions,
    random: () => number
  ) {
    this.feedLimits = feedLimitsOf(options)
    this.rules = new PublishRules(options)
    this.recordRules = PublishRules.ofRecords(options)
    this.shared = new SharedSubscriptions(this, random)
    const limits = () => this.options.broadcast ?? defaultBroadcastLimits
    const pause: Streams["noteCongested"] = (publisher, queue) => streams.noteCongested(publisher, queue)
    this.snapshots = new CrowdSnapshots(routes, limits)
    this.live = new LiveDeliveries(log.crowdSlices, time, this.counters, pause, new CrowdSnapshots(routes, limits), limits)
    log.readers = readersOf(this, this.live, (group, message) => this.shared.dispatch(group, message))
    this.writes = new PublishWrites(log, retained, streams, this)
  }

  get sharedStrategy(): SharedStrategy {
    return this.options.sharedStrategy
  }

  /** Other options from now on, for groups and feeds that are there as well. */
  configure(options: TenantSpaceOptions): void {
    this.rules = new PublishRules(options)
    this.recordRules = PublishRules.ofRecords(options)
    this.options = options
    Object.assign(this.feedLimits, feedLimitsOf(options))
    this.shared.durable.configure(options.sharedStrategy)
  }

  /** Where a publish to the topic goes, by the rules; undefined: nowhere. For protocols whose clients do not name topics of MQTT. */
  publishTopic(topic: string, user: string | undefined): string | undefined {
    const verdict = this.rules.judge(topic, { user })
    return verdict.refusal === undefined ? verdict.topic : undefined
  }

  /**
   * Takes a message in; answers how many subscribers it is for. For QoS 1 and 2 `acknowledger` is called once, perhaps
   * before this returns; for QoS 0 only where something had to be stored.
   */
  publish(message: Message, acknowledger?: Acknowledger, token = 0): number {
    const { peers } = this
    if (peers?.isHolding(message, acknowledger?.publishedWill !== undefined) === true) return peers.hold(message, acknowledger, token)
    if (message.retain && message.qos > 0 && this.writes.lacksRoomToRetain(message)) {
      acknowledger?.acknowledged(token, reserveReached, 0, -1, -1)
      return 0
    }
    const taken =
      peers !== undefined && message.retain && peers.retained === undefined ? this.retained.asNewest(message) : message
    return this.take(taken, this.routes.routeWithCrowd(message.topic), acknowledger, token)
  }

  /**
   * Another shard group has passed the message on: it is for the subscribers of this one alone. Otherwise as `publish`.
   * `isStoredOnly`: the message is older than the subscriptions that are not stored.
   */
  receive(message: Message, acknowledger?: Acknowledger, token = 0, isStoredOnly = false): number {
    const route = this.routes.routeWithCrowd(message.topic)
    const received = isStoredOnly ? { ...receivedRoute(route), live: [], crowd: route.crowd?.loggedOnly() } : receivedRoute(route)
    const chosen = message.shared === undefined ? received : this.shared.routeOf(message, route, received, isStoredOnly)
    return this.take(message, chosen, acknowledger, token)
  }

  private take(message: Message, known: Route, acknowledger: Acknowledger | undefined, token: number): number {
    const { counters } = this
    const route = known.peers === undefined ? known : known.peers.share(message, known)
    counters.messagesIn++
    counters.bytesIn += message.payloadEnd - message.payloadStart
    if (message.qos === 2 && message.origin !== undefined && acknowledger?.deliverLater !== undefined) {
      return this.publishTwoPhased(message, route, acknowledger, token)
    }
    let matched = this.live.deliver(message, route, message.qos === 0)
    if (message.qos === 0 && !message.retain && route.streams.length === 0) {
      for (let index = 0; index < route.groups.length; index++) {
        if (this.shared.dispatch(route.groups[index] as SharedGroup, message)) matched++
      }
      if (route.peers !== undefined) {
        route.peers.pass(message)
        matched += route.peers.count
      }
      if (matched === 0) counters.unmatched++
      return matched
    }
    if (!message.retain && !hasOtherReceivers(route) && route.streams.length === 0 && !this.live.isWaiting(message)) {
      if (matched === 0) counters.unmatched++
      acknowledger?.acknowledged(token, undefined, matched, -1, -1)
      return matched
    }
    return this.publishStored(message, route, matched, acknowledger, token)
  }

  /** Adds or replaces a subscription; answers it as kept and whether it replaced one. */
  subscribe(
    subscriber: Subscriber,
    request: SubscribeRequest
  ): { readonly subscription: Subscription; readonly replaced: boolean } {
    const subscription: Subscription = {
      filter: request.filter,
      qos: request.qos,
      noLocal: request.noLocal,
      retainAsPublished: request.retainAsPublished,
      subscriptionId: request.subscriptionId,
      since: request.since ?? this.log.ends(),
      epoch: this.routes.epochOf(subscriber, request.filter)
    }
    if (request.group === undefined) {
      return { subscription, replaced: this.routes.subscribe(subscriber, subscription) }
    }
    return { subscription, replaced: this.shared.join(subscriber, request.group, subscription) }
  }

  unsubscribe(subscriber: Subscriber, filter: string, groupName: string | undefined): boolean {
    return groupName === undefined
      ? this.routes.unsubscribe(subscriber, filter)
      : this.shared.leave(subscriber, filter, groupName)
  }

  /** Calls back when what is published on any node from now on reaches the subscriptions of now, and no others. */
  whenRouted(callback: () => void): void {
    if (this.peers === undefined) callback()
    else this.peers.whenTold(callback)
  }

  /** Whether a limit is known to refuse a retained message. In a cluster, only its owner knows whether there is room. */
  refusesRetained(message: Message): boolean {
    const isOwnedHere = this.peers?.retained === undefined
    return (
      (isOwnedHere || message.payloadEnd - message.payloadStart > this.retained.limits.payloadBytesMax) &&
      this.retained.refuses(message)
    )
  }

  get isBroadcastQueueFull(): boolean {
    return this.live.isFull
  }

  /** A source that can escape its pause by connecting again must ask this before `publish`. A refusal is counted for the log. */
  refusesBroadcast(message: Publication): boolean {
    const isRefused = this.live.isFull && this.live.hasNoRoomFor(message, this.routes.routeWithCrowd(message.topic))
    if (isRefused) this.counters.reachedLimits.note("mqtt.broadcast.bytesMax")
    return isRefused
  }

  group(filter: string, name: string): SharedGroup | undefined {
    return this.routes.group(filter, name)
  }

  /** A durable member is about to leave a group; the answer is to be called when no restart brings it back. */
  leavingGroup(group: SharedGroup): () => void {
    return this.groupStore.leaving(group)
  }

  /** A member of shared groups is connected, or is not any more. */
  pumpGroups(groups: Iterable<SharedGroup>, member?: Subscriber): void {
    for (const group of groups) {
      if (member !== undefined) group.onlineChanged(member)
      this.routes.watcher?.grouped(group)
      group.pump()
    }
  }

  createFeed<M>(reader: FeedReader<M>, positions: ReadonlyArray<number>): LogFeed<M> {
    return new LogFeed(this.log, reader, positions, this.feedLimits)
  }

  /** What a subscriber's own (not shared) subscriptions say of a logged message. */
  matchLogged(subscriber: Subscriber, entry: LogEntry): Match | undefined {
    const { message, source, offset } = entry
    const match = this.routes.route(message.topic).logged.find((match) => match.subscriber === subscriber)
    if (match === undefined || offset < (match.since[source] ?? 0)) return undefined
    return match.noLocal && message.publisher === subscriber.clientId ? undefined : match
  }

  /** Whether a durable subscriber's own subscriptions match the topic. */
  wantsTopic(subscriber: Subscriber, topic: string): boolean {
    return this.routes.route(topic).logged.some((match) => match.subscriber === subscriber)
  }

  /**
   * A restored session has the message in flight at QoS 2. `known`: the group knew of that, or is past it; `unknown`: it did not,
   * so that it waited for that to be written; `another's`: the group has given it to another since.
   */
  claim(group: SharedGroup, source: number, offset: number, holder: Holder): "known" | "unknown" | "another's" {
    return this.shared.durable.claim(group, source, offset, holder)
  }

  /**
   * Sessions are restored: groups give out again what no member holds, delayed messages begin to fire. `isBegun`: whether the
   * holder of a hand-out knows of it, or has ended; else it was never sent.
   */
  restored(originsInLog: ReadonlySet<string>, isBegun: (holder: Holder) => boolean): void {
    this.shared.restore(isBegun)
    this.delayed.start((message, acknowledger) => this.publishDue(message, acknowledger), originsInLog)
    this.streams.start(this)
    if (!this.log.lacksReaders) countBacklog(this.routes, this.log, this.time)
  }

  /**
   * Writes the progress of durable groups and lets go of what nobody needs. Called every few seconds; does nothing before
   * `restored`, when sessions and groups may still hold what is not known here.
   */
  get maintain(): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      if (!this.shared.durable.isRestored) return Effect.void
      this.shared.maintain()
      this.saveGroups()
      this.peers?.save()
      this.streams.save()
      this.retained.sweep()
      return this.log.lacksReaders ? Effect.void : this.log.trim
    })
  }

  /** Nothing more happens by itself; what is still to be known after a restart is written. */
  stop(): void {
    this.log.stop()
    this.shared.stop()
    this.delayed.stop()
    this.streams.stop()
    this.saveGroups()
    this.peers?.save()
    this.streams.save()
    this.flush()
    for (const listener of this.interruptionListeners) listener(Number.POSITIVE_INFINITY)
  }

  /** Appends what has gathered in this tick: the last thing before the engine closes. */
  flush(): void {
    this.log.flush()
    this.streams.flush()
    this.retained.flush()
    this.delayed.flush()
    this.groupStore.flush()
    this.peers?.flush()
  }

  saveGroups(): void {
    this.shared.durable.save()
  }

  /** A logged message has committed: durable subscribers get it. The log has given it to the crowd of its route already. */
  committed(publish: PendingPublish): void {
    const { logged, groups } = publish.route
    const { publisher } = publish.message
    for (let index = 0; index < logged.length; index++) {
      const match = logged[index] as Match
      if (match.noLocal && match.subscriber.clientId === publisher) continue
      match.subscriber.deliverLogged(publish, match)
    }
    for (const group of groups) {
      const { feed } = group
      if (feed === undefined) continue
      if (publish.fed?.includes(group) === true) group.committed(publish)
      // It was given to a member when it was published: the group became durable, or of QoS 1, since.
      else if (feed.safePosition(publish.source) <= publish.offset) group.pass(publish.source, publish.offset, nobody)
    }
    if (publish.destinations !== undefined) this.peers?.committed(publish)
  }

  wants(topic: string): boolean {
    const { crowd, direct, groups, peers } = this.routes.routeWithCrowd(topic)
    return direct.length > 0 || crowd !== undefined || groups.length > 0 || peers !== undefined
  }

  /** Another protocol has stored the message in a bound topic: subscribers get it as if it had been published here. */
  relay(message: Message, acknowledger: Acknowledger, token: number, isAgain: boolean): boolean {
    const found = this.routes.routeWithCrowd(message.topic)
    const route = found.peers?.share(message, found) ?? found
    if (!isAgain) this.live.deliver(message, route, false)
    if (!hasOtherReceivers(route) && !this.live.isWaiting(message)) return false
    // Other topics that are bound to it take in what is published, not what is stored.
    this.publishStored(message, { ...route, streams: [] }, 1, acknowledger, token, !isAgain)
    return true
  }

  /** Delayed messages that fill the queue of a crowd are paused like a publisher. */
  private publishDue(message: Message, acknowledger: Acknowledger): void {
    this.publish(message, acknowledger)
    const congestion = this.live.congestion()
    if (congestion === undefined) return
    const affects = (one: Message) => this.live.wouldOvertake(one) || this.routes.routeWithCrowd(one.topic).crowd !== undefined
    if (affects(message)) this.delayed.pausedBy = { ...congestion, affects }
  }

  /** QoS 2 that a restart may find not to have been received: what is not stored is given to nobody before that is certain. */
  private publishTwoPhased(message: Message, found: Route, acknowledger: Acknowledger, token: number): number {
    const route = this.snapshots.limitRoute(found)
    const liveCount = route.live.filter((match) => !isForPublisherItself(match, message)).length + (route.crowd?.liveCount ?? 0)
    const groups = route.groups.filter((group) => group.feed === undefined || group.qos === 0)
    const counted = liveCount + groups.filter(({ online }) => online).length
    if (liveCount > 0 || groups.length > 0) {
      const release = route.crowd && this.holdUntilDelivery(message, route.crowd)
      acknowledger.deliverLater?.(token, () => {
        release?.()
        this.live.deliver(message, route, false)
        for (const group of groups) this.shared.dispatch(group, message)
      })
    }
    return this.publishStored(message, route, counted, acknowledger, token, false)
  }

  /** Returns the function that ends the hold. The publisher is paused now, because it can be paused only while it publishes. */
  private holdUntilDelivery({ publisher }: Message, crowd: Crowd): () => void {
    this.live.pauseIfCongested(publisher)
    const hold = this.snapshots.hold(crowd)
    const stop = this.time.after(putOffMsMax, () => this.snapshots.release(hold))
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
    const route = found.crowd === undefined ? found : this.snapshots.limitRoute(found)
    const { peers } = route
    let matched = live + route.streams.length + (peers === undefined ? 0 : peers.count)
    const destinations = peers?.destinations(message) ?? (this.peers?.isAlone === false ? noDestinations : undefined)
    let logged = destinations !== undefined && destinations.groupIds.length > 0
    let fed: Array<SharedGroup> | undefined
    if (message.qos > 0) {
      for (const match of route.logged) {
        if (isForPublisherItself(match, message)) continue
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
      } else if (dispatches && this.shared.dispatch(group, message)) {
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
    if (this.log.lacksReaders && !isTransfer(message)) publish.partialRoute = new PartialRoute(route)
    publish.destinations = destinations
    if (message.retain && !isTransfer(message)) this.peers?.retained?.noteLive(message)
    if (logged) this.counters.logged++
    // The publisher is paused while its message waits behind another pass. The offset is set when its own pass begins.
    if (logged && route.crowd !== undefined && this.log.crowdSlices.pendingCount > 0)
      this.streams.noteCongested(message.publisher, { isCongested: () => publish.offset < 0 && publish.waiting > 0 })
    this.writes.write(publish, logged)
    if (matched === 0) this.counters.unmatched++
    publish.done(undefined)
    return matched
  }
}
