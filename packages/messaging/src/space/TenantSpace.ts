/**
 * One tenant's messages in one shard group. Protocols publish and subscribe here. The space owns the tenant's stores and their lifecycle,
 * and `PublishPath` takes each message through them.
 */
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import * as Effect from "effect/Effect"
import type { StorageError } from "@effectmq/storage/StorageError"
import { countBacklog } from "../log/BacklogCount.js"
import type { RouteTable } from "../routing/core/RouteTable.js"
import { type PublishRuleOptions, PublishRules } from "../topics/core/PublishRules.js"
import type { Delayed } from "../delayed/Delayed.js"
import type { GroupStore } from "../shared/GroupStore.js"
import type { Holder } from "../subscribers/GroupSnapshot.js"
import { type BroadcastLimits, defaultBroadcastLimits } from "../limits/BufferLimits.js"
import type { Publication } from "../delivery/LiveDeliveries.js"
import { PublishPath } from "./PublishPath.js"
import { feedLimitsOf } from "../log/feedLimitsOf.js"
import { SharedSubscriptions } from "../shared/SharedSubscriptions.js"
import type { FeedQueues } from "../log/FeedQueues.js"
import { type FeedLimits, type FeedReader, LogFeed } from "../log/LogFeed.js"
import type { MessageLog } from "../log/MessageLog.js"
import type { Message } from "../messages/Message.js"
import type { Pipeline } from "../pipeline/Pipeline.js"
import type { MessageEvent } from "../messages/MessageEvent.js"
import type { PendingPublish, Acknowledger } from "../routing/Publish.js"
import type { Retained } from "../retained/Retained.js"
import type { SharedGroup, SharedStrategy } from "../subscribers/SharedGroup.js"
import { SpaceCounters } from "../limits/SpaceCounters.js"
import type { SpacePeers } from "../SpacePeers.js"
import type { StreamReaders } from "../bound/StreamPartition.js"
import type { Streams } from "../bound/Streams.js"
import { isWithheld } from "../subscribers/Match.js"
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

/** The stores and services from which a space is made. */
export interface SpaceParts {
  readonly tenant: string
  readonly routes: RouteTable
  readonly log: MessageLog
  readonly retained: Retained
  readonly delayed: Delayed
  readonly streams: Streams
  readonly groupStore: GroupStore
  readonly time: Time
  readonly random: () => number
  readonly refusesState?: (isMovable: boolean) => boolean
  readonly isFinalized?: () => boolean
  /** Absent if no interceptor is to see the wills of other shard groups' clients. */
  readonly pipeline?: Pipeline | undefined
  /** Absent on a node without a cluster. It is called last in the constructor, and must not publish. */
  readonly peersOf?: ((space: TenantSpace) => SpacePeers) | undefined
}

/** What MQTT knows of the clients that are connected to this node. */
export interface ConnectedClients {
  readonly nodeName: string
  clientOf(clientId: string): { readonly user: string | undefined; readonly address: string } | undefined
}

/** It is called in the middle of a delivery, so it may only take note of the event. */
export type MessageObserver = (event: MessageEvent) => void

export class TenantSpace implements StreamReaders {
  readonly counters = new SpaceCounters()
  readonly shared: SharedSubscriptions
  readonly tenant: string
  readonly routes: RouteTable
  readonly log: MessageLog
  readonly retained: Retained
  readonly delayed: Delayed
  readonly streams: Streams
  readonly groupStore: GroupStore
  readonly time: Time
  /** The tenant's subscribers in other shard groups. It is undefined on a node without a cluster. */
  readonly peers: SpacePeers | undefined
  /** Intercepts the wills of other shard groups' clients. */
  readonly pipeline: Pipeline | undefined
  /** Called after an outage: subscriptions that began before `beforeMs` may have missed messages. At a stop, that time is infinite. */
  readonly interruptionListeners = new Set<(beforeMs: number) => void>()
  private clients: ConnectedClients | undefined = undefined
  private observer: MessageObserver | undefined = undefined
  private rulesOfPublishes: PublishRules
  private rulesOfRecords: PublishRules
  /** Whether the tenant must not add state that stays in memory. `isMovable` state would move to another node if this one failed. */
  readonly refusesState: (isMovable: boolean) => boolean
  /** Whether the upgrade is finished, so that the newest formats may be stored. */
  readonly isFinalized: () => boolean
  /** All feeds share this object, so that `configure` reaches them. */
  private readonly feedLimits: FeedLimits
  private readonly path: PublishPath

  constructor(
    parts: SpaceParts,
    private options: TenantSpaceOptions
  ) {
    this.tenant = parts.tenant
    this.routes = parts.routes
    this.log = parts.log
    this.retained = parts.retained
    this.delayed = parts.delayed
    this.streams = parts.streams
    this.groupStore = parts.groupStore
    this.time = parts.time
    this.pipeline = parts.pipeline
    this.feedLimits = feedLimitsOf(options)
    this.rulesOfPublishes = new PublishRules(options)
    this.refusesState = parts.refusesState ?? (() => false)
    this.isFinalized = parts.isFinalized ?? (() => false)
    this.rulesOfRecords = PublishRules.ofRecords(options)
    this.shared = new SharedSubscriptions(this, parts.random)
    this.path = new PublishPath(this, () => this.options.broadcast ?? defaultBroadcastLimits)
    this.peers = parts.peersOf?.(this)
  }

  /** The rules of protocols that have no options of their own for them. */
  get rules(): PublishRules {
    return this.rulesOfPublishes
  }

  /** The rules by which the records of bound topics reach subscribers. */
  get recordRules(): PublishRules {
    return this.rulesOfRecords
  }

  /** MQTT calls this when it has opened the tenant. Until then, `nodeName` and `clientOf` give undefined. */
  attachClients(clients: ConnectedClients): void {
    this.clients = clients
  }

  get nodeName(): string | undefined {
    return this.clients?.nodeName
  }

  clientOf(clientId: string): ReturnType<ConnectedClients["clientOf"]> {
    return this.clients?.clientOf(clientId)
  }

  /** Replaces or removes the observer of deliveries and drops. A space has one while a rule reads such events. */
  observeMessages(observer: MessageObserver | undefined): void {
    this.observer = observer
  }

  /** Set by MQTT, so that the wills of a lost shard group count as the tenant's usage. */
  account: TenantAccount | undefined = undefined

  /** Call it as `onMessageEvent?.(...)`, so that no event is allocated without an observer. */
  get onMessageEvent(): MessageObserver | undefined {
    return this.observer
  }

  get sharedStrategy(): SharedStrategy {
    return this.options.sharedStrategy
  }

  /** Other options from now on, for groups and feeds that are there as well. */
  configure(options: TenantSpaceOptions): void {
    this.rulesOfPublishes = new PublishRules(options)
    this.rulesOfRecords = PublishRules.ofRecords(options)
    this.options = options
    Object.assign(this.feedLimits, feedLimitsOf(options))
    this.shared.durable.configure(options.sharedStrategy)
  }

  /** Where a publish to the topic goes, by the rules; undefined: nowhere. For protocols whose clients do not name topics of MQTT. */
  publishTopic(topic: string, user: string | undefined): string | undefined {
    const verdict = this.rules.judge(topic, { user })
    return verdict.refusal === undefined ? verdict.topic : undefined
  }

  /** See `PublishPath.publish`. */
  publish(message: Message, acknowledger?: Acknowledger, token = 0): number {
    return this.path.publish(message, acknowledger, token)
  }

  /** See `PublishPath.receive`. */
  receive(message: Message, acknowledger?: Acknowledger, token = 0, isStoredOnly = false): number {
    return this.path.receive(message, acknowledger, token, isStoredOnly)
  }

  /** See `PublishPath.relay`. */
  relay(message: Message, acknowledger: Acknowledger, token: number, isAgain: boolean): boolean {
    return this.path.relay(message, acknowledger, token, isAgain)
  }

  /** The log calls this when the message has committed. */
  committed(publish: PendingPublish): void {
    this.path.committed(publish)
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
    return this.path.isBroadcastQueueFull
  }

  /** Returns the reason if the tenant's quota of stored bytes refuses the message. A delayed message is always stored. */
  storageRefusal(account: TenantAccount, message: Message, isDelayed = false): string | undefined {
    if (account.quota().storedBytesMax === undefined) return undefined
    if (!isDelayed && !this.path.wouldStore(message, account.isStorageFull)) return undefined
    return account.storageRefusal(message.payloadEnd - message.payloadStart)
  }

  /** See `PublishPath.refusesBroadcast`. */
  refusesBroadcast(message: Publication): boolean {
    return this.path.refusesBroadcast(message)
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
    return isWithheld(match, message) ? undefined : match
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
    this.delayed.start((message, acknowledger) => this.path.publishDue(message, acknowledger), originsInLog)
    this.streams.start(this)
    if (!this.log.lacksReaders) countBacklog(this.routes, this.log, this.time)
    this.log.growth.listen(() => {
      this.shared.durable.saveAllIfCheap()
      this.peers?.save()
    })
  }

  /**
   * Writes the progress of durable groups and trims the records that no reader needs. It runs every few seconds, but not before
   * `restored`, when sessions and groups may still hold records that are not known here.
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
    this.shared.durable.saveAll()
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

  wants(topic: string): boolean {
    const { crowd, direct, groups, peers } = this.routes.routeWithCrowd(topic)
    return direct.length > 0 || crowd !== undefined || groups.length > 0 || peers !== undefined
  }
}
