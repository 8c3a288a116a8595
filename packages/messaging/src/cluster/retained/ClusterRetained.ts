/**
 * The retained messages of the cluster, as one shard group writes and reads them. See docs/architecture/cluster-messages.md#retained-messages.
 *
 * Invariants
 * - A write is answered once every holder of its topic has stored it. Until then this process confirms no subscription.
 * - A read asks only the owners if every online group has handed over in this layout. Otherwise it asks all groups.
 */
import type { WhenOwned } from "@effectmq/cluster/ownership/Ownership"
import type { NodeStream } from "@effectmq/network/nodes/NodeStream"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import type { Message } from "../../messages/Message.js"
import type { Retained } from "../../retained/Retained.js"
import type { RetainedOwners, RetainedWritten } from "../../SpacePeers.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { hasWildcard, isNodeFigure } from "../../topics/core/TopicFilter.js"
import { shapeHashOf } from "../owners/shapeOf.js"
import type { PeerGroups } from "../PeerGroups.js"
import type { PeerGroupsParts } from "../PeerGroupsParts.js"
import type { TenantPeers } from "../TenantPeers.js"
import { outageMarginMs, tooManyRemovals } from "../../retained/Removals.js"
import { type CursorHost, MergedCursor } from "./MergedCursor.js"
import { RetainedCaller, type State, type Written } from "./RetainedCaller.js"
import { RetainedHandover } from "./RetainedHandover.js"
import { RetainedHost } from "./RetainedHost.js"
import type { RetainedLayout } from "./RetainedLayout.js"
import { RetainedPages } from "./RetainedPages.js"
import { RetainedReaders } from "./RetainedReaders.js"
import { uptimeMsOf, WriteOrder } from "./WriteOrder.js"

interface Write {
  readonly tenant: TenantPeers
  readonly message: Message
  readonly done: RetainedWritten | undefined
  readonly dueAtMs: number | undefined
  /** Its number in the group's barrier. */
  readonly operation: number
  /** How many holders have not answered. */
  open: number
  error: StorageError | undefined
  isRefused: boolean
}

const keyOf = ({ message, tenant }: Write): string => `${tenant.space.tenant}\0${message.topic}`

const defaultWaitingBytesMax = 64 * 1024 * 1024
/** Reads wait about two seconds for a handover before they ask all groups, which could return a message that was removed meanwhile. */
const settleTicks = 10
/** Dropped writes are logged once a minute. */
const warnTicks = 300
/** A retained message that went to subscribers this recently may not have reached its owner. */
const recentTicks = 300
/** Such messages are told apart by a hash of their shape, so that the states of devices do not slow the subscriptions to their commands. */
const shapeBuckets = 64

const noRoom = definiteError({
  reason: "full",
  message: "too many retained messages are waiting for another node: see cluster.retained.waitingBytesMax"
})
const oversized = definiteError({ reason: "too-large", message: "the retained message is too large for the storage engine" })
const stopped = new StorageError({ reason: "not-owner", message: "the shard group has moved", isOutcomeUnknown: true })

export class ClusterRetained {
  readonly pages: RetainedPages
  readonly order: WriteOrder
  readonly groupId: number
  /** undefined while this group stores all retained messages itself. */
  private layout: RetainedLayout | undefined
  private handover: RetainedHandover | undefined
  private readonly callers = new Map<number, RetainedCaller<Write>>()
  private readonly statesByGroup = new Map<number, State>()
  private readonly hosts = new Set<RetainedHost>()
  private readonly readers = new RetainedReaders()
  private readonly ownersByTenant = new Map<TenantPeers, RetainedOwners>()
  /** In the order of publishing. */
  private writes = new Set<Write>()
  /** Topics with an open removal that went to all groups: the last such removal, and the last write that is stored. */
  private openRemovals = new Map<string, { readonly last: number; storedUpTo: number }>()
  private readonly storedTenants: Set<string>
  isSettled = false
  private plan = 0
  private ticks = 0
  private unsettledAtTick = 0
  private hasOutage = false
  /**
   * Since when some group has been offline or has not handed over. A group that returns only briefly does not change this time.
   * The metadata forget the earlier fence of such a group, so every open tenant stores the time during an outage.
   */
  private incompleteSinceMs = Number.POSITIVE_INFINITY
  /** The dropped writes that are not logged yet, and the last of them. */
  private drops: { readonly count: number; readonly tenant: string; readonly topic: string; readonly why: string } | undefined
  private warnedAtTick = Number.NEGATIVE_INFINITY

  constructor(
    private readonly peers: PeerGroups,
    readonly time: Time,
    storedTenants: ReadonlyArray<string>,
    private readonly warn: PeerGroupsParts["warn"],
    whenOwned?: WhenOwned
  ) {
    this.groupId = peers.groupId
    this.storedTenants = new Set(storedTenants)
    this.pages = new RetainedPages(peers.start, time, undefined, whenOwned)
    this.order = new WriteOrder(time)
    this.order.watch()
  }

  get layoutId(): string {
    return this.layout?.id ?? ""
  }

  of(tenant: TenantPeers): RetainedOwners | undefined {
    if (this.layout === undefined) return undefined
    let owners = this.ownersByTenant.get(tenant)
    if (owners === undefined) this.ownersByTenant.set(tenant, (owners = this.ownersOf(tenant)))
    return owners
  }

  opened({ store }: TenantPeers): void {
    this.incompleteSinceMs = Math.min(this.incompleteSinceMs, store.incompleteSinceMs ?? Number.POSITIVE_INFINITY)
    if (this.hasOutage) store.incompleteSinceMs = this.incompleteSinceMs
  }

  /** The tenant is retired, and has no retained messages here. */
  forget(tenant: TenantPeers): void {
    this.ownersByTenant.delete(tenant)
    this.storedTenants.delete(tenant.space.tenant)
  }

  /** `wasOffline`: the other groups may have used another layout meanwhile. */
  follow(layout: RetainedLayout | undefined, wasOffline: boolean): void {
    if (layout?.id === this.layout?.id && !wasOffline) return
    const { callers, peers, statesByGroup, time, writes } = this
    const others = layout?.groupIds.filter((groupId) => groupId !== this.groupId) ?? []
    this.layout = layout
    for (const groupId of [...callers.keys()])
      if (!others.includes(groupId)) callers.delete(groupId) && statesByGroup.delete(groupId)
    for (const groupId of others) {
      if (!callers.has(groupId)) callers.set(groupId, new RetainedCaller(groupId, time, this))
      callers.get(groupId)?.reset(this.layoutId)
      if (wasOffline) callers.get(groupId)?.reconnect()
    }
    if (wasOffline) statesByGroup.clear()
    this.setSettled(false)
    this.unsettledAtTick = this.ticks
    this.writes = new Set()
    this.dispatchAgain(writes)
    if (layout !== undefined) for (const tenant of this.storedTenants) peers.open(tenant)
    this.handOver()
    this.replan()
  }

  /** `sinceMs` is undefined if every group is online. */
  followOutage(sinceMs: number | undefined): void {
    this.hasOutage = sinceMs !== undefined
    if (sinceMs !== undefined) this.storeIncompleteSince(Math.min(this.incompleteSinceMs, sinceMs))
  }

  calls(groupId: number): boolean {
    return this.callers.has(groupId)
  }

  called(groupId: number, link: NodeLink): NodeLinkHandler {
    return this.callers.get(groupId)?.connected(link) ?? { onFrame: () => {}, onClose: () => {} }
  }

  accept(stream: NodeStream): NodeLinkHandler {
    const host = new RetainedHost(stream, this, this.hosts)
    // The stream can send only once it has its handler.
    this.time.afterTick(() => host.say(this.state(false)))
    return host
  }

  tick(): void {
    this.pages.tick()
    this.readers.tick()
    // A group that restores its sessions publishes their wills afterwards, however long that takes.
    if (this.isAnyGroupStarting()) this.order.watch()
    this.order.tick()
    this.ticks++
    if (!this.isSettled) this.incompleteSinceMs = Math.min(this.incompleteSinceMs, this.time.nowMs())
    else if (!this.hasOutage && Number.isFinite(this.incompleteSinceMs)) this.storeIncompleteSince(undefined)
    this.warnOfDrops()
    if (!this.isSettled && this.ticks === this.unsettledAtTick + settleTicks) this.readers.wakeAll()
  }

  stop(): void {
    this.handover?.stop()
    for (const write of this.writes) write.done?.(stopped, false)
    this.writes.clear()
  }

  // --- for the links and the handover

  withStore(tenant: string, use: (retained: Retained) => void): void {
    this.peers.withTenant(tenant, ({ space }) => use(space.retained))
  }

  withStores(use: (stores: ReadonlyArray<readonly [string, Retained]>) => void): void {
    let open = this.storedTenants.size + 1
    const opened = () => --open === 0 && use(Array.from(this.peers.tenants(), ({ space }) => [space.tenant, space.retained]))
    for (const tenant of this.storedTenants) this.peers.withTenant(tenant, opened)
    opened()
  }

  merge(groupId: number, tenant: string, batch: Buffer, done: () => void): void {
    this.callers.get(groupId)?.merge(tenant, batch, done)
  }

  stated(groupId: number, state: State): void {
    const before = this.statesByGroup.get(groupId)
    this.statesByGroup.set(groupId, state)
    // The group may have come back with an empty or older disk, and this one has the other copies.
    if (before !== undefined && before.start !== state.start && this.layout?.hasSecondCopies === true) this.handOver()
    // Pages that the owners gave earlier may lack what that group drops now.
    if (state.isDropping && !this.isSettled) this.replan()
    this.checkSettled()
  }

  written(writes: ReadonlyArray<Write>, { failure, refused, tooLarge }: Written): void {
    const error = failure && definiteError(failure)
    writes.forEach((write, index) => {
      this.answered(write, tooLarge?.includes(index) === true ? oversized : error, refused?.includes(index) === true)
    })
  }

  private storeIncompleteSince(sinceMs: number | undefined): void {
    this.incompleteSinceMs = sinceMs ?? Number.POSITIVE_INFINITY
    for (const { store } of this.peers.tenants()) store.incompleteSinceMs = sinceMs
  }

  private isAnyGroupStarting(): boolean {
    for (const groupId of this.callers.keys()) if (this.peers.group(groupId)?.isAwaited === false) return true
    return !this.peers.isRestored
  }

  private state(isDropping: boolean): State {
    const isHandedOver = this.handover?.isHandedOver === true
    return { is: "state", start: this.peers.start, layout: this.layoutId, isHandedOver, isDropping }
  }

  private announce(isDropping = false): void {
    for (const host of this.hosts) host.say(this.state(isDropping))
  }

  private handOver(): void {
    const { layout } = this
    this.handover?.stop()
    this.handover = layout === undefined || layout.groupIds.length === 0 ? undefined : new RetainedHandover(layout, this)
    this.announce()
    this.handover?.start(() => {
      this.announce()
      this.checkSettled()
    })
  }

  private checkSettled(): void {
    const { handover, layoutId } = this
    const hasHandedOver = (state: State | undefined) => state?.layout === layoutId && state.isHandedOver
    const groupIds = [...this.callers.keys()]
    this.setSettled(
      handover?.isHandedOver === true && groupIds.every((groupId) => hasHandedOver(this.statesByGroup.get(groupId)))
    )
    if (!this.isSettled || handover?.hasSurplus !== true) return
    this.announce(true)
    handover.dropSurplus()
  }

  private setSettled(isSettled: boolean): void {
    if (isSettled === this.isSettled) return
    this.isSettled = isSettled
    if (!isSettled) this.unsettledAtTick = this.ticks
    else this.replan()
  }

  private replan(): void {
    this.plan++
    this.readers.wakeAll()
  }

  // --- writes

  private dispatch(write: Write): void {
    const { callers, groupId, layout } = this
    const { message, tenant } = write
    const isRemoval = message.payloadEnd === message.payloadStart
    // Until the handover is complete, reads ask every group, and any of them may have the message that is removed.
    const goesToAll = layout !== undefined && isRemoval && !this.isSettled
    const holders = layout === undefined ? [groupId] : goesToAll ? layout.groupIds : layout.holdersOf(message.topic)
    if (goesToAll) {
      const storedUpTo = this.openRemovals.get(keyOf(write))?.storedUpTo ?? 0
      this.openRemovals.set(keyOf(write), { last: write.operation, storedUpTo })
    }
    this.writes.add(write)
    write.open = holders.length
    const { waitingBytesMax = defaultWaitingBytesMax } = tenant.space.retained.limits
    for (const holder of holders) {
      const caller = callers.get(holder)
      if (caller === undefined) this.writeHere(write)
      else if (caller.waitingBytes < waitingBytesMax) caller.write(tenant.space.tenant, write)
      else this.answered(write, noRoom, false)
    }
  }

  /** Sends the open writes to their holders in a new layout, apart from removals that a later write has overtaken. */
  private dispatchAgain(writes: Iterable<Write>): void {
    const removals = this.openRemovals
    this.openRemovals = new Map()
    for (const write of writes) {
      if (write.operation < (removals.get(keyOf(write))?.storedUpTo ?? 0)) {
        this.finish(write)
        continue
      }
      // The former holder may have stored the preceding write with the same time, and must not win when it hands that over.
      const publishedAtMs = Math.max(write.message.publishedAtMs, this.time.nowMs())
      this.dispatch({ ...write, message: write.message.with({ publishedAtMs }) })
    }
  }

  private writeHere(write: Write): void {
    const { retained, tenant } = write.tenant.space
    const waitedMs = write.dueAtMs === undefined ? 0 : uptimeMsOf(this.time) - write.dueAtMs
    if (!this.order.admit(tenant, retained, write.message, { groupId: this.groupId, waitedMs }))
      return retained.whenDurable((error) => this.answered(write, error, false))
    write.open++
    const isStored = retained.replace(write.message, (error) => this.answered(write, error, false))
    this.answered(write, undefined, !isStored)
  }

  private answered(write: Write, error: StorageError | undefined, isRefused: boolean): void {
    // A client of MQTT 3.1.1 is not told of a refusal, and must not take a removal for stored.
    const isFailedRemoval = isRefused && write.message.payloadEnd === write.message.payloadStart
    write.error ??= isFailedRemoval ? tooManyRemovals : error
    write.isRefused ||= isRefused && !isFailedRemoval
    if (--write.open > 0 || !this.writes.delete(write)) return
    const removal = this.openRemovals.size === 0 ? undefined : this.openRemovals.get(keyOf(write))
    if (removal?.last === write.operation) this.openRemovals.delete(keyOf(write))
    else if (removal !== undefined && write.error === undefined)
      removal.storedUpTo = Math.max(removal.storedUpTo, write.operation)
    this.finish(write)
  }

  private finish(write: Write): void {
    write.tenant.retainedWriteCount--
    this.peers.barrier.end(write.operation)
    if (write.done !== undefined) return write.done(write.error, write.isRefused)
    const { error, message, tenant } = write
    // The publisher of a QoS 0 message cannot be told.
    if (error === noRoom || error === tooManyRemovals) this.noteDropped(tenant, message, error)
  }

  private noteDropped(tenant: TenantPeers, message: Message, error: StorageError): void {
    this.peers.counters.dropped++
    this.drops = { count: (this.drops?.count ?? 0) + 1, tenant: tenant.space.tenant, topic: message.topic, why: error.message }
  }

  private warnOfDrops(): void {
    if (this.drops === undefined || this.ticks < this.warnedAtTick + warnTicks) return
    const { why, ...fields } = this.drops
    this.warn(`retained messages were not stored: ${why}`, fields)
    this.drops = undefined
    this.warnedAtTick = this.ticks
  }

  // --- for a tenant

  private groupsFor(filter: string): ReadonlyArray<number> | undefined {
    const { groupId, isSettled, layout } = this
    if (layout === undefined) return [groupId]
    if (!isSettled && this.ticks < this.unsettledAtTick + settleTicks) return undefined
    const groupIds = isSettled ? layout.ownersOf(filter) : layout.groupIds
    const hasOwn = !isSettled || filter.startsWith("$SYS/")
    return hasOwn && !groupIds.includes(groupId) ? [...groupIds, groupId] : groupIds
  }

  private ownersOf(tenant: TenantPeers): RetainedOwners {
    const { pages, peers, readers, time } = this
    const { retained, tenant: name } = tenant.space
    const cluster = this
    let liveAtTick = Number.NEGATIVE_INFINITY
    const liveAtTickByShape = new Float64Array(shapeBuckets).fill(liveAtTick)
    const host: CursorHost = {
      get plan() {
        return cluster.plan
      },
      whenRouted: (filter, done) => {
        const matchedAtTick = hasWildcard(filter) ? liveAtTick : liveAtTickByShape[shapeHashOf(filter) % shapeBuckets]
        // The other groups may know the filter already. An empty change makes them finish their writes all the same.
        if (this.ticks - matchedAtTick < recentTicks) peers.markRoutes(tenant)
        peers.whenTold(done)
      },
      groupsFor: (filter) => this.groupsFor(filter),
      read: (groupId, request, done) =>
        groupId === this.groupId ? pages.read(retained, request, true, done) : this.callers.get(groupId)?.read(request, done),
      isSuperseded: (message, since) => readers.isSuperseded(name, message, since),
      isExpired: (message) => message.expiresAtMs !== 0 && message.isExpired(time.nowMs()),
      used: (cursor, bytes) => readers.used(cursor, bytes),
      released: (cursor) => readers.released(cursor)
    }
    return {
      get isSettled() {
        return cluster.isSettled
      },
      get removalsNeededSinceMs() {
        return cluster.hasOutage ? cluster.incompleteSinceMs - outageMarginMs : 0
      },
      write: (message, done, waitedMs = 0) => {
        tenant.retainedWriteCount++
        const dueAtMs = waitedMs > 0 ? uptimeMsOf(time) - waitedMs : undefined
        const operation = peers.barrier.begin()
        this.dispatch({ tenant, message, done, dueAtMs, operation, open: 0, error: undefined, isRefused: false })
      },
      noteDropped: (message, error) => this.noteDropped(tenant, message, error),
      noteLive: (message) => {
        // A node's own figures have no owner to reach.
        if (!isNodeFigure(message.topic)) liveAtTick = liveAtTickByShape[shapeHashOf(message.topic) % shapeBuckets] = this.ticks
        readers.noteLive(name, message)
      },
      find: (filter, position = 0) => new MergedCursor(host, name, filter, position, { mark: readers.mark, atMs: time.nowMs() })
    }
  }
}
