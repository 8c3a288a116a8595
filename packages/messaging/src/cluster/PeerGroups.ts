/**
 * The other shard groups of the cluster, as one group sees them: which are online, which tenants it has named to them, and whether it may
 * accept messages. `RouteAnnouncements` sends them its routes, and `WillPlacement` chooses the keepers of its wills.
 *
 * Invariant: publishers of QoS 1 and 2 wait until this group has the routes of every online group, or those have had their time.
 */
import assert from "node:assert"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { Barrier } from "./core/Barrier.js"
import type { Message } from "../messages/Message.js"
import type { Acknowledger } from "../routing/Publish.js"
import type { RetainedOwners } from "../SpacePeers.js"
import type { SpaceParts, TenantSpace } from "../space/TenantSpace.js"
import { oneAfterAnother } from "./oneAfterAnother.js"
import { JoinDeadline } from "./JoinDeadline.js"
import type { KnownGroup } from "./KnownGroup.js"
import type { LogPositions } from "./forwarding/LogName.js"
import { FilterOwners } from "./owners/FilterOwners.js"
import { OwnOutage } from "./OwnOutage.js"
import { PeerCounters, PeerGroup } from "./PeerGroup.js"
import type { GroupRetained, OutgoingLink, PeerGroupsParts } from "./PeerGroupsParts.js"
import type { PeerOrigin } from "./forwarding/PeerInbox.js"
import { type NamedTenant, vacant } from "./links/PeerMessages.js"
import type { PeerStore } from "./PeerStore.js"
import { everyGroup } from "./wills/PeerWills.js"
import { RouteAnnouncements } from "./routes/RouteAnnouncements.js"
import { WillPlacement } from "./wills/WillPlacement.js"
import { PublishGate } from "./PublishGate.js"
import type { Router, RouterMember } from "./routes/Router.js"
import { type TenantHost, TenantPeers } from "./TenantPeers.js"

export class PeerGroups implements TenantHost, RouterMember {
  readonly groupId: number
  readonly start: string
  readonly router: Router
  readonly counters = new PeerCounters()
  readonly namedTenants: Array<NamedTenant> = []
  readonly outbound = new Set<OutgoingLink>()
  /** Tenants that are opening, and writes that must be durable before routes are confirmed. */
  readonly barrier = new Barrier()
  readonly outage: OwnOutage
  readonly gate: PublishGate
  readonly announcements: RouteAnnouncements
  readonly owners: FilterOwners
  private readonly willPlacement: WillPlacement
  /** Sessions are restored, so the other groups may get their routes. */
  isRestored = false
  /** The group is departing, and leaves new messages of the others to its next activation. */
  isDeferring = false
  readonly carried: PeerGroupsParts["carried"]
  private hasOpened = false
  retained: GroupRetained | undefined
  readonly groupsById = new Map<number, PeerGroup>()
  private readonly tenantsByName = new Map<string, TenantPeers>()
  private readonly openingByName = new Map<string, Array<(tenant: TenantPeers) => void>>()
  private readonly changedWills = new Set<TenantPeers>()
  private isMarked = false
  /** Online groups whose routes this one has lacked since it was activated or came back. undefined while it is offline. */
  private missing: Set<number> | undefined
  readonly joinDeadline = new JoinDeadline(() => this.uptimeMs())
  private isOwnOffline = false
  private joining: Array<() => void> = []

  constructor(private readonly parts: PeerGroupsParts) {
    const { time } = parts
    this.groupId = parts.groupId
    this.start = parts.start
    this.carried = parts.carried
    this.router = parts.router
    this.willPlacement = new WillPlacement(time, () => this.tenants())
    this.announcements = new RouteAnnouncements({
      time,
      groupsById: this.groupsById,
      tenantsByName: this.tenantsByName,
      uptimeMs: () => this.uptimeMs(),
      wake: () => this.mark(),
      warn: parts.warn
    })
    this.owners = new FilterOwners({
      groupId: this.groupId,
      start: this.start,
      time,
      tenants: () => this.tenants(),
      memory: (parts.budget ?? noBudget).of.watches,
      hasCaughtUp: () => parts.ownership.hasCaughtUp(this.gate),
      routesOf: (tenant) => this.tenant(tenant)?.space.routes,
      processCount: () => this.announcements.processCount,
      whenSettled: (done) => this.whenSettled(done),
      wake: () => this.mark()
    })
    this.outage = new OwnOutage(time, () => this.tenants())
    this.gate = new PublishGate(parts, this.outage, () => this.look())
  }

  get peerCount(): number {
    return this.groupsById.size
  }

  /** Bytes on their way to other groups. */
  get waitingBytes(): number {
    let bytes = 0
    for (const { queue } of this.groupsById.values()) bytes += queue.sizeBytes
    return bytes
  }

  group(groupId: number): PeerGroup | undefined {
    return this.groupsById.get(groupId)
  }

  tenant(name: string): TenantPeers | undefined {
    return this.tenantsByName.get(name)
  }

  tenants(): IterableIterator<TenantPeers> {
    return this.tenantsByName.values()
  }

  after(delayMs: number, task: () => void): void {
    this.parts.time.after(delayMs, task)
  }

  afterTick(task: () => void): void {
    this.parts.time.afterTick(task)
  }

  // --- membership

  /** Takes what the metadata say of the other groups and of this one. */
  follow(known: ReadonlyArray<KnownGroup>, isOwnOffline: boolean): void {
    const ids = new Set(known.map(({ groupId }) => groupId))
    for (const group of [...this.groupsById.values()]) if (!ids.has(group.groupId)) this.remove(group)
    // This comes first: the routes and wills that this group has of the others are outdated, and nothing below may act on them.
    if (isOwnOffline && !this.isOwnOffline) this.wentOfflineItself()
    const isLowest = known.every(({ groupId, isOffline }) => isOffline || groupId > this.groupId)
    const lost: Array<PeerGroup> = []
    for (const one of known) {
      const group = this.groupsById.get(one.groupId) ?? this.add(one)
      group.isNear = one.isNear
      if (one.isOffline === group.isOffline && one.outage === group.outage) continue
      if (one.isOffline && !group.isOffline) {
        this.wentOffline(group)
        lost.push(group)
      }
      group.isOffline = one.isOffline
      group.outage = one.outage
      for (const tenant of this.tenants()) tenant.follow(group)
    }
    if (isOwnOffline !== this.isOwnOffline) this.joinDeadline.restart()
    this.isOwnOffline = isOwnOffline
    const jobsOf = ({ groupId }: PeerGroup) => Array.from(this.tenants(), ({ wills }) => wills.publish(groupId, isLowest))
    runInSteps("messaging.peer-groups", oneAfterAnother(lost.flatMap(jobsOf)))
    for (const { groupId } of lost) for (const { lastEvents } of this.tenants()) lastEvents.publish(groupId, isLowest)
    this.willPlacement.follow(known)
    this.announcements.confirmed()
    this.look()
  }

  /** Another group says that the cluster goes on without this one. */
  wasFenced(by: PeerGroup): void {
    this.missing?.add(by.groupId)
    this.joinDeadline.restart()
    this.gate.openUntilMs = 0
    this.unsync(by)
  }

  private add({ groupId, isDedicated, isOffline, outage }: KnownGroup): PeerGroup {
    // A group that is created later knows this one from its start, and waits for its confirmations.
    const { counters, missing, parts } = this
    const group = new PeerGroup(groupId, !isDedicated, missing !== undefined, counters, () => this.mark(), parts.limits)
    group.outage = outage
    const inbox = this.carried?.inboxes.find((one) => one.groupId === groupId)
    if (inbox !== undefined) group.inbox.continueFrom(inbox)
    if (isOffline) this.wentOffline(group)
    this.groupsById.set(groupId, group)
    for (const tenant of this.tenants()) tenant.add(group)
    return group
  }

  private wentOffline(group: PeerGroup): void {
    group.wentOffline()
    this.missing?.delete(group.groupId)
    this.router.wentOffline(group.groupId)
  }

  /** The others grant subscriptions without this group from now on, so it learns their routes anew once it is back. */
  private wentOfflineItself(): void {
    this.missing = undefined
    for (const link of this.outbound) link.close("this group is offline")
    for (const group of this.groupsById.values()) {
      this.unsync(group)
      for (const { lastEvents, wills } of this.tenants()) {
        wills.forget(group.groupId)
        lastEvents.forget(group.groupId)
      }
    }
    this.barrier.release()
  }

  private unsync(group: PeerGroup): void {
    if (!group.isSynced) return
    group.isSynced = false
    for (const tenant of this.tenants()) tenant.follow(group)
  }

  private remove(group: PeerGroup): void {
    this.groupsById.delete(group.groupId)
    this.missing?.delete(group.groupId)
    this.router.remove(group.groupId)
    group.wentOffline()
    group.end()
    for (const tenant of this.tenants()) tenant.remove(group)
  }

  willKeeperOf(tenant: string, clientId: string): number {
    return this.willPlacement.keeperOf(tenant, clientId)
  }

  // --- tenants

  /** Opens a tenant among the other groups. `makeSpace` must construct its space with the given `SpaceParts.peersOf`. */
  join(
    store: PeerStore,
    found: ReadonlyArray<PeerOrigin>,
    makeSpace: (peersOf: SpaceParts["peersOf"]) => TenantSpace
  ): TenantSpace {
    const vacantIndex = this.namedTenants.includes(vacant) ? this.namedTenants.indexOf(vacant) : undefined
    const index = vacantIndex ?? this.namedTenants.length
    const space = makeSpace((space) => {
      this.namedTenants[index] = { name: space.tenant, log: store.log }
      const tenant = new TenantPeers(space, index, this, this.router.table(space.tenant), store, found)
      this.tenantsByName.set(space.tenant, tenant)
      return tenant
    })
    const tenant = this.tenantsByName.get(space.tenant)
    assert(tenant !== undefined, "the space was made without its peers")
    this.retained?.opened(tenant)
    for (const { group, welcome } of this.outbound) if (welcome !== undefined) this.renameIfLost(tenant, group, welcome)
    for (const link of this.outbound) link.tell(this.namedTenants[index] as NamedTenant, vacantIndex)
    for (const group of this.groupsById.values()) tenant.add(group)
    const waiting = this.openingByName.get(space.tenant)
    this.openingByName.delete(space.tenant)
    for (const use of waiting ?? []) use(tenant)
    return space
  }

  /** No tenant is idle during an outage, because the returning group must learn which retained messages were removed. */
  isIdle(name: string): boolean {
    const isSteady = this.retained?.isSettled === true && !this.isOwnOffline && this.gate.heldCount === 0
    return isSteady && [...this.groupsById.values()].every(({ isAwaited }) => isAwaited) && this.tenant(name)?.isIdle === true
  }

  retire(name: string): void {
    const tenant = this.tenantsByName.get(name) as TenantPeers
    this.tenantsByName.delete(name)
    tenant.retire()
    this.namedTenants[tenant.index] = vacant
    for (const link of this.outbound) link.retire(name, tenant.index)
    for (const { host } of this.groupsById.values()) host?.forgetIfUnused(name)
    this.retained?.forget(tenant)
    this.owners.forget(name)
    this.router.release(name)
  }

  /** Returns false if the welcome has made a log change its name. All links are then closed, because they have announced the former name. */
  acceptWelcome(group: PeerGroup, welcome: LogPositions): boolean {
    const renamed = [...this.tenants()].filter((tenant) => this.renameIfLost(tenant, group, welcome))
    if (renamed.length > 0) for (const link of this.outbound) link.close("a log has a new name")
    return renamed.length === 0
  }

  private renameIfLost({ index, logName, space }: TenantPeers, { groupId }: PeerGroup, welcome: LogPositions): boolean {
    if (!logName.renameIfLost(groupId, welcome)) return false
    this.namedTenants[index] = { name: space.tenant, log: logName.current }
    this.parts.warn("the MQTT log has lost messages that were not synced", { tenant: space.tenant, readByGroup: groupId })
    return true
  }

  isOpen(name: string): boolean {
    return this.tenantsByName.has(name)
  }

  open(name: string): void {
    if (this.tenantsByName.has(name) || this.openingByName.has(name)) return
    const operation = this.barrier.begin()
    this.openingByName.set(name, [() => this.barrier.end(operation)])
    this.parts.open(name)
  }

  /** Opens the tenant if necessary. Callers are served in order. */
  withTenant(name: string, use: (tenant: TenantPeers) => void): void {
    this.open(name)
    const waiting = this.openingByName.get(name)
    if (waiting === undefined) use(this.tenantsByName.get(name) as TenantPeers)
    else waiting.push(use)
  }

  indexOf(name: string): number {
    return this.tenantsByName.get(name)?.index ?? -1
  }

  /** Adds the committed end of the tenant's log. */
  withEnds(word: NamedTenant): NamedTenant {
    const log = this.tenantsByName.get(word.name)?.space.log
    return log === undefined ? word : { ...word, ends: Array.from({ length: log.sourceCount }, (_, at) => log.dispatched(at)) }
  }

  retainedOwners(tenant: TenantPeers): RetainedOwners | undefined {
    return this.retained?.of(tenant)
  }

  // --- this group's routes and wills

  /** All sessions are restored. `done` is called once this group has the routes of the others, or those have had their time. */
  restored(done: () => void): void {
    // The whole table has only what was flushed. Without the restored sessions in it, the others would drop what waits for them.
    this.announcements.send()
    this.owners.restored()
    this.flush()
    this.isRestored = true
    this.joinDeadline.restart()
    for (const { host } of this.groupsById.values()) host?.welcome()
    this.joining.push(done)
    this.look()
  }

  /** The group has this one's routes, and knows what happened while it was offline. */
  callerSynced(group: PeerGroup): void {
    group.isConfirming = true
    group.wasLost = false
    for (const { wills } of this.tenants()) wills.handedBack(group.groupId)
    this.announcements.confirmed()
  }

  whenTold(goOn: () => void): void {
    const { announcements, owners } = this
    // The owners come first, because the filters that they do not confirm are announced.
    if (owners.registrations.isSettled) announcements.whenConfirmed(goOn)
    else owners.registrations.whenConfirmed(() => announcements.whenConfirmed(goOn))
  }

  markRoutes(tenant: TenantPeers): void {
    this.announcements.mark(tenant)
    this.mark()
  }

  markWills(tenant: TenantPeers): void {
    this.changedWills.add(tenant)
    this.mark()
  }

  private mark(): void {
    if (this.isMarked) return
    this.isMarked = true
    this.parts.time.afterTick(() => this.flush())
  }

  private flush(): void {
    const { changedWills, groupsById } = this
    this.isMarked = false
    for (const { lastEvents, wills } of changedWills) {
      for (const [groupId, word] of [...wills.take(), ...lastEvents.take()]) {
        if (groupId === everyGroup) for (const { host } of groupsById.values()) host?.tell(word)
        else groupsById.get(groupId)?.host?.tell(word)
      }
    }
    if (changedWills.size > 0) changedWills.clear()
    this.announcements.offer()
    this.owners.registrations.offer()
    for (const group of groupsById.values()) group.flush()
  }

  // --- the routes of the others

  whenSettled(done: () => void): void {
    // An offline group cannot finish its writes, and must not hold up the other groups of its process.
    if (this.isOwnOffline) done()
    else this.barrier.wait(done)
  }

  advanced(groupId: number): void {
    for (const link of this.outbound) if (link.group.groupId === groupId) link.checkSynced()
  }

  synced(group: PeerGroup): void {
    const wasSynced = group.isSynced
    group.synced()
    if (!wasSynced) for (const tenant of this.tenants()) tenant.follow(group)
    this.missing?.delete(group.groupId)
    this.look()
  }

  // --- whether this group may accept messages

  get mayBeBehind(): boolean {
    return this.parts.time.nowMs() > this.gate.openUntilMs
  }

  /** The message's time saves reading the clock, but is not enough to hold it: it may come from a clock that was ahead. */
  isHolding({ publishedAtMs, qos }: Message, isWill: boolean): boolean {
    if (this.gate.isBetweenSteps || (!this.hasOpened && this.carried !== undefined)) return true
    return publishedAtMs > this.gate.openUntilMs && this.mayBeBehind && (qos > 0 || isWill || this.joining.length > 0)
  }

  hold(space: TenantSpace, message: Message, acknowledger: Acknowledger | undefined, token: number): void {
    if (!this.gate.hold(space, message, acknowledger, token) && message.qos === 0) this.counters.dropped++
  }

  tick(): void {
    this.look()
    this.owners.tick()
    this.retained?.tick()
  }

  private look(): void {
    const nowMs = this.uptimeMs()
    if (this.missing === undefined && !this.isOwnOffline) {
      this.missing = new Set([...this.groupsById.values()].flatMap(({ groupId, isOffline }) => (isOffline ? [] : groupId)))
    }
    const { missing } = this
    const isCertain = missing !== undefined && (missing.size === 0 || this.joinDeadline.isOver)
    const isOpen = this.gate.renew(isCertain && this.isRestored)
    this.hasOpened ||= isOpen
    if (isCertain && this.joining.length > 0) {
      const groups = [...missing].join(" ")
      if (missing.size > 0)
        this.parts.warn("other shard groups have not sent their subscriptions; continuing without them", { groups })
      this.outage.sessionsRestored()
      for (const done of this.joining.splice(0)) done()
    }
    if (isOpen) this.gate.release()
    this.announcements.expire(nowMs)
  }

  uptimeMs(): number {
    const { time } = this.parts
    return time.uptimeMs()
  }

  stop(): void {
    this.router.leave(this)
    this.announcements.stop()
    this.owners.stop()
    for (const tenant of this.tenants()) tenant.stop() // Must come first: see `WillRecords.stop`.
    for (const group of this.groupsById.values()) group.end()
    this.barrier.release()
  }
}
