/**
 * Who gets a message that is published to a topic: the subscriptions of one tenant, and a cache of what they come to per topic.
 *
 * Invariants
 * - One subscription per subscriber and filter; one shared group per group name and filter.
 * - A `Route` is immutable. A cached one is used while neither its topic's exact subscriptions nor a wildcard that may match it changed.
 * - Topics that match the same wildcards, and nothing else, share a route. Only the first of them is cached, so a fleet of any size takes
 *   one entry. A change of one of those wildcards concerns that first topic too, and so ends the route for all.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { Crowd } from "./Crowd.js"
import { CrowdedFilter, crowdedAbove, crowdedDownTo } from "./CrowdedFilter.js"
import type { Match, Subscriber, Subscription } from "../../subscribers/Subscriber.js"
import type { SharedGroup } from "../../subscribers/SharedGroup.js"
import { type KeyFilters, KeyFilterTree } from "../../topics/core/KeyFilterTree.js"
import { topicOfKey } from "@effectmq/schemas/RoutingKey"
import { isLogged, isStored, matchOf, mergeMatch } from "../../subscribers/Match.js"
import type { PeerMatches, Route } from "./Route.js"
import type { StreamBinding } from "./StreamBinding.js"
import { bucketOf, RouteVersions } from "./RouteVersions.js"
import { hasWildcard } from "../../topics/core/TopicFilter.js"
import { topicHash } from "../../topics/core/topicHash.js"

/** Is told of every subscription that comes or goes. */
export interface RouteWatcher {
  /** `isStored`: QoS 1 and 2 reach the subscriber by way of the log. */
  subscribed(filter: string, isStored: boolean, by: 1 | -1): void
  /** A binding of AMQP has come or gone. It counts as a stored subscription. */
  bound(filter: string, by: 1 | -1): void
  /** Members of a shared group came, went, or are connected or not. */
  grouped(group: SharedGroup): void
}

/** Is told how long it took to compute each route that was not cached. */
export interface RouteTimer {
  nowMs(): number
  found(tookMs: number): void
}

interface Entry {
  subscribers: Map<Subscriber, Subscription> | CrowdedFilter | undefined
  /** The only subscriber, while there is one: a map each would be most of a million subscriptions' memory. */
  single: Subscriber | undefined
  singleSubscription: Subscription | undefined
  groups: Map<string, SharedGroup> | undefined
  streams: Map<string, StreamBinding> | undefined
}

/** The route of all topics that match exactly these entries. */
interface CommonRoute {
  readonly entries: ReadonlyArray<Entry>
  readonly route: Route
}

const cacheLimits = { bytesMax: 256 * 1024 * 1024, entriesMax: 65_536 }
/** Estimates of a route with its lists and its place in a cache, of a match, and of a place in a list. */
const [routeBytes, matchBytes, referenceBytes] = [256, 80, 8]

const sizeOf = ({ direct, groups, streams }: Route): number =>
  routeBytes + matchBytes * direct.length + referenceBytes * (groups.length + streams.length)

export class RouteTable {
  private readonly filters = new KeyFilterTree<Entry>()
  private readonly routes = new Cache<string, Route>(cacheLimits)
  /** By the last of their entries. */
  private readonly commonRoutes = new Cache<Entry | undefined, CommonRoute>(cacheLimits)
  /** The one that was asked for last, until anything changes: messages of one topic come in runs. */
  private recent: Route | undefined = undefined
  private recentTopic = ""
  /** The first `matchedCount` are the result of the last `match`. Truncating the array would free its memory each time. */
  private readonly matched: Array<Entry | undefined> = []
  private matchedCount = 0
  private readonly collect = (entry: Entry) => void (this.matched[this.matchedCount++] = entry)
  private readonly versions = new RouteVersions()
  private count = 0
  private filterLengthSum = 0
  private sysFilters = 0
  private keyBindingCount = 0
  /** The filters that take messages with a routing key. The bindings of AMQP do not, because their exchange has routed those already. */
  readonly keyFilters: KeyFilters = {
    dottedFiltersOf: (topic) => this.filters.dottedFiltersOf(topic),
    filtersOf: (topic) => this.filters.filtersOf(topic).filter((filter) => !hasOnlyKeyBindings(this.filters.get(filter)))
  }
  private crowdedFilters = 0
  private lastCrowdKey = 0
  private epoch = 0
  watcher: RouteWatcher | undefined = undefined
  /** Finds the other shard groups that have a match. `groups` are the matching shared subscriptions with members in this one. */
  elsewhere: ((topic: string, groups?: ReadonlyArray<SharedGroup>) => PeerMatches | undefined) | undefined = undefined

  constructor(
    private readonly sourceCount: number,
    private readonly timer?: RouteTimer
  ) {}

  /** Subscriptions, those of group members among them. */
  get subscriptionCount(): number {
    return this.count
  }

  /** The length of the filters of all subscriptions together. */
  get filterBytes(): number {
    return this.filterLengthSum
  }

  /** It has no subscriptions and no bindings. */
  get isEmpty(): boolean {
    return this.filters.size === 0
  }

  /** Whether anything is subscribed below `$SYS/`: what is told only to whoever listens needs not be made where nobody does. */
  get watchesSys(): boolean {
    return this.sysFilters > 0
  }

  /** Numbers the subscribers in the order of their creation. The numbers may repeat. */
  nextCrowdKey(): number {
    return (this.lastCrowdKey = (this.lastCrowdKey + 1) % 2 ** 30)
  }

  /** Returns the current epoch and begins the next. All subscriptions that exist now are of that epoch or an earlier one. */
  endEpoch(): number {
    return this.epoch++
  }

  /** The epoch for a subscription that is being made, or undefined for the first. A replacement keeps the epoch [MQTT-3.8.4-4]. */
  epochOf(subscriber: Subscriber, filter: string): number | undefined {
    if (this.epoch === 0) return undefined
    const entry = this.filters.get(filter)
    const known = entry && subscriptionOf(entry, subscriber)
    return known === undefined ? this.epoch : known.epoch
  }

  get hasCrowds(): boolean {
    return this.crowdedFilters > 0
  }

  /** Adds or replaces the subscriber's subscription; answers whether there was one. */
  subscribe(subscriber: Subscriber, subscription: Subscription): boolean {
    const entry = this.entryFor(subscription.filter)
    this.changed(subscription.filter)
    if (this.watcher !== undefined) {
      this.tellGone(entry, subscriber)
      this.watcher.subscribed(subscription.filter, isStored(subscriber, subscription.qos), 1)
    }
    if (entry.single === subscriber) {
      entry.singleSubscription = subscription
      return true
    }
    if (entry.subscribers !== undefined) {
      const replaced = entry.subscribers.has(subscriber)
      entry.subscribers.set(subscriber, subscription)
      if (!replaced) this.counted(1, subscription.filter)
      this.resized(entry)
      return replaced
    }
    this.counted(1, subscription.filter)
    if (entry.single === undefined) {
      entry.single = subscriber
      entry.singleSubscription = subscription
    } else {
      entry.subscribers = new Map([
        [entry.single, entry.singleSubscription as Subscription],
        [subscriber, subscription]
      ])
      entry.single = undefined
      entry.singleSubscription = undefined
    }
    return false
  }

  /** Answers whether there was such a subscription. */
  unsubscribe(subscriber: Subscriber, filter: string): boolean {
    const entry = this.filters.get(filter)
    if (entry === undefined) return false
    if (this.watcher !== undefined) this.tellGone(entry, subscriber)
    if (entry.single === subscriber) {
      entry.single = undefined
      entry.singleSubscription = undefined
    } else if (entry.subscribers?.delete(subscriber) === true) {
      this.resized(entry)
      if (entry.subscribers.size === 0) entry.subscribers = undefined
    } else {
      return false
    }
    this.counted(-1, filter)
    this.changed(filter)
    this.drop(filter, entry)
    return true
  }

  /** Whether one of the subscriber's own (not shared) subscriptions matches the topic now. */
  isSubscribed(subscriber: Subscriber, topic: string): boolean {
    let isFound = false
    this.filters.match(topic, ({ single, subscribers }) => {
      isFound ||= single === subscriber || subscribers?.has(subscriber) === true
    })
    return isFound
  }

  group(filter: string, name: string): SharedGroup | undefined {
    return this.filters.get(filter)?.groups?.get(name)
  }

  addGroup(group: SharedGroup): void {
    const entry = this.entryFor(group.filter)
    entry.groups ??= new Map()
    entry.groups.set(group.name, group)
    this.changed(group.filter)
  }

  removeGroup(group: SharedGroup): void {
    const entry = this.filters.get(group.filter)
    if (entry?.groups?.delete(group.name) !== true) return
    if (entry.groups.size === 0) entry.groups = undefined
    this.changed(group.filter)
    this.drop(group.filter, entry)
  }

  memberCountChanged(by: number, filter = ""): void {
    this.counted(by, filter)
  }

  private counted(by: number, filter: string): void {
    this.count += by
    this.filterLengthSum += by * filter.length
  }

  bindStream(binding: StreamBinding): void {
    const entry = this.entryFor(binding.filter)
    entry.streams ??= new Map()
    if (!entry.streams.has(binding.topic)) this.countKeyBinding(binding, 1)
    entry.streams.set(binding.topic, binding)
    this.changed(binding.filter)
  }

  unbindStream(binding: StreamBinding): void {
    const entry = this.filters.get(binding.filter)
    if (entry?.streams?.delete(binding.topic) !== true) return
    if (entry.streams.size === 0) entry.streams = undefined
    this.countKeyBinding(binding, -1)
    this.changed(binding.filter)
    this.drop(binding.filter, entry)
  }

  private countKeyBinding({ isByKey }: StreamBinding, by: 1 | -1): void {
    if (isByKey !== true) return
    this.keyBindingCount += by
    this.keysChanged()
  }

  /** A binding key has come or gone, so the routes of topics with a dot are found anew. */
  keysChanged(): void {
    this.recent = undefined
    this.versions.keysChanged()
  }

  /** Adds the bindings that match the topic only by its routing key. */
  private withKeyBindings(topic: string, streams: ReadonlyArray<StreamBinding>): ReadonlyArray<StreamBinding> {
    const all = new Set(streams)
    this.filters.match(topicOfKey(topic), (entry) => {
      for (const binding of entry.streams?.values() ?? none) if (binding.isByKey === true) all.add(binding)
    })
    return [...all]
  }

  /** Forgets what is cached: a subscriber became durable, or stopped being so. */
  invalidate(): void {
    this.versions.allChanged()
    this.recent = undefined
  }

  /** The same, and frees the memory at once. */
  clear(): void {
    this.routes.clear()
    this.commonRoutes.clear()
    this.recent = undefined
  }

  /** The source of the tenant's log that has the messages of the topic. */
  sourceOf(topic: string): number {
    return topicHash(topic) % this.sourceCount
  }

  /** Lists every subscriber, which takes long for a crowd. */
  route(topic: string): Route {
    const route = this.routeWithCrowd(topic)
    if (route.crowd === undefined) return route
    const direct = [...route.direct, ...route.crowd.matches()]
    const [live, logged] = [direct.filter((match) => !isLogged(match)), direct.filter(isLogged)]
    return { ...route, direct, live, logged, crowd: undefined, received: undefined }
  }

  routeWithCrowd(topic: string): Route {
    if (this.recent !== undefined && this.recentTopic === topic) return this.recent
    this.recent = this.find(topic)
    this.recentTopic = topic
    return this.recent
  }

  /** Returns these parts of the route. It does not cache a topic with a single subscriber: a pass over a fleet's log meets each only once. */
  logReaders(topic: string): Pick<Route, "logged" | "crowd" | "groups"> {
    if (this.recent !== undefined && this.recentTopic === topic) return this.recent
    const { groups, single, singleSubscription, subscribers } = this.match(topic) ?? {}
    if (this.matchedCount > 1 || (subscribers ?? groups) !== undefined) return this.routeWithCrowd(topic)
    if (single === undefined || singleSubscription === undefined || !isStored(single, singleSubscription.qos)) return emptyRoute
    return { logged: [matchOf(single, singleSubscription, undefined)], crowd: undefined, groups: none }
  }

  private find(topic: string): Route {
    const known = this.routes.get(topic)
    if (known !== undefined && this.isCurrent(known)) return known
    if (known !== undefined) this.routes.delete(topic)
    const last = this.match(topic)
    const mayShare = !this.isRoutedByKey(topic) && !this.filters.hasExact(topic)
    const common = mayShare ? this.commonRoutes.get(last) : undefined
    const isShared = common !== undefined && this.isCurrent(common.route) && this.hasMatched(common.entries)
    const local = isShared ? common.route : this.computeTimed(topic, mayShare)
    const peers = this.elsewhere?.(topic, local.groups)
    if (isShared && peers === undefined) return local
    const bucket = bucketOf(topic)
    const route =
      peers === undefined ? local : { ...local, peers, received: undefined, version: this.versions.of(bucket), bucket }
    // A route with a crowd is quickly found again, and in the cache it would keep an old snapshot alive.
    if (route.crowd === undefined) this.routes.set(topic, route, topic.length + sizeOf(route))
    return route
  }

  /** Fills `matched`, and returns the last entry. */
  private match(topic: string): Entry | undefined {
    const countBefore = this.matchedCount
    this.matchedCount = 0
    this.filters.match(topic, this.collect)
    if (this.matchedCount < countBefore) this.matched.fill(undefined, this.matchedCount, countBefore)
    return this.matchedCount === 0 ? undefined : this.matched[this.matchedCount - 1]
  }

  private hasMatched(entries: ReadonlyArray<Entry>): boolean {
    if (entries.length !== this.matchedCount) return false
    for (let at = 0; at < entries.length; at++) if (entries[at] !== this.matched[at]) return false
    return true
  }

  private isRoutedByKey(topic: string): boolean {
    return this.keyBindingCount > 0 && topic.includes(".")
  }

  private isCurrent({ bucket, version }: Route): boolean {
    return version === this.versions.of(bucket)
  }

  /** The subscription that the subscriber has there, if any, goes. */
  private tellGone(entry: Entry, subscriber: Subscriber): void {
    const known = subscriptionOf(entry, subscriber)
    if (known !== undefined) this.watcher?.subscribed(known.filter, isStored(subscriber, known.qos), -1)
  }

  private resized(entry: Entry): void {
    const { subscribers } = entry
    if (subscribers instanceof CrowdedFilter) {
      if (subscribers.size >= crowdedDownTo) return
      entry.subscribers = subscribers.toMap()
      this.crowdedFilters--
    } else if (subscribers !== undefined && subscribers.size > crowdedAbove) {
      entry.subscribers = new CrowdedFilter(subscribers)
      this.crowdedFilters++
    }
  }

  private entryFor(filter: string): Entry {
    let entry = this.filters.get(filter)
    if (entry === undefined) {
      entry = { subscribers: undefined, single: undefined, singleSubscription: undefined, groups: undefined, streams: undefined }
      this.filters.set(filter, entry)
      if (isSysFilter(filter)) this.sysFilters++
    }
    return entry
  }

  private drop(filter: string, entry: Entry): void {
    const used = entry.single ?? entry.subscribers ?? entry.groups ?? entry.streams
    if (used !== undefined) return
    this.filters.delete(filter)
    if (isSysFilter(filter)) this.sysFilters--
  }

  /** Routes to topics that the filter matches are found anew. */
  changed(filter: string): void {
    this.recent = undefined
    if (hasWildcard(filter)) {
      this.versions.filterChanged(filter)
    } else {
      this.routes.delete(filter)
    }
  }

  /** Computes the route within this shard group from `matched`. */
  private computeTimed(topic: string, mayShare: boolean): Route {
    const { timer } = this
    const startMs = timer?.nowMs() ?? 0
    const entries = this.matched.filter((entry) => entry !== undefined)
    const route = this.compute(topic, entries)
    if (mayShare && route.crowd === undefined)
      this.commonRoutes.set(entries.at(-1), { entries, route }, referenceBytes * entries.length + sizeOf(route))
    timer?.found(timer.nowMs() - startMs)
    return route
  }

  private compute(topic: string, entries: ReadonlyArray<Entry>): Route {
    let matches: ReadonlyArray<Match> = none
    let groups: ReadonlyArray<SharedGroup> = none
    let streams: ReadonlyArray<StreamBinding> = none
    const first = entries[0]
    if (entries.length === 1 && first?.single !== undefined) {
      matches = [matchOf(first.single, first.singleSubscription as Subscription, undefined)]
    } else if (entries.length > 0) {
      matches = mergeEntries(entries)
    }
    const crowd = this.crowdedFilters === 0 ? undefined : crowdOf(entries, matches)
    if (crowd !== undefined) matches = matches.filter(({ subscriber }) => subscriber.crowdKey === undefined)
    for (const entry of entries) {
      if (entry.groups !== undefined) groups = [...groups, ...entry.groups.values()]
      if (entry.streams !== undefined) streams = [...streams, ...entry.streams.values()]
    }
    if (this.isRoutedByKey(topic)) streams = this.withKeyBindings(topic, streams)
    const loggedCount = matches.reduce((count, match) => count + (isLogged(match) ? 1 : 0), 0)
    const bucket = bucketOf(topic)
    return {
      direct: matches,
      live: loggedCount === 0 ? matches : matches.filter((match) => !isLogged(match)),
      logged: loggedCount === 0 ? none : loggedCount === matches.length ? matches : matches.filter(isLogged),
      crowd,
      groups,
      streams,
      peers: undefined,
      isReceived: false,
      received: undefined,
      version: this.versions.of(bucket),
      bucket
    }
  }
}

const none: ReadonlyArray<never> = []

/** For a record of the log that no subscriber of this group gets. */
export const emptyRoute: Route = new RouteTable(1).route("")

const subscriptionOf = (entry: Entry, subscriber: Subscriber): Subscription | undefined =>
  entry.single === subscriber ? entry.singleSubscription : entry.subscribers?.get(subscriber)

const hasOnlyKeyBindings = (entry: Entry | undefined): boolean =>
  (entry?.single ?? entry?.subscribers ?? entry?.groups) === undefined &&
  [...(entry?.streams?.values() ?? none)].every(({ isByKey }) => isByKey === true)

/** Wildcards in the first level do not match `$SYS` [MQTT-4.7.2-1]. */
const isSysFilter = (filter: string): boolean => filter.startsWith("$SYS/")

/** `matches` are those of all subscriptions that are not in the crowd of their filter. */
const crowdOf = (entries: ReadonlyArray<Entry>, matches: ReadonlyArray<Match>): Crowd | undefined => {
  const crowds = entries
    .flatMap(({ subscribers }) => (subscribers instanceof CrowdedFilter ? [subscribers.crowd()] : []))
    .filter(({ liveCount, loggedCount }) => liveCount + loggedCount > 0)
  if (crowds.length === 0) return undefined
  const members = matches.filter(({ subscriber }) => subscriber.crowdKey !== undefined)
  return Crowd.of(crowds, members)
}

/** Leaves out the crowds of the filters. */
const mergeEntries = (entries: ReadonlyArray<Entry>): ReadonlyArray<Match> => {
  const matches = new Map<Subscriber, Match>()
  for (const entry of entries) {
    if (entry.single !== undefined) addMatch(matches, entry.single, entry.singleSubscription as Subscription)
    const listed = entry.subscribers instanceof CrowdedFilter ? entry.subscribers.outsiders : entry.subscribers
    if (listed !== undefined) for (const [subscriber, subscription] of listed) addMatch(matches, subscriber, subscription)
  }
  return [...matches.values()]
}

/** Overlapping subscriptions of one subscriber become one delivery with all their identifiers [MQTT-3.3.4-2], [MQTT-3.3.4-4]. */
const addMatch = (matches: Map<Subscriber, Match>, subscriber: Subscriber, subscription: Subscription): void => {
  const before = matches.get(subscriber)
  matches.set(subscriber, before === undefined ? matchOf(subscriber, subscription, undefined) : mergeMatch(before, subscription))
}
