/**
 * Turns the commits of a tenant's log, and the log itself, into a bounded queue for one reader: a persistent session or a
 * durable shared group.
 *
 * Per source the feed is *live* (it has seen everything dispatched; entries come from memory) or *lagging*: it takes part in reading the
 * log again (`LogReplay`) from its position, while it has room. It lags when its queue was full, and when there came something for its
 * reader while that was away; it is live again when it has got the last of that. It skips the gaps between the entries that it has missed
 * (`BacklogGaps`), so catching up costs as much as its own backlog. After a restart, it learns them from its stored backlog
 * (`FeedBacklog`), and for the rest of the log from an index (`TailIndex`) or from the count (`CountProgress`).
 *
 * Invariants
 * - Entries of one source reach the reader in offset order, each once between `attach` and `detach`.
 * - The queue holds at most `queueMax` entries, and about `queueBytesMax` bytes; while all queues of the node hold too much, one entry or
 *   `crowdedBytes`. What does not fit is read from the log later.
 * - `safePosition(source)` is never past an entry that the reader has not accepted, save for those that `offlineMax` drops.
 */
import { type Gaps, gapOffsetsMin, gapStartAt, offsetAfterGaps } from "./BacklogGaps.js"
import { type Backlog, RangeList, type Ranges } from "./BacklogRanges.js"
import type { CountFollower } from "./CountProgress.js"
import { RestoredBacklog } from "./FeedBacklog.js"
import type { FeedQueues } from "./FeedQueues.js"
import type { ReplayRider } from "./LogReplay.js"
import type { MessageLog } from "./MessageLog.js"
import type { LogEntry, Subscriber } from "../subscribers/Subscriber.js"

/** `M`: what comes with an entry, for a session its match. */
export interface FeedReader<M> {
  /** How many entries it takes now; 0 while nobody is connected. */
  readonly capacity: number
  /** Only a reader that is itself a `Subscriber` may have it. */
  readonly crowdKey?: number | undefined
  accept(entry: LogEntry, match: M): void
  /** The feed's `waitingCount` has changed by so much. */
  waitingChanged?(by: number): void
  /** Not asked any more: the tenant's space finds whom an entry is for. */
  matchLogged?(entry: LogEntry): M | undefined
  /** Not asked any more, as `matchLogged`. */
  wantsTopic?(topic: string): boolean
  /** Messages that were taken away before they were read: by the log's retention, or because more waited than `offlineMax`. */
  lost(count: number, reason: "retention" | "offline-max"): void
}

export interface FeedLimits {
  readonly queueMax: number
  readonly queueBytesMax: number
  /** Absent: this feed counts alone. */
  readonly queues?: FeedQueues | undefined
  /** Messages kept for a reader that is away. */
  readonly offlineMax: number
}

interface Queued<M> {
  readonly entry: LogEntry
  readonly match: M
}

/** Where the feed stood when so many entries had been missed. */
interface Mark {
  readonly missed: number
  readonly positions: ReadonlyArray<number>
}

/** What `offlineMax` drops goes in so many parts of it: the log need not be held for it until the reader is back. */
const marksMax = 32

const nowhere = -1

/** In `missedEnds`, it marks a live source. An array of flags would cost each of a million feeds 64 bytes. */
const live = -1

/** Shared by all feeds whose queue is empty or that have no marks, which are nearly all of a million. Nothing is added to it. */
const none: Array<never> = []

export class LogFeed<M> implements ReplayRider, CountFollower {
  isAboard = false
  private queue: Array<Queued<M> | undefined> = none
  private head = 0
  queuedBytes = 0
  private readonly positions: Array<number>
  /** By source, one past the newest entry that may be for the reader and that the feed has not seen, or `live`. */
  private readonly missedEnds: Array<number>
  /** By source, the ranges between the position and the missed end that hold nothing for the reader. Most feeds have none. */
  private gapsBySource: Array<Gaps | undefined> | undefined = undefined
  /** The source that is read again for it. */
  private replaying = nowhere
  private attached = false
  private wasAttached = false
  private missed = 0
  /** By source. The part of the log that is counted holds nothing for the reader from this offset on, or from the position if that is later. */
  private countedEnds: Array<number | undefined> | undefined = undefined
  /** The count of the backlog covers all that the reader wants. */
  private followsCount = false
  private restoredBacklog: RestoredBacklog | undefined = undefined
  /** False until the feed was live once or has restored its count: of what it missed before a restart not all may be counted. */
  private isCounted = false
  /** Oldest of them that the offline limit says to pass over. */
  private skip = 0
  /** The places up to which the offline limit will drop entries, oldest first. */
  private marks: Array<Mark> = none
  private missedAway = 0
  /** Retention has taken something that was not read yet. */
  private isTrimmed = false

  constructor(
    private readonly log: MessageLog,
    private readonly reader: FeedReader<M>,
    positions: ReadonlyArray<number>,
    private readonly limits: FeedLimits
  ) {
    this.positions = positions.slice()
    // Nobody knows what lies between.
    this.missedEnds = this.positions.map((_, source) => log.routed(source))
    for (const [source, { hasBegun, storedEnd, until }] of log.counts.entries()) {
      // The count does not look for this reader's entries before its beginning, or at all if it has already begun.
      const uncountedEnd = hasBegun ? until : storedEnd
      if ((positions[source] as number) < uncountedEnd) this.raiseCountedEnd(source, uncountedEnd)
    }
  }

  /**
   * For the new feed of a stored session, before the count has begun. The backlog must be known up to the beginning of the count, and its
   * ranges must begin at the positions.
   */
  restore(backlog: Backlog | undefined): void {
    this.followsCount = true
    if (backlog === undefined) return
    const { count, sources } = backlog
    for (const [source, { ranges }] of sources.entries())
      if (ranges.length > 2) this.narrow(source, ranges[0], ranges[ranges.length - 1], ranges)
    this.countedEnds = sources.map(({ ranges }) => ranges.at(-1))
    this.restoredBacklog = new RestoredBacklog(backlog)
    this.isCounted =
      count > 0 && sources.every(({ knownEnd }, source) => Math.max(knownEnd, this.position(source)) >= this.log.start(source))
    this.missedCount = count
  }

  /** Undefined once the count is complete. */
  get restored(): RestoredBacklog | undefined {
    if (this.restoredBacklog !== undefined && this.log.isCounted) this.restoredBacklog = undefined
    return this.restoredBacklog
  }

  /** From `start` to `end`, only the ranges hold entries for the reader. */
  narrow(source: number, start: number, end: number, ranges: Ranges): void {
    for (let at = 0; at <= ranges.length; at += 2) this.addGap(source, at === 0 ? start : ranges[at - 1], ranges[at] ?? end)
  }

  /** After a restart, looks up the reader's entries in the index of the log's tail. The filters must match all topics that it wants. */
  narrowTail(filters: ReadonlyArray<string>): void {
    for (const [source, { tail }] of this.log.counts.entries()) {
      if (tail === undefined) continue
      const start = this.followsCount ? this.countedEnd(source) : Math.max(this.position(source), tail.start)
      const end = Math.min(tail.end, this.missedEnds[source])
      const ranges = start < end ? tail.rangesOf(filters, start, end) : undefined
      if (ranges === undefined) continue
      this.narrow(source, start, end, ranges)
      this.raiseCountedEnd(source, end)
    }
  }

  /** The feed knows of all its entries before this offset. A member of a crowd is offered an entry before the log has dispatched it. */
  offeredEnd(source: number): number {
    return Math.max(this.log.dispatched(source), this.missedEnds[source], this.position(source))
  }

  /** The parts of the log before `end` that may hold entries which the reader has not accepted. */
  ranges(source: number, countMax: number, end: number): Ranges {
    const list = new RangeList(countMax, end)
    for (let index = this.head; index < this.queue.length; index++) {
      const { entry } = this.queue[index] as Queued<M>
      if (entry.source === source) list.add(entry.offset, entry.offset + 1)
    }
    const [position, missedEnd, gaps] = [this.position(source), this.missedEnds[source], this.gapsBySource?.[source] ?? none]
    // The count has found nothing for the reader from `countedEnd` to `reached`.
    const countedEnd = this.countedEnd(source)
    const reached = this.followsCount ? this.log.counts[source].reached : 0
    if (countedEnd < reached) list.addWithout(position, Math.min(countedEnd, missedEnd), gaps)
    list.addWithout(countedEnd < reached ? reached : position, missedEnd, gaps)
    return list.ranges
  }

  get isAttached(): boolean {
    return this.attached
  }

  get gapCount(): number {
    return this.gapsBySource?.reduce((count, gaps) => count + (gaps?.length ?? 0) / 2, 0) ?? 0
  }

  get crowdMember(): Subscriber | undefined {
    return this.reader.crowdKey !== undefined ? (this.reader as FeedReader<M> & Subscriber) : undefined
  }

  /** Entries for the reader that are in the log from the positions on, and not in the queue. */
  get missedCount(): number {
    return this.missed
  }

  set missedCount(count: number) {
    this.reader.waitingChanged?.(count - this.missed)
    this.missed = count
  }

  /** In memory. */
  get queuedCount(): number {
    return this.queue.length - this.head
  }

  /** When the first message in memory was published. Infinite if there is none. */
  get oldestAtMs(): number {
    return this.queuedCount === 0 ? Number.POSITIVE_INFINITY : (this.queue[this.head] as Queued<M>).entry.message.publishedAtMs
  }

  /** The reader has accepted everything that has committed. */
  get isCurrent(): boolean {
    return this.queuedCount === 0 && this.firstLagging() === nowhere
  }

  /** All that waits for the reader, there or away. */
  get waitingCount(): number {
    return this.queuedCount + this.missedCount
  }

  /**
   * `attach` for a subscriber whose own subscriptions the count of the backlog covers. After a restart, the feed passes over the parts of
   * the log in which the count has found nothing for it, and waits for the count instead of searching the rest.
   */
  attachCounted(): void {
    this.followsCount = true
    this.attach()
  }

  /** The reader is there: what it missed is read, from the positions on. */
  attach(): void {
    if (this.attached) return
    this.attached = true
    this.wasAttached = true
    this.marks = none
    for (let source = 0; source < this.positions.length; source++) this.skipForeign(source)
    this.isTrimmed = this.positions.some((position, source) => this.isBehind(source) && position < this.log.start(source))
    // What retention has taken were the oldest: no more need go.
    this.skip = this.isTrimmed ? 0 : Math.max(0, this.missedCount - this.limits.offlineMax)
    for (let source = 0; source < this.positions.length; source++) this.goLiveIfCaughtUp(source)
    this.pump()
  }

  /** The reader has gone: what is queued is forgotten and read again from the log at the next `attach`. */
  detach(): void {
    if (!this.attached) return
    this.stopReplay()
    for (let source = 0; source < this.positions.length; source++) {
      const position = this.safePosition(source)
      const queuedEnd = this.queuedCount > 0 ? (this.positions[source] as number) : 0
      this.missedEnds[source] = Math.max(this.missedEnds[source] as number, queuedEnd)
      this.addGapsOfQueue(source)
      this.log.counts[source].forget(this)
      // The count ignores the entries before the position, and the queued ones among them are missed again.
      if (position < Math.min(queuedEnd, this.log.counts[source].until)) this.raiseCountedEnd(source, queuedEnd)
      this.positions[source] = position
    }
    this.attached = false
    this.missedCount += this.queuedCount
    this.missedAway = 0
    this.emptyQueue()
  }

  /** The feed is not used any more, and gives its memory back. */
  close(): void {
    this.detach()
    for (let source = 0; source < this.positions.length; source++) this.removeGaps(source)
  }

  private emptyQueue(): void {
    // Adding -0 would make V8 keep the counts of every feed as boxed doubles.
    if (this.queue === none) return
    this.addEntries(-this.queuedCount)
    this.queue = none
    this.head = 0
    this.addBytes(-this.queuedBytes)
  }

  /** Nothing that waits is handed over any more, only what comes from now on. Answers how much that was. */
  clear(): number {
    const count = this.waitingCount
    this.stopReplay()
    this.emptyQueue()
    this.marks = none
    this.missedAway = 0
    this.missedCount = 0
    this.skip = 0
    this.isTrimmed = false
    for (let source = 0; source < this.positions.length; source++) {
      this.positions[source] = Math.max(this.positions[source] as number, this.log.dispatched(source))
      this.missedEnds[source] = 0
      this.removeGaps(source)
      if (this.attached) this.goLiveIfCaughtUp(source)
    }
    return count
  }

  /** A committed entry that matches; called in offset order per source. Also called for those that are read again. */
  offer(entry: LogEntry, match: M): void {
    const { source, offset } = entry
    if (this.log.isCounting) {
      if (!this.isLive(source) && offset >= (this.positions[source] as number)) this.count(entry)
    } else if (this.log.isReplaying) {
      // A piece of another source may begin behind what this feed has not read there.
      const isForIt = this.isAboard && source === this.replaying
      if (isForIt && offset >= (this.positions[source] as number)) this.offerAgain(entry, match)
    } else if (!this.isLive(source)) {
      // The count of the backlog has not begun, and will include this entry.
      const isCountedLater = this.log.lacksReaders && !this.wasAttached
      // Nothing that came since the last missed entry was for the reader.
      if (!this.isBehind(source)) this.moveTo(source, offset)
      else if (!isCountedLater) this.addGap(source, this.missedEnds[source] as number, offset)
      this.missedEnds[source] = offset + 1
      if (isCountedLater) return
      if (!this.attached) this.dropOldest(entry)
      this.addMissed()
    } else if (offset >= (this.positions[source] as number) && !this.take(entry, match)) {
      this.positions[source] = offset
      this.missedEnds[source] = offset + 1
      this.addMissed()
    }
  }

  private addMissed(): void {
    this.missedCount++
    this.restoredBacklog?.noteMissed()
  }

  private count(entry: LogEntry): void {
    const { offset, source } = entry
    // A backlog that was stored after the checkpoint has some of the entries that are counted.
    if (this.restoredBacklog?.includes(entry) === true) return
    // A feed that has been attached may have counted the entry itself.
    if (!this.wasAttached) this.addMissed()
    if (!this.log.counts[source].isRunning) return
    if (this.hasReadCounted(source)) {
      this.moveTo(source, offset)
    } else {
      this.addGap(source, Math.max(this.countedEnds?.[source] ?? 0, this.log.start(source)), offset)
    }
    this.raiseCountedEnd(source, offset + 1)
    this.resume()
  }

  /** One more entry is missed while the reader is away: past the offline limit the oldest go. */
  private dropOldest({ offset, source }: LogEntry): void {
    const { offlineMax } = this.limits
    if (this.missedAway > 0 && this.missedAway % Math.ceil(offlineMax / marksMax) === 0) {
      // All that was dispatched before this entry has been counted.
      const positions = this.positions.map((_, other) => (other === source ? offset : this.log.dispatched(other)))
      this.marks = this.marks.concat({ missed: this.missedAway, positions })
    }
    const { marks } = this
    this.missedAway++
    while (marks.length > 0 && this.missedAway - (marks[0] as Mark).missed >= offlineMax) {
      const { missed, positions } = marks.shift() as Mark
      const dropped = this.missedCount + 1 - (this.missedAway - missed)
      this.missedCount -= dropped
      this.reader.lost(dropped, "offline-max")
      for (const [at, position] of positions.entries()) this.moveTo(at, position)
    }
  }

  private offerAgain(entry: LogEntry, match: M): void {
    const { source, offset } = entry
    this.log.counts[source].noteEntry(this)
    if (this.skip > 0) {
      this.skip--
      this.restoredBacklog?.noteRemoved(entry)
      this.missedCount--
      this.reader.lost(1, "offline-max")
      this.positions[source] = offset + 1
      return
    }
    // What an entry was read with is let go when it has been given out.
    if (this.take({ message: entry.message.compact(), source, offset }, match)) {
      if (this.missedCount > 0) this.missedCount--
      return
    }
    this.moveTo(source, offset)
    this.stopReplay()
  }

  /** Hands the entry over, or queues it; false where there is no room. */
  private take(entry: LogEntry, match: M): boolean {
    const { source, offset } = entry
    if (this.queuedCount === 0 && this.reader.capacity > 0) {
      this.positions[source] = offset + 1
      this.restoredBacklog?.noteRemoved(entry)
      this.reader.accept(entry, match)
      return true
    }
    if (this.queuedCount >= this.limits.queueMax || this.queuedBytes >= this.bytesMax) return false
    this.positions[source] = offset + 1
    this.enqueue(entry, match)
    return true
  }

  /** Hands over what the reader has room for; call it whenever there may be room. */
  pump(): void {
    while (this.head < this.queue.length && this.attached && this.reader.capacity > 0) {
      const { entry, match } = this.queue[this.head] as Queued<M>
      // The queue of a reader that lags is never empty, so the place would keep the message alive.
      this.queue[this.head++] = undefined
      this.addBytes(-entry.message.sizeBytes)
      this.addEntries(-1)
      this.restoredBacklog?.noteRemoved(entry)
      this.reader.accept(entry, match)
    }
    if (this.head === this.queue.length && this.head > 0) {
      this.queue = none
      this.head = 0
    } else if (this.head > 1024) {
      this.queue = this.queue.slice(this.head)
      this.head = 0
    }
    this.resume()
  }

  /** Continues to read the log, if the feed is behind and has room. */
  resume(): void {
    if (!this.attached || this.replaying !== nowhere) return
    // This runs for every acknowledgement, and the queue is nearly always empty.
    const hasRoom = this.queue === none || (this.queuedCount <= this.limits.queueMax / 2 && this.queuedBytes <= this.bytesMax / 2)
    if (hasRoom) this.startReplay()
  }

  /** Next offset to look at: everything before it was accepted by the reader, or is not for it. */
  safePosition(source: number): number {
    if (!this.attached) this.skipForeign(source)
    // Away, and nothing came by that is for the reader: it need not hold the log.
    const isCaughtUp = this.isLive(source) || (!this.attached && !this.isBehind(source))
    let position = this.positions[source] as number
    if (isCaughtUp) position = Math.max(position, this.log.dispatched(source))
    for (let index = this.head; index < this.queue.length; index++) {
      const { entry } = this.queue[index] as Queued<M>
      if (entry.source === source && entry.offset < position) {
        position = entry.offset
        break
      }
    }
    return position
  }

  /** The entry waits, without what its message came in. */
  private enqueue({ message, source, offset }: LogEntry, match: M): void {
    const kept = message.compact()
    if (this.queue === none) this.queue = []
    this.queue.push({ entry: { message: kept, source, offset }, match })
    this.addEntries(1)
    this.addBytes(kept.sizeBytes)
  }

  private addEntries(count: number): void {
    this.reader.waitingChanged?.(count)
    this.limits.queues?.add(0, count)
  }

  private addBytes(bytes: number): void {
    this.queuedBytes += bytes
    this.limits.queues?.add(bytes, 0)
  }

  private get bytesMax(): number {
    const { queueBytesMax, queues } = this.limits
    if (queues?.isFull !== true) return queueBytesMax
    return Math.min(queueBytesMax, queues.crowdedBytesMax)
  }

  // --- what was missed

  private isLive(source: number): boolean {
    return this.missedEnds[source] === live
  }

  private firstLagging(): number {
    for (let source = 0; source < this.missedEnds.length; source++) if (!this.isLive(source)) return source
    return nowhere
  }

  private isBehind(source: number): boolean {
    return (this.positions[source] as number) < (this.missedEnds[source] as number)
  }

  private addGap(source: number, start: number, end: number): void {
    if (end - start < gapOffsetsMin) return
    const gaps = this.log.gaps.add(this.gapsBySource?.[source], start, end)
    if (gaps !== undefined) (this.gapsBySource ??= new Array(this.positions.length))[source] = gaps
  }

  /** The queue holds all entries for the reader from its first one up to the position. */
  private addGapsOfQueue(source: number): void {
    let end: number | undefined
    for (let index = this.head; index < this.queue.length; index++) {
      const { entry } = this.queue[index] as Queued<M>
      if (entry.source !== source) continue
      this.addGap(source, end ?? entry.offset, entry.offset)
      end = entry.offset + 1
    }
    if (end !== undefined) this.addGap(source, end, this.positions[source] as number)
  }

  private removeGaps(source: number, upTo = Number.POSITIVE_INFINITY): void {
    const { gapsBySource } = this
    const gaps = gapsBySource?.[source]
    if (gapsBySource === undefined || gaps === undefined) return
    gapsBySource[source] = this.log.gaps.removeUpTo(gaps, upTo)
    if (gapsBySource.every((left) => left === undefined)) this.gapsBySource = undefined
  }

  /** Moves the position forward to the offset, or to the end of the gap that the offset is in. */
  private moveTo(source: number, offset: number): void {
    this.positions[source] = Math.max(this.positions[source] as number, offset)
    this.skipGaps(source)
  }

  private skipGaps(source: number): void {
    const gaps = this.gapsBySource?.[source]
    if (gaps === undefined) return
    const position = offsetAfterGaps(gaps, this.positions[source] as number)
    this.positions[source] = position
    this.removeGaps(source, position)
  }

  private raiseCountedEnd(source: number, end: number): void {
    const ends = (this.countedEnds ??= new Array(this.positions.length))
    ends[source] = Math.max(ends[source] ?? 0, end)
  }

  /** The counted part of the log holds nothing that the feed has to read from this offset on. */
  private countedEnd(source: number): number {
    return Math.max(this.position(source), this.countedEnds?.[source] ?? 0, this.log.start(source))
  }

  /** Whether the feed is past all that was counted for it. It must first learn of a loss by retention, from a read at its position. */
  private hasReadCounted(source: number): boolean {
    return this.position(source) >= this.countedEnd(source)
  }

  /** Moves the position past the entries that are known to be for other readers. */
  private skipForeign(source: number): void {
    this.skipGaps(source)
    if (this.followsCount && this.hasReadCounted(source)) this.moveTo(source, this.log.counts[source].reached)
  }

  /** The offset up to which the feed reads the log without waiting for the count. */
  private searchEnd(source: number): number {
    const position = this.positions[source] as number
    const count = this.log.counts[source]
    if (!this.followsCount || position >= count.until) return Number.POSITIVE_INFINITY
    if (!this.hasReadCounted(source)) return Math.max(this.countedEnds?.[source] ?? 0, position + 1)
    return position < count.reached ? position + 1 : position + count.offsetsLeftFor(this)
  }

  private wantsReplay(source: number): boolean {
    return !this.isLive(source) && this.searchEnd(source) > (this.positions[source] as number)
  }

  private goLiveIfCaughtUp(source: number): void {
    if (this.isBehind(source)) return
    this.log.counts[source].forget(this)
    this.missedEnds[source] = live
    this.removeGaps(source)
    this.positions[source] = Math.max(this.positions[source] as number, this.log.dispatched(source))
    if (this.firstLagging() !== nowhere) return
    // What was counted and did not come is gone, or not wanted any more.
    if (this.isTrimmed && this.missedCount > 0) this.reader.lost(this.missedCount, "retention")
    this.missedCount = 0
    this.isTrimmed = false
    this.isCounted = true
    this.countedEnds = undefined
  }

  private startReplay(): void {
    for (let source = 0; source < this.positions.length; source++) {
      if (this.isLive(source)) continue
      this.skipForeign(source)
      this.goLiveIfCaughtUp(source)
      if (!this.wantsReplay(source)) continue
      this.replaying = source
      this.log.replay(source).join(this)
      return
    }
  }

  private stopReplay(): void {
    if (this.replaying !== nowhere) this.log.replay(this.replaying).leave(this)
    this.replaying = nowhere
  }

  position(source: number): number {
    return this.positions[source] as number
  }

  wantedEnd(source: number, horizon: number): number {
    const gaps = this.gapsBySource?.[source]
    const end = Math.min(this.missedEnds[source] as number, this.searchEnd(source))
    return gaps === undefined ? end : Math.min(end, gapStartAt(gaps, horizon))
  }

  skipped(count: number): void {
    if (count === 0) return
    if (this.isCounted) this.isTrimmed = true
    else this.reader.lost(count, "retention")
  }

  replayed(source: number, until: number): boolean {
    this.skipForeign(source)
    const count = this.log.counts[source]
    const searchedCount = Math.min(until, count.until) - (this.positions[source] as number)
    if (this.followsCount && searchedCount > 0 && this.hasReadCounted(source)) count.noteSearch(this, searchedCount)
    this.moveTo(source, until)
    this.skipForeign(source)
    this.goLiveIfCaughtUp(source)
    if (this.wantsReplay(source)) return true
    this.replaying = nowhere
    this.pump()
    return this.replaying === source
  }
}
