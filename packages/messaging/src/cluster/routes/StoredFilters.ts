/**
 * The stored filters of other groups, as memory holds them. There may be a million, so they are loaded in steps before the tenant joins.
 *
 * Invariant: once `route` has finished, and while the group has its source, `table` holds exactly the group's filters.
 */
import { LargeSet } from "../../collections/LargeSet.js"
import { storedKind } from "../core/OwnRoutes.js"
import { PeerTable, RouteSource } from "../core/PeerTable.js"

export const everything = "#"

export class StoredFilters {
  readonly table = new PeerTable()
  readonly sourcesByGroup = new Map<number, RouteSource>()
  private readonly filtersByGroup = new Map<number, LargeSet<string>>()

  of(groupId: number): LargeSet<string> {
    let filters = this.filtersByGroup.get(groupId)
    if (filters === undefined) this.filtersByGroup.set(groupId, (filters = new LargeSet()))
    return filters
  }

  /** Reads the rows of the store, one in each step. A group that gets every message needs no routes. */
  *open(rows: Iterable<readonly [groupId: number, filter: string, ...unknown[]]>): Generator<void> {
    for (const [groupId, filter] of rows) yield this.of(groupId).add(filter)
    for (const [groupId, filters] of this.filtersByGroup) if (!filters.has(everything)) yield* this.route(groupId)
  }

  /** Adds the group's filters to the table, one in each step. Returns false if the source was retired meanwhile. */
  *route(groupId: number): Generator<void, boolean> {
    const source = new RouteSource(groupId)
    this.sourcesByGroup.set(groupId, source)
    for (const filter of this.of(groupId)) {
      yield this.table.set(source, filter, storedKind)
      if (source.isRetired) return false
    }
    return true
  }
}
