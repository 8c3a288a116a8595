/**
 * Which messages one tenant keeps for a group whose routes this group does not have, such as one that was already offline at this group's start.
 *
 * While another group is online, the store holds only the filter `#` for it. When it goes offline, its stored subscriptions replace that.
 * So a restart during a long outage does not keep every message, and a subscription costs no write in other groups.
 *
 * Invariant: the filters in the store cover the group's stored subscriptions.
 */
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Barrier } from "../core/Barrier.js"
import type { LargeSet } from "../../collections/LargeSet.js"
import type { PeerTable } from "../core/PeerTable.js"
import type { TenantSpace } from "../../space/TenantSpace.js"
import type { PeerGroup } from "../PeerGroup.js"
import type { PeerStore } from "../PeerStore.js"
import { everything, type StoredFilters } from "./StoredFilters.js"

const stepsPerRound = 2000

export class OfflineFilters {
  /** The stored filters of the groups whose routes are missing. */
  readonly table: PeerTable
  /** Those of these groups that get every message. */
  readonly unknown = new Set<number>()
  private readonly stored: StoredFilters
  private readonly tasksByGroup = new Map<number, Iterator<void>>()

  constructor(
    private readonly space: TenantSpace,
    private readonly store: PeerStore,
    private readonly routes: PeerTable,
    private readonly barrier: Barrier,
    /** The table has the routes of another group now. */
    private readonly loaded: () => void = () => {}
  ) {
    this.stored = store.storedFilters
    this.table = this.stored.table
  }

  /** To be called when the group appears, goes offline, returns, or its `isSynced` changes. */
  follow({ groupId, hasSubscribers, isOffline, isSynced, outage }: PeerGroup): void {
    if (!hasSubscribers) return
    const filters = this.filtersOf(groupId)
    const isNew = this.store.position(groupId) === undefined
    // The group may have returned and granted subscriptions while this one was down.
    const isOutdated = !isSynced && this.store.outage(groupId) !== outage
    if ((isNew || isOutdated || !isOffline) && !filters.has(everything)) {
      const operation = this.barrier.begin()
      this.add(groupId, everything)
      this.store.whenWritten(() => this.barrier.end(operation))
    }
    const needsRoutes = !isSynced && !filters.has(everything)
    if (!needsRoutes || !this.stored.sourcesByGroup.has(groupId)) {
      this.forget(groupId)
      if (needsRoutes) runInSteps("messaging.offline-filters", this.load(groupId))
      else if (!isSynced) this.unknown.add(groupId)
    }
    if (!isOffline) this.run(groupId, this.removeAllBut(groupId, everything))
    else if (isSynced) this.run(groupId, this.save(groupId, outage))
    this.space.routes.invalidate()
  }

  /** The group has left the cluster. */
  remove(groupId: number): void {
    this.forget(groupId)
    this.store.setOutage(groupId, undefined)
    this.run(groupId, this.removeAllBut(groupId, undefined))
  }

  /** The group gets every message until its routes are complete. The steps wait for no write, because a group that is cut off finishes none. */
  private *load(groupId: number): Generator<void> {
    this.unknown.add(groupId)
    if (!(yield* this.stored.route(groupId))) return
    this.unknown.delete(groupId)
    this.space.routes.invalidate()
    this.loaded()
  }

  private forget(groupId: number): void {
    const source = this.stored.sourcesByGroup.get(groupId)
    this.tasksByGroup.delete(groupId)
    this.unknown.delete(groupId)
    this.stored.sourcesByGroup.delete(groupId)
    if (source === undefined) return
    source.isRetired = true
    this.run(-groupId, this.table.sweep())
  }

  private *save(groupId: number, outage: string | undefined): Generator<void> {
    let wantsEverything = false
    for (const filter of this.routes.storedFilters(groupId)) {
      if (filter === everything) wantsEverything = true
      else if (filter !== undefined && !this.filtersOf(groupId).has(filter)) this.add(groupId, filter)
      yield
    }
    this.store.setOutage(groupId, outage)
    if (wantsEverything) return
    const task = this.tasksByGroup.get(groupId)
    this.store.whenWritten(() => {
      if (this.tasksByGroup.get(groupId) === task) this.delete(groupId, everything)
    })
  }

  private *removeAllBut(groupId: number, kept: string | undefined): Generator<void> {
    for (const filter of this.filtersOf(groupId)) {
      if (filter !== kept) this.delete(groupId, filter)
      yield
    }
  }

  /** Runs the task in rounds, each once all earlier writes are durable. The next task with that key ends it. */
  private run(key: number, task: Iterator<void>): void {
    this.tasksByGroup.set(key, task)
    const round = () => {
      if (this.tasksByGroup.get(key) !== task) return
      for (let step = 0; step < stepsPerRound; step++) if (task.next().done === true) return
      this.store.whenWritten(() => this.space.time.afterTick(round))
    }
    this.store.whenWritten(round)
  }

  private add(groupId: number, filter: string): void {
    this.filtersOf(groupId).add(filter)
    // The record's format requires offsets, although only the group's position in the log decides what is forwarded.
    this.store.setFilter(groupId, filter, this.store.position(groupId) ?? this.space.log.ends())
  }

  private delete(groupId: number, filter: string): void {
    if (this.filtersOf(groupId).delete(filter)) this.store.setFilter(groupId, filter, undefined)
  }

  private filtersOf(groupId: number): LargeSet<string> {
    return this.stored.of(groupId)
  }
}
