/**
 * The filters that shard groups have reported for one tenant. A process has one table for each tenant, which all its groups read.
 *
 * A filter that one group reported costs its key and one reference: the interests of a source are shared by all its filters.
 */
import { type KeyFilters, KeyFilterTree } from "../../topics/core/KeyFilterTree.js"
import { isNodeFigure, keyPrefix } from "../../topics/core/TopicFilter.js"
import { topicOfKey } from "@effectmq/schemas/RoutingKey"
import { coverKind, exclusivePrefix, groupPrefix, storedKind, withoutWait } from "./OwnRoutes.js"

export interface Interest {
  readonly source: RouteSource
  /** As in `OwnRoutes`, and never 0. */
  readonly kinds: number
}

/** One report of a group's whole table, with the changes that followed it. */
export class RouteSource {
  /** The group has gone offline since. Only its stored subscriptions are left. */
  isOffline = false
  /** The group has been activated anew since, so the members of its shared subscriptions are no longer connected. */
  hasRestarted = false
  /** A newer report has replaced it. Its filters no longer match, and `sweep` removes them. */
  isRetired = false
  private readonly usual: ReadonlyArray<Interest> = [1, 2, 3, 4, 5, 6, 7].map((kinds) => ({ source: this, kinds }))

  constructor(
    readonly groupId: number,
    /** Higher in a newer report. */
    readonly sequence = 0,
    /** Identifies the activation of the group. */
    readonly start = ""
  ) {}

  interest(kinds: number): Interest {
    return this.usual[kinds - 1] ?? { source: this, kinds }
  }
}

/** The kinds of subscribers that there are now. */
export const kindsOf = ({ kinds, source }: Interest): number =>
  source.isRetired ? 0 : source.isOffline ? kinds & storedKind : kinds

/** Whether the interest, which is not in a shared subscription, is only a cover. */
export const isCover = ({ kinds }: Interest): boolean => (kinds & coverKind) !== 0

/** The filter of a shared subscription; undefined if the text is not one. */
export const filterOfGroup = (text: string): string | undefined =>
  text.startsWith(groupPrefix) ? text.slice(text.indexOf("/", groupPrefix.length) + 1) : undefined

export interface SharedInterest {
  /** As `groupKey`. */
  readonly key: string
  interests: ReadonlyArray<Interest>
}

export interface TableListener {
  changed(filter: string, groupId: number, kinds: number): void
  /** Only the reported wait of a shared subscription has changed, so all routes stay valid. `key` is its `groupKey`. */
  waitChanged?(key: string): void
  /** Any route may have changed. */
  invalidated(): void
}

type Interests = Interest | ReadonlyArray<Interest>

const none: ReadonlyArray<Interest> = []
const listOf = (interests: Interests | undefined): ReadonlyArray<Interest> =>
  interests === undefined ? none : "source" in interests ? [interests] : interests

const replaced = (interests: ReadonlyArray<Interest>, source: RouteSource, kinds: number): ReadonlyArray<Interest> => {
  const others = interests.filter((one) => one.source !== source && !one.source.isRetired)
  return kinds === 0 ? others : others.concat(source.interest(kinds))
}

export class PeerTable {
  readonly listeners = new Set<TableListener>()
  /** Some group has reported a cover, which may have ended since. */
  mayHaveCovers = false
  private readonly filters = new KeyFilterTree<Interests>()
  private readonly sharedByFilter = new KeyFilterTree<Map<string, SharedInterest>>()

  get size(): number {
    return this.filters.size
  }

  /** With `kinds` 0, the group has no subscriber for the filter any more. */
  set(source: RouteSource, filter: string, kinds: number): void {
    const before = this.filters.get(filter)
    this.mayHaveCovers ||= (kinds & coverKind) !== 0 && !filter.startsWith(groupPrefix)
    if (before === undefined && kinds !== 0 && !filter.startsWith(groupPrefix)) this.filters.set(filter, source.interest(kinds))
    else this.put(filter, replaced(listOf(before), source, kinds))
    const isOnlyWait =
      filter.startsWith(groupPrefix) &&
      listOf(before).some((one) => one.source === source && one.kinds !== kinds && withoutWait(one.kinds) === withoutWait(kinds))
    for (const listener of this.listeners) {
      if (isOnlyWait) listener.waitChanged?.(filter.slice(groupPrefix.length))
      else listener.changed(filter, source.groupId, kinds)
    }
  }

  /** Visits the interests in all filters that match the topic, apart from shared subscriptions. */
  match(topic: string, visit: (interest: Interest) => void): void {
    if (topic.startsWith(groupPrefix)) return
    this.filters.match(topic, (interests) => ("source" in interests ? visit(interests) : interests.forEach(visit)))
  }

  /** The covers that groups have reported for the shape. */
  coversOf(shape: string): ReadonlyArray<Interest> {
    return listOf(this.filters.get(shape)).filter((one) => isCover(one) && kindsOf(one) !== 0)
  }

  /** Visits the interests in the binding keys that match the routing key of a topic with a dot. */
  matchKey(topic: string, visit: (interest: Interest) => void): void {
    if (topic.includes(".") && !isNodeFigure(topic)) this.match(keyPrefix + topicOfKey(topic), visit)
  }

  /** The filters of other groups than `groupId` that take messages with a routing key. */
  keyFiltersBeside(groupId: number): ReadonlyArray<KeyFilters> {
    const isWanted = (filter: string): boolean =>
      listOf(this.filters.get(filter)).some((one) => one.source.groupId !== groupId && kindsOf(one) !== 0)
    const plain: KeyFilters = {
      dottedFiltersOf: (topic) => {
        const filters = this.filters.dottedFiltersOf(topic)
        return filters.length === 0 ? filters : filters.filter((filter) => !this.isSpelling(filter))
      },
      filtersOf: (topic) => this.filters.filtersOf(topic).filter(isWanted)
    }
    return [plain, this.sharedByFilter]
  }

  /** The spellings of covers that match a routing key. `plainTopic` is the key with a slash for each dot. */
  spellingsOf(plainTopic: string): ReadonlyArray<string> {
    const filters = this.filters.dottedFiltersOf(plainTopic)
    return filters.length === 0 ? filters : filters.filter((filter) => this.isSpelling(filter))
  }

  /** The reports that contain the filter, and have subscribers for it now. */
  sourcesOf(filter: string): ReadonlyArray<RouteSource> {
    return listOf(this.filters.get(filter)).flatMap((one) => (kindsOf(one) === 0 ? [] : one.source))
  }

  matchShared(topic: string, visit: (shared: SharedInterest) => void): void {
    if (this.sharedByFilter.size > 0) this.sharedByFilter.match(topic, (byKey) => byKey.forEach(visit))
  }

  /** `key` is the subscription's `groupKey`. */
  shared(key: string): SharedInterest | undefined {
    return this.sharedByFilter.get(key.slice(key.indexOf("/") + 1))?.get(key)
  }

  /** Whether a client of another group than `groupId` has the filter to itself. */
  isExclusive(filter: string, groupId: number): boolean {
    return listOf(this.filters.get(exclusivePrefix + filter)).some((one) => one.source.groupId !== groupId && kindsOf(one) !== 0)
  }

  /** The reports of groups in which a client has the filter to itself. */
  exclusiveSources(filter: string): Set<RouteSource> {
    return new Set(listOf(this.filters.get(exclusivePrefix + filter)).map(({ source }) => source))
  }

  /** Yields once for every filter: its text if the group stores messages for it, and otherwise undefined. */
  *storedFilters(groupId: number): Generator<string | undefined> {
    const isStored = (one: Interest) => one.source.groupId === groupId && (kindsOf(one) & storedKind) !== 0
    for (const [filter, interests] of this.filters.entries()) yield listOf(interests).some(isStored) ? filter : undefined
  }

  /** Removes the filters of retired sources, one for each step. */
  *sweep(): Generator<void> {
    for (const [filter, interests] of this.filters.entries()) {
      const all = listOf(interests)
      const kept = all.filter(({ source }) => !source.isRetired)
      if (kept.length < all.length) this.put(filter, kept)
      yield
    }
  }

  /** Whether the filter is only a cover or its spelling. Stored filters are not marked as covers, but no subscription can contain `+.+`. */
  private isSpelling(dottedFilter: string): boolean {
    return dottedFilter.includes("+.+") || listOf(this.filters.get(dottedFilter)).every(isCover)
  }

  private put(text: string, interests: ReadonlyArray<Interest>): void {
    if (interests.length === 0) this.filters.delete(text)
    else this.filters.set(text, interests.length === 1 ? (interests[0] as Interest) : interests)
    const filter = filterOfGroup(text)
    if (filter === undefined) return
    const key = text.slice(groupPrefix.length)
    const byKey = this.sharedByFilter.get(filter) ?? new Map<string, SharedInterest>()
    if (interests.length === 0) byKey.delete(key)
    else byKey.set(key, Object.assign(byKey.get(key) ?? { key }, { interests }))
    if (byKey.size === 0) this.sharedByFilter.delete(filter)
    else this.sharedByFilter.set(filter, byKey)
  }
}
