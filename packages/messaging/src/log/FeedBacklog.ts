/**
 * Decides what is stored of a feed's backlog, and keeps what a feed must remember of a restored one.
 */
import type { LogEntry } from "../subscribers/Subscriber.js"
import type { Backlog, Ranges, SourceBacklog } from "./BacklogRanges.js"
import type { CountProgress } from "./CountProgress.js"

/** The limits of a stored backlog. The progress of a connected client may be written for each message, so it has fewer ranges. */
const rangesMax = 16_384
const connectedRangesMax = 256

/** Writing this many gaps of a backlog costs about as much as the rest of a record. */
const gapsPerRecord = 64

interface Feed {
  readonly isCurrent: boolean
  readonly waitingCount: number
  readonly gapCount: number
  offeredEnd(source: number): number
  ranges(source: number, countMax: number, end: number): Ranges
}

interface CountedLog {
  readonly counts: ReadonlyArray<CountProgress>
  readonly isCounted: boolean
}

/** What a session's feed keeps of its stored backlog until the count has ended. */
export class RestoredBacklog {
  readonly knownEnds: ReadonlyArray<number>
  /** The entries before the known ends that still wait. */
  private count: number
  /** The entries after the known ends that were missed since. */
  private laterCount = 0

  constructor({ count, sources }: Backlog) {
    this.knownEnds = sources.map(({ knownEnd }) => knownEnd)
    this.count = count
  }

  includes({ offset, source }: LogEntry): boolean {
    return offset < this.knownEnds[source]
  }

  noteMissed(): void {
    this.laterCount++
  }

  /** The entry no longer waits. The feed's count cannot show that, because its queue may hold later entries that were never counted. */
  noteRemoved(entry: LogEntry): void {
    if (this.includes(entry)) this.count--
  }

  /** How many of the feed's waiting entries are before the known ends. */
  countOf({ waitingCount }: Feed): number {
    return Math.max(0, Math.min(this.count, waitingCount - this.laterCount))
  }
}

const sourcesOf = (feed: Feed, knownEnds: ReadonlyArray<number>, countMax: number): ReadonlyArray<SourceBacklog> =>
  knownEnds.map((knownEnd, source) => ({
    knownEnd,
    ranges: feed.ranges(source, Math.ceil(countMax / knownEnds.length), knownEnd)
  }))

/** The backlog of a session, or undefined if nothing waits. Until the count is complete, it ends where the restored one did. */
export const sessionBacklogOf = (
  feed: Feed & { readonly restored: RestoredBacklog | undefined; readonly isAttached: boolean },
  { counts, isCounted }: CountedLog
): Backlog | undefined => {
  if (feed.isCurrent) return undefined
  const { isAttached, restored } = feed
  const knownEnds = counts.map(({ storedEnd }, source) =>
    isCounted ? feed.offeredEnd(source) : (restored?.knownEnds[source] ?? storedEnd)
  )
  const sources = sourcesOf(feed, knownEnds, isAttached ? connectedRangesMax : rangesMax)
  if (sources.every(({ ranges }) => ranges.length === 0)) return undefined
  return { count: isCounted ? feed.waitingCount : (restored?.countOf(feed) ?? 0), sources }
}

/** The backlog of a shared group, or undefined if nothing waits. No count looks for a group's entries, so its ranges include all unread parts. */
export const groupBacklogOf = (feed: Feed, { counts }: CountedLog): ReadonlyArray<SourceBacklog> | undefined => {
  if (feed.isCurrent) return undefined
  const knownEnds = counts.map((_, source) => feed.offeredEnd(source))
  return sourcesOf(feed, knownEnds, rangesMax)
}

/** The cost of writing a record with the feed's backlog, in records without gaps. */
export const writeCostOf = (feed: Feed | undefined): number => 1 + (feed?.gapCount ?? 0) / gapsPerRecord
