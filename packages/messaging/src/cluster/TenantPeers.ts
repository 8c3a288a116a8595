/**
 * One tenant of this shard group among the other groups: the routes to their subscribers, and what they are told of the subscribers here.
 */
import type { Barrier } from "./core/Barrier.js"
import { groupKey } from "../routing/core/GroupNodes.js"
import { exclusivePrefix, groupPrefix, OwnRoutes, storedKind } from "./core/OwnRoutes.js"
import {
  filterOfGroup,
  type Interest,
  isCover,
  kindsOf,
  type PeerTable,
  type SharedInterest,
  type TableListener
} from "./core/PeerTable.js"
import type { Route } from "../routing/core/Route.js"
import type { CoveredTopics } from "../routing/core/topicsOfKey.js"
import { isNodeFigure, keyPrefix } from "../topics/core/TopicFilter.js"
import type { KeyFilters } from "../topics/core/KeyFilterTree.js"
import type { Message } from "../messages/Message.js"
import { wasReceived } from "../messages/MessageRecord.js"
import type { Acknowledger, PendingPublish } from "../routing/Publish.js"
import type { KeptWill, RetainedOwners, SpacePeers } from "../SpacePeers.js"
import type { LogEntry } from "../subscribers/Subscriber.js"
import type { TenantSpace } from "../space/TenantSpace.js"
import type { RemovalBudget, RemovalNeed } from "../retained/Removals.js"
import { Forwarder } from "./forwarding/Forwarder.js"
import { LogName } from "./forwarding/LogName.js"
import { CoveredFilters } from "./owners/CoveredFilters.js"
import { CoverSpellings } from "./owners/CoverSpellings.js"
import type { FilterOwners } from "./owners/FilterOwners.js"
import { shapeOf } from "./owners/shapeOf.js"
import { OfflineFilters } from "./routes/OfflineFilters.js"
import type { PeerGroup } from "./PeerGroup.js"
import type { PeerOrigin } from "./forwarding/PeerInbox.js"
import { type PeerMatch, PeerRoute, type RouteContext } from "./routes/PeerRoute.js"
import type { PeerStore } from "./PeerStore.js"
import { LastEvents } from "./wills/LastEvents.js"
import { PeerWills } from "./wills/PeerWills.js"
import { SharedChoice, type Turns } from "./forwarding/SharedChoice.js"
import { membersElsewhere, SharedPeers } from "./forwarding/SharedPeers.js"

/** What the tenants of a group have in common. */
export interface TenantHost {
  readonly groupId: number
  readonly barrier: Barrier
  readonly router: { readonly removals: RemovalBudget }
  readonly owners: Pick<FilterOwners, "linkFor" | "registrations" | "watchShape">
  readonly peerCount: number
  /** The other groups are to get a numbered change of routes. */
  markRoutes(tenant: TenantPeers): void
  markWills(tenant: TenantPeers): void
  willKeeperOf(tenant: string, clientId: string): number
  retainedOwners(tenant: TenantPeers): RetainedOwners | undefined
  readonly mayBeBehind: boolean
  isHolding(message: Message, isWill: boolean): boolean
  hold(space: TenantSpace, message: Message, acknowledger: Acknowledger | undefined, token: number): void
  whenTold(callback: () => void): void
}

/** Routes that are prepared for choices among the members of shared subscriptions. At the limit, all routes are computed anew. */
const preparedMax = 32_768
/** A route with a longer signature is not shared between topics. */
const signatureLengthMax = 2048

export class TenantPeers implements SpacePeers, TableListener, RouteContext {
  readonly own: OwnRoutes
  readonly covered: CoveredFilters
  readonly wills: PeerWills
  readonly lastEvents: LastEvents
  readonly logName: LogName
  readonly keyFilters: ReadonlyArray<KeyFilters>
  readonly groupId: number
  private readonly offline: OfflineFilters
  private readonly spellings: CoverSpellings
  private readonly sharedPeers: SharedPeers
  private readonly forwarders = new Map<number, Forwarder>()
  private readonly turnsBySubscription = new WeakMap<SharedInterest, Turns>()
  /** The topics of a fleet match the same shared subscriptions, and share what is prepared for them. */
  private readonly routesBySignature = new Map<string, PeerRoute>()
  private preparedCount = 0
  private readonly releaseRemovals: (() => void) | undefined
  /** Writes of retained messages that their holders have not answered. */
  retainedWriteCount = 0

  constructor(
    readonly space: TenantSpace,
    /** Its index among the tenants that this group has named. */
    readonly index: number,
    private readonly peers: TenantHost,
    private readonly table: PeerTable,
    readonly store: PeerStore,
    /** Messages of other groups' logs that this group's log has after the position that `PeerStore.heard` names. */
    private readonly found: ReadonlyArray<PeerOrigin>
  ) {
    this.groupId = peers.groupId
    this.logName = new LogName(space.tenant, store, space.log.ends())
    this.own = new OwnRoutes(() => peers.markRoutes(this))
    this.covered = new CoveredFilters(space.tenant, this.own, peers.owners.registrations)
    const keeperOf = (clientId: string) => peers.willKeeperOf(space.tenant, clientId)
    const markWills = () => peers.markWills(this)
    this.wills = new PeerWills(space, keeperOf, markWills, store.wills)
    this.lastEvents = new LastEvents(space, keeperOf, markWills)
    this.offline = new OfflineFilters(space, store, table, peers.barrier, () => this.sharedPeers?.changed())
    this.keyFilters = [table, this.offline.table].flatMap((one) => one.keyFiltersBeside(this.groupId))
    this.spellings = new CoverSpellings(space.tenant, [table, this.offline.table], this.forwarders, peers.owners)
    this.sharedPeers = new SharedPeers({
      groupId: this.groupId,
      forwarders: this.forwarders,
      tables: [table, this.offline.table],
      isUncertain: () => this.offline.unknown.size > 0 || peers.mayBeBehind
    })
    space.routes.watcher = this.covered
    space.routes.elsewhere = (topic, own = []) => this.route(topic, own)
    const neededSinceMs = () => this.retained?.removalsNeededSinceMs ?? 0
    this.releaseRemovals = space.retained.removals?.share(peers.router.removals, () => this.removalNeed(), neededSinceMs)
    table.listeners.add(this)
  }

  /** Begins to forward to the group, and recalls what came from it before a restart. */
  add(group: PeerGroup): void {
    const { groupId, inbox } = group
    const { log, tenant } = this.space
    this.offline.follow(group)
    const position = this.store.position(groupId) ?? log.ends()
    this.store.setPosition(groupId, position)
    // The position has to be stored before the first message that waits for the group.
    this.store.flush()
    const forwarder = new Forwarder(
      group,
      tenant,
      this.index,
      log,
      position,
      this.space.counters.reachedLimits,
      this.space.shared
    )
    this.sharedPeers.changed()
    this.forwarders.set(groupId, forwarder)
    group.forwarders.set(this.index, forwarder)
    if (group.takesLogged) forwarder.attach(group.positionsOf(tenant))
    const heard = this.store.heard(groupId)
    const found = this.found.filter((origin) => origin.groupId === groupId)
    const name = found.at(-1)?.log ?? heard?.log
    if (name === undefined) return
    const known = found.flatMap((origin) => (origin.log === name ? [[origin.source, origin.offset] as const] : []))
    const { ahead = [], positions = [] } = heard?.log === name ? heard : {}
    inbox.recall(tenant, name, positions, [...ahead, ...known])
  }

  /** The group has gone offline or returned, or its `isSynced` has changed. */
  follow(group: PeerGroup): void {
    this.offline.follow(group)
    this.sharedPeers.changed()
  }

  /** The group has left the cluster. */
  remove(group: PeerGroup): void {
    const { groupId } = group
    this.offline.remove(groupId)
    this.wills.forget(groupId)
    this.lastEvents.forget(groupId)
    this.wills.handedBack(groupId)
    this.forwarders.delete(groupId)
    this.store.setPosition(groupId, undefined)
    this.store.setHeard(groupId, undefined)
    this.store.removeCopied(groupId)
    this.invalidated()
  }

  stop(): void {
    this.table.listeners.delete(this)
    this.covered.stop()
    this.store.wills.stop()
    this.releaseRemovals?.()
  }

  /** Without owners, a returning group sends only its latest changes. A dedicated group holds no retained messages. */
  private removalNeed(): RemovalNeed {
    const { retained } = this
    if (retained === undefined) return "none"
    for (const { group } of this.forwarders.values()) if (group.isOffline && group.hasSubscribers) return "outage"
    return retained.isSettled ? "none" : "handover"
  }

  /** No group has a route or a will in the tenant, and nothing is being sent or written. */
  get isIdle(): boolean {
    const hasNoWills = this.wills.isEmpty && this.lastEvents.isEmpty
    const hasNoRoutes = this.own.isEmpty && this.covered.isEmpty && this.table.size === 0
    const isEmpty = hasNoRoutes && hasNoWills && this.retainedWriteCount === 0
    return (
      isEmpty && this.space.shared.isSettled && this.store.isIdle && [...this.forwarders.values()].every(({ isIdle }) => isIdle)
    )
  }

  /** Detaches an idle tenant from the other groups. */
  retire(): void {
    this.stop()
    for (const forwarder of this.forwarders.values()) {
      forwarder.end()
      forwarder.group.forwarders.delete(this.index)
      forwarder.group.queue.forget(this.index)
    }
  }

  // --- SpacePeers

  onFenced: SpacePeers["onFenced"] = () => {}
  onExclusiveLost: (filter: string) => void = () => {}

  get nodeId(): number {
    return this.groupId
  }

  get isAlone(): boolean {
    return this.peers.peerCount === 0
  }

  get retained(): RetainedOwners | undefined {
    return this.peers.retainedOwners(this)
  }

  get sharedMembers(): SharedPeers | undefined {
    return this.isAlone ? undefined : this.sharedPeers
  }

  whenForwarded(callback: () => void): void {
    let openCount = this.forwarders.size + 1
    const arrived = () => --openCount === 0 && callback()
    for (const { group } of this.forwarders.values()) group.queue.whenAcknowledged(this.index, arrived)
    // The barrier has the writes of retained messages.
    this.peers.barrier.wait(arrived)
  }

  isExclusive(filter: string): boolean {
    return this.table.isExclusive(filter, this.groupId)
  }

  hasRealMatch(topic: string, standInFilter: string): boolean {
    // A stand-in accounts for one match of its group.
    const standIns = this.table.exclusiveSources(standInFilter)
    let isFound = false
    this.table.match(topic, (interest) => {
      if (interest.source.groupId === this.groupId || isCover(interest)) return
      isFound ||= kindsOf(interest) !== 0 && !standIns.delete(interest.source)
    })
    this.table.matchShared(topic, () => (isFound = true))
    return isFound
  }

  get mayHaveCovers(): boolean {
    return this.table.mayHaveCovers
  }

  coveredTopicsOf(plainTopic: string): CoveredTopics | undefined {
    return this.spellings.topicsOf(plainTopic)
  }

  awaitsOwner(topic: string): boolean {
    const shape = shapeOf(topic)
    if (shape === undefined || this.coversOf(shape).length === 0) return false
    const { owners } = this.peers
    const { tenant } = this.space
    // A publisher that waited for each new topic would be slow, so this watches the whole shape.
    return owners.linkFor(topic)?.omits(tenant, shape, topic) === undefined && owners.watchShape(tenant, shape, topic)
  }

  setExclusive(filter: string, isHeld: boolean): void {
    this.own.subscribed(exclusivePrefix + filter, false, isHeld ? 1 : -1)
  }

  setWill(clientId: string, will: KeptWill | undefined): void {
    this.wills.set(clientId, will)
  }

  clientCame(clientId: string, startsNew: boolean): void {
    this.wills.clientCame(clientId, startsNew)
  }

  get mayBeBehind(): boolean {
    return this.peers.mayBeBehind
  }

  isHolding(message: Message, isWill: boolean): boolean {
    return this.peers.isHolding(message, isWill)
  }

  hold(message: Message, acknowledger: Acknowledger | undefined, token: number): number {
    this.peers.hold(this.space, message, acknowledger, token)
    return 1
  }

  whenTold(callback: () => void): void {
    this.peers.whenTold(callback)
  }

  committed(publish: PendingPublish): void {
    for (const groupId of publish.destinations?.groupIds ?? []) this.forwarders.get(groupId)?.committed(publish)
  }

  get readsAgain(): boolean {
    for (const { readsAgain } of this.forwarders.values()) if (readsAgain) return true
    return false
  }

  readAgain(entry: LogEntry, route: Route): void {
    const { destinations } = entry.message
    if (destinations !== undefined) for (const groupId of destinations.groupIds) this.forwarders.get(groupId)?.readAgain(entry)
    else if (!wasReceived(entry.message)) route.peers?.readAgain(entry)
  }

  save(): void {
    const { tenant, log } = this.space
    for (const [groupId, forwarder] of this.forwarders) {
      const { group } = forwarder
      forwarder.releasePassed()
      this.store.setPosition(groupId, forwarder.positions)
      this.store.removeCopied(groupId)
      for (const [of, name, positions] of group.inbox.positions()) {
        if (of === tenant) this.store.setHeard(groupId, { log: name, positions, ahead: group.inbox.ahead(tenant) })
      }
    }
    this.wills.forgetRemoved(this.forwarders)
    this.store.heardFrom = Array.from({ length: log.sourceCount }, (_, source) => log.told(source))
    // The log is trimmed next, and may drop the only other record of what has arrived.
    this.store.flush()
  }

  flush(): void {
    this.store.flush()
  }

  // --- routes

  changed(filter: string, groupId: number, kinds: number): void {
    if (groupId === this.groupId) return
    this.space.routes.changed(filterOfGroup(filter) ?? filter)
    if (filter.startsWith(keyPrefix)) this.space.routes.keysChanged()
    if (filter.startsWith(groupPrefix)) {
      this.sharedPeers.changed(filter.slice(groupPrefix.length))
      this.space.shared.changed(filter.slice(groupPrefix.length))
    }
    // Of two clients that took an exclusive subscription at the same time, that of the lower group keeps it.
    if (kinds !== 0 && groupId < this.groupId && filter.startsWith(exclusivePrefix)) {
      this.onExclusiveLost(filter.slice(exclusivePrefix.length))
    }
  }

  waitChanged(key: string): void {
    this.sharedPeers.changed(key)
  }

  invalidated(): void {
    this.sharedPeers.changed()
    this.routesBySignature.clear()
    this.space.routes.invalidate()
  }

  prepared(): void {
    if (++this.preparedCount < preparedMax) return
    this.preparedCount = 0
    this.routesBySignature.clear()
    this.space.routes.clear()
  }

  watch(topic: string): void {
    const shape = shapeOf(topic)
    if (shape !== undefined) this.peers.owners.linkFor(topic)?.watchTopic(this.space.tenant, shape, topic)
  }

  private coversOf(shape: string): ReadonlyArray<Interest> {
    return this.table.coversOf(shape).filter(({ source }) => this.forwarders.has(source.groupId))
  }

  /**
   * Visits the covers whose groups may have the topic as a filter. Returns true if its owner could narrow them down, but has not answered.
   * The cover of a group in `matches` is always visited. The answer would otherwise end the way through the log, and later messages would overtake.
   */
  private matchCovers(topic: string, matches: ReadonlyArray<PeerMatch>, visit: (cover: Interest) => void): boolean {
    const shape = shapeOf(topic)
    const covers = shape === undefined ? [] : this.coversOf(shape)
    if (shape === undefined || covers.length === 0) return false
    const omits = this.peers.owners.linkFor(topic)?.omits(this.space.tenant, shape, topic)
    const isMatched = ({ source }: Interest) => matches.some(({ forwarder }) => forwarder.group.groupId === source.groupId)
    for (const cover of covers) if (omits?.(cover.source) !== true || isMatched(cover)) visit(cover)
    return omits === undefined
  }

  private route(topic: string, own: Route["groups"]): PeerRoute | undefined {
    const { forwarders, offline, table } = this
    if (forwarders.size === 0) return undefined
    const matches: Array<{ readonly forwarder: Forwarder; isStored: boolean }> = []
    const add = (groupId: number, kinds: number) => {
      const forwarder = forwarders.get(groupId)
      if (forwarder === undefined || kinds === 0) return
      const isStored = (kinds & storedKind) !== 0
      const known = matches.find((match) => match.forwarder === forwarder)
      if (known === undefined) matches.push({ forwarder, isStored })
      else known.isStored ||= isStored
    }
    const addInterest = (interest: Interest) => add(interest.source.groupId, kindsOf(interest))
    const shared: Array<SharedInterest> = []
    let hasCover = false
    for (const one of offline.table.size === 0 ? [table] : [table, offline.table]) {
      one.match(topic, (interest) => {
        if (isCover(interest)) hasCover = true
        else addInterest(interest)
      })
      one.matchKey(topic, addInterest)
      one.matchShared(topic, (subscription) => shared.push(subscription))
    }
    const isUnanswered = hasCover && this.matchCovers(topic, matches, addInterest)
    const isGuess = offline.unknown.size > 0 && !isNodeFigure(topic)
    if (isGuess) for (const groupId of offline.unknown) add(groupId, storedKind)
    const choices = shared.length === 0 ? [] : this.choicesOf(shared)
    if (choices.length > 0) return this.sharedRoute(matches, choices, own, isGuess, isUnanswered)
    return matches.length === 0 ? undefined : new PeerRoute(matches, choices, this, isGuess, isUnanswered)
  }

  private sharedRoute(
    matches: ReadonlyArray<PeerMatch>,
    choices: ReadonlyArray<SharedChoice>,
    own: Route["groups"],
    isGuess: boolean,
    isUnanswered: boolean
  ): PeerRoute {
    const groups = matches.map(({ forwarder, isStored }) => `${forwarder.group.groupId},${isStored}`)
    // No filter contains a null character.
    const signature = [
      isGuess,
      isUnanswered,
      groups.join(" "),
      own.length,
      ...own.map(groupKey),
      ...choices.map((choice) => choice.signature)
    ].join("\0")
    const known = this.routesBySignature.get(signature)
    if (known !== undefined) return known
    const route = new PeerRoute(matches, choices, this, isGuess, isUnanswered)
    this.prepared()
    if (signature.length <= signatureLengthMax) this.routesBySignature.set(signature, route)
    return route
  }

  private choicesOf(subscriptions: ReadonlyArray<SharedInterest>): ReadonlyArray<SharedChoice> {
    const reportsByKey = new Map<string, ReadonlyArray<SharedInterest>>()
    for (const one of subscriptions) reportsByKey.set(one.key, [...(reportsByKey.get(one.key) ?? []), one])
    return [...reportsByKey].flatMap(([key, reports]) => {
      const turns = this.turnsBySubscription.get(reports[0]) ?? { next: 0 }
      this.turnsBySubscription.set(reports[0], turns)
      const remote = membersElsewhere(reports, this.forwarders)
      return remote.length === 0 ? [] : new SharedChoice(key, remote, turns, this.groupId, this.space)
    })
  }
}
