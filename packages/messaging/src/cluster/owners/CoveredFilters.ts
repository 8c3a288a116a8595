/**
 * Divides a tenant's subscriptions in this shard group into those that all groups learn, and exact filters that only their owners learn.
 *
 * Invariant: every subscription counts in `OwnRoutes`, either under its own filter or under its shape, which is then its *cover*.
 * A covered filter also counts under its spelling, if it has one, so that AMQP publishers can find its topic.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { RouteWatcher } from "../../routing/core/RouteTable.js"
import type { OwnRoutes, ToldGroup } from "../core/OwnRoutes.js"
import { FrequentShapes } from "./FrequentShapes.js"
import { slotOf } from "./OwnerLayout.js"
import { shapeOf, spellingOf } from "./shapeOf.js"

/** The first subscriptions of a shape are announced to all groups. So few cost less than the questions of their publishers would. */
export const announcedPerShapeMax = 8

/** Each spelling costs the AMQP publishers of all groups a look at their messages. Filters with further spellings are announced instead. */
export const spellingsPerShapeMax = 8

export interface CoveredFilter {
  readonly filter: string
  readonly slot: number
  readonly spelling: string | undefined
  live: number
  stored: number
  /** The latest change for its owner has added it. */
  isRegistered: boolean
  /** It is announced to all groups too, because its owner did not confirm it in time. */
  isAnnounced: boolean
}

export interface CoverHost {
  /** Whether the cluster has owners. */
  readonly hasOwners: boolean
  readonly time: Pick<Time, "after">
  /** The filters have changes to `take`. A removal is not urgent, because a surplus message is only dropped. */
  mark(filters: CoveredFilters, isUrgent: boolean): void
}

const hasSubscribers = ({ live, stored }: CoveredFilter): boolean => live + stored > 0

export class CoveredFilters implements RouteWatcher {
  /** By slot, so that the filters of one owner are found without a pass over all. */
  private readonly filtersBySlot = new Map<number, Map<string, CoveredFilter>>()
  private readonly countsByShape = new LargeMap<string, number>()
  /** The number of covered filters and holds, by shape and spelling. */
  private readonly spellingsByShape = new LargeMap<string, Map<string, number>>()
  private readonly changed = new Set<CoveredFilter>()
  private readonly frequent: FrequentShapes

  constructor(
    readonly tenant: string,
    private readonly own: OwnRoutes,
    private readonly host: CoverHost
  ) {
    this.frequent = new FrequentShapes(host.time, announcedPerShapeMax, (held, by) => {
      own.covered(held, false, by)
      if (held.includes(".+")) this.countSpelling(held, by)
    })
  }

  get isEmpty(): boolean {
    return this.filtersBySlot.size === 0
  }

  subscribed(filter: string, isStored: boolean, by: 1 | -1): void {
    const { own } = this
    const shape = shapeOf(filter)
    if (shape === undefined) return own.subscribed(filter, isStored, by)
    const count = (this.countsByShape.get(shape) ?? 0) + by
    if (count === 0) this.countsByShape.delete(shape)
    else this.countsByShape.set(shape, count)
    const slot = slotOf(filter)
    let covered = this.filtersBySlot.get(slot)?.get(filter)
    const spelling = spellingOf(filter, shape)
    if (covered === undefined && by === 1 && this.host.hasOwners && !own.has(filter) && this.hasRoom(shape, spelling)) {
      if (spelling !== undefined) this.frequent.note(spelling)
      if (this.frequent.note(shape) || count > announcedPerShapeMax) covered = this.add(filter, slot, spelling)
    }
    if (covered === undefined || covered.isAnnounced) own.subscribed(filter, isStored, by)
    if (covered === undefined) return
    if (isStored) covered.stored += by
    else covered.live += by
    own.covered(shape, isStored, by)
    if (spelling !== undefined) own.covered(spelling, isStored, by)
    if (covered.isRegistered === hasSubscribers(covered)) return
    this.changed.add(covered)
    this.host.mark(this, by === 1)
  }

  bound(filter: string, by: 1 | -1): void {
    this.own.subscribed(filter, true, by)
  }

  grouped(group: ToldGroup): void {
    this.own.grouped(group)
  }

  /** Returns the filters whose `isRegistered` has changed since the last call. */
  take(): ReadonlyArray<CoveredFilter> {
    const changes: Array<CoveredFilter> = []
    for (const covered of this.changed) {
      const isWanted = hasSubscribers(covered)
      if (isWanted !== covered.isRegistered) changes.push(covered)
      covered.isRegistered = isWanted
      if (!isWanted) this.remove(covered)
    }
    this.changed.clear()
    return changes
  }

  /** From now on, all groups learn the filter itself. */
  announce(covered: CoveredFilter): void {
    if (covered.isAnnounced) return
    covered.isAnnounced = true
    if (covered.live > 0) this.own.subscribed(covered.filter, false, covered.live)
    if (covered.stored > 0) this.own.subscribed(covered.filter, true, covered.stored)
  }

  /** The filters that were taken. The iteration may go on across changes. */
  *registered(isChosen: (slot: number) => boolean): Generator<string> {
    for (const [slot, filters] of this.filtersBySlot) {
      if (isChosen(slot)) for (const { filter, isRegistered } of filters.values()) if (isRegistered) yield filter
    }
  }

  stop(): void {
    this.frequent.stop()
  }

  private hasRoom(shape: string, spelling: string | undefined): boolean {
    if (spelling === undefined) return true
    const counts = this.spellingsByShape.get(shape)
    return counts === undefined || counts.has(spelling) || counts.size < spellingsPerShapeMax
  }

  private countSpelling(spelling: string, by: 1 | -1): void {
    const shape = spelling.replaceAll(".+", "")
    const counts = this.spellingsByShape.get(shape) ?? new Map<string, number>()
    const count = (counts.get(spelling) ?? 0) + by
    if (count === 0) counts.delete(spelling)
    else counts.set(spelling, count)
    if (counts.size === 0) this.spellingsByShape.delete(shape)
    else this.spellingsByShape.set(shape, counts)
  }

  private add(filter: string, slot: number, spelling: string | undefined): CoveredFilter {
    if (spelling !== undefined) this.countSpelling(spelling, 1)
    const covered = { filter, slot, spelling, live: 0, stored: 0, isRegistered: false, isAnnounced: false }
    this.filtersBySlot.set(slot, (this.filtersBySlot.get(slot) ?? new Map<string, CoveredFilter>()).set(filter, covered))
    return covered
  }

  private remove({ filter, slot, spelling }: CoveredFilter): void {
    if (spelling !== undefined) this.countSpelling(spelling, -1)
    const filters = this.filtersBySlot.get(slot)
    if (filters?.delete(filter) === true && filters.size === 0) this.filtersBySlot.delete(slot)
  }
}
