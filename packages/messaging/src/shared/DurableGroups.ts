/**
 * The shared groups of a tenant, and the feeds of those whose members' sessions outlive their connections.
 */
import { placeKey } from "./core/GroupRecords.js"
import { type StoredGroup, unreadRanges } from "./core/StoredGroup.js"
import type { GroupPlace, Holder } from "../subscribers/GroupSnapshot.js"
import { isTransferHolder } from "./GroupOverflow.js"
import type { GroupStore } from "./GroupStore.js"
import { groupBacklogOf, writeCostOf } from "../log/FeedBacklog.js"
import type { FeedReader, LogFeed } from "../log/LogFeed.js"
import { heldMessagesPerRecord, isWorthSaving } from "../log/LogGrowth.js"
import type { MessageLog } from "../log/MessageLog.js"
import type { SharedGroup, SharedStrategy } from "../subscribers/SharedGroup.js"

/** What they need of the tenant's space. */
export interface GroupSurroundings {
  readonly log: MessageLog
  readonly groupStore: GroupStore
  readonly counters: { sharedDropped: number }
  isFinalized(): boolean
  createFeed<M>(reader: FeedReader<M>, positions: ReadonlyArray<number>): LogFeed<M>
}

export class DurableGroups {
  private readonly groups = new Set<SharedGroup>()
  private readonly feedsByGroup = new Map<SharedGroup, LogFeed<SharedGroup>>()
  /** The ends of the log when all groups were last saved. */
  private savedEnds: ReadonlyArray<number> = []
  /** False until those who were here before have said what they still need. */
  isRestored = false

  constructor(private readonly space: GroupSurroundings) {}

  configure(strategy: SharedStrategy): void {
    for (const group of this.groups) group.strategy = strategy
  }

  values(): Iterable<SharedGroup> {
    return this.groups
  }

  add(group: SharedGroup): void {
    this.groups.add(group)
  }

  /** A member joined or left: a group that is durable has a feed, from the end of the log on. */
  feed(group: SharedGroup): void {
    group.refresh()
    if (!this.isRestored) return
    if (group.durable && group.feed === undefined) this.begin(group, this.space.log.ends())
    else group.pump()
  }

  /** It has no members any more. */
  remove(group: SharedGroup): void {
    this.groups.delete(group)
    if (group.feed === undefined) return
    group.feed.close()
    group.feed = undefined
    this.feedsByGroup.delete(group)
    this.space.log.release(group)
    this.space.groupStore.retire(group, this.space.log.ends())
  }

  /** As `TenantSpace.claim`. */
  claim(group: SharedGroup, source: number, offset: number, holder: Holder): "known" | "unknown" | "another's" {
    const stored = this.space.groupStore.stored(group)
    const place = stored?.placesByKey.get(placeKey(source, offset))
    if (place === undefined && offset < (stored?.positions[source] ?? 0)) return "known"
    const found = place?.holder
    if (found !== undefined && (found.clientId !== holder.clientId || found.incarnation !== holder.incarnation))
      return "another's"
    group.claim(source, offset, holder)
    return found === undefined ? "unknown" : "known"
  }

  /** A session has come with a planned move, and has the message in flight at QoS 1. Returns false if the group will read it again. */
  keepOutstanding(group: SharedGroup, source: number, offset: number): boolean {
    const stored = this.space.groupStore.stored(group)
    const isKnown = stored?.placesByKey.has(placeKey(source, offset)) === true && offset < (stored.positions[source] ?? 0)
    if (isKnown) group.keepOutstanding(source, offset)
    return isKnown
  }

  /** All go on from before a restart. */
  restore(isBegun: (holder: Holder) => boolean): void {
    this.isRestored = true
    for (const group of this.groups) this.restoreGroup(group, isBegun)
    this.space.groupStore.started()
  }

  /** Saves the groups that have made progress. */
  save(): void {
    if (this.saveAllIfCheap()) return
    for (const group of this.feedsByGroup.keys()) if (!group.isUnchanged) this.space.groupStore.save(group)
  }

  /** A group that waits for a worker makes no progress, but a restart must read the log from the end of its stored backlog. */
  saveAll(): void {
    const { groupStore, log } = this.space
    this.savedEnds = log.counts.map((_, source) => log.dispatched(source))
    for (const [group, feed] of this.feedsByGroup) if (!group.isUnchanged || !feed.isCurrent) groupStore.save(group)
  }

  /** Returns false if the log has grown too little since the last `saveAll`. */
  saveAllIfCheap(): boolean {
    const growth = this.space.log.growthSince(this.savedEnds)
    let cost = 0
    for (const [group, feed] of this.feedsByGroup) {
      cost += writeCostOf(feed) + (group.outstandingCount + feed.queuedCount) / heldMessagesPerRecord
      if (!isWorthSaving(growth, cost)) return false
    }
    this.saveAll()
    return true
  }

  private restoreGroup(group: SharedGroup, isBegun: (holder: Holder) => boolean): void {
    if (!group.durable) return
    const stored = this.space.groupStore.stored(group)
    const positions = stored?.positions ?? group.since
    const unheld: Array<{ readonly source: number; readonly offset: number }> = []
    const transfers: Array<GroupPlace> = []
    for (const { source, offset, holder } of stored?.placesByKey.values() ?? []) {
      if (group.isClaimed(source, offset)) continue
      const isRead = offset < (positions[source] ?? 0)
      if (holder !== undefined && isTransferHolder(holder)) {
        transfers.push({ source, offset, holder })
        if (isRead) group.claim(source, offset, holder)
        else group.pass(source, offset, holder)
      } else if (holder === undefined || !isBegun(holder)) {
        if (isRead) unheld.push({ source, offset })
      } else if (!isRead) {
        group.pass(source, offset, holder)
      }
    }
    if (transfers.length > 0) group.overflow?.resolve(transfers)
    this.begin(group, positions, stored)
    group.recover(unheld)
  }

  private begin(group: SharedGroup, positions: ReadonlyArray<number>, stored?: StoredGroup): void {
    const { counters, groupStore, log } = this.space
    const reader: FeedReader<SharedGroup> = {
      get capacity() {
        return group.capacity
      },
      accept: (entry) => group.accept(entry),
      lost: (count) => {
        counters.sharedDropped += count
      }
    }
    const feed = this.space.createFeed(reader, positions)
    if (stored?.backlog !== undefined) {
      for (const [source, { knownEnd }] of stored.backlog.entries())
        feed.narrow(source, positions[source], knownEnd, unreadRanges(stored, source))
    }
    feed.narrowTail([group.filter])
    group.feed = feed
    this.feedsByGroup.set(group, feed)
    log.hold(group)
    groupStore.keep(group, () => ({
      ...group.snapshot(feed),
      backlog: this.space.isFinalized() ? groupBacklogOf(feed, log) : undefined
    }))
    feed.attach()
  }
}
