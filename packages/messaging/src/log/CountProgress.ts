/**
 * How far the count of the backlog (`countBacklog`) has come in one source, and the feeds that wait for it.
 *
 * The feed of a returning client usually finds its uncounted entries in the index of the tail. It reads a part of the log that has no index
 * only while it keeps finding its own entries there. It then waits until the count has found its next entry, or has ended. So the messages of
 * other sessions are read once, however many clients return.
 */
import type { TailIndex } from "./TailIndex.js"

/** The feed of a client that has returned before the count has ended. */
export interface CountFollower {
  /** The feed may be able to continue. This is called in the middle of other work, so it must not deliver anything at once. */
  resume(): void
}

/** After each of its entries, a feed may search this many uncounted offsets. A dense backlog therefore never waits for the count. */
const searchOffsetsMax = 256
/** Fewer spare offsets are not worth waking all feeds. */
const spareOffsetsMin = 4096

export class CountProgress {
  /** All entries before this offset are counted. */
  reached = 0
  /** The backlogs before this offset were stored with their sessions, so the count begins here. */
  storedEnd = 0
  /** Where the count ends. It is infinite until the count has begun. */
  until = Number.POSITIVE_INFINITY
  /** It begins where the count does, and is dropped when the count ends. */
  tail: TailIndex | undefined = undefined
  /** Called once, when a client comes to depend on the count. It must not deliver anything at once. */
  onAwaited: (() => void) | undefined = undefined
  /** The offsets that all feeds together may search beyond their own limits. */
  private spareOffsets = 0
  private isStalled = false
  private isInterrupted = false
  /** The offsets that each feed has searched since its latest entry. All waiting feeds are in here. */
  private readonly searchedByFollower = new Map<CountFollower, number>()

  get hasBegun(): boolean {
    return this.until !== Number.POSITIVE_INFINITY
  }

  get isRunning(): boolean {
    return this.reached < this.until
  }

  /** Whether the count has ended without leaving an offset out. */
  get isComplete(): boolean {
    return !this.isRunning && !this.isInterrupted
  }

  /** Whether a connected client depends on the count. */
  get isAwaited(): boolean {
    return this.searchedByFollower.size > 0
  }

  /** Must be called before the count begins, and before the feeds of stored sessions are created. */
  skipStored(end: number): void {
    this.reached = this.storedEnd = end
  }

  begin(from: number, until: number): void {
    this.reached = Math.min(from, until)
    this.until = until
    this.spareOffsets = 0
    if (!this.isRunning) this.end()
  }

  advance(reached: number): void {
    if (!this.isRunning) return
    this.reached = Math.min(reached, this.until)
    this.isStalled = false
    if (!this.isRunning) this.end()
  }

  /** The count has left an offset out, so feeds must read the rest of the log themselves. */
  interrupt(): void {
    this.until = this.reached
    this.isInterrupted = true
    this.end()
  }

  /** A read has failed. The part of the log that a feed needs may still be readable, so feeds do not wait until the count continues. */
  stall(): void {
    this.isStalled = true
    this.wake()
  }

  /**
   * Lets the feeds search more. Other work can delay the count by longer than a search would take, and the searches may then cost about as
   * much as that work.
   */
  addSpareOffsets(count: number): void {
    const wasUsable = this.spareOffsets >= spareOffsetsMin
    this.spareOffsets += count
    if (!wasUsable && this.spareOffsets >= spareOffsetsMin) this.wake()
  }

  /** A read for one or more feeds has covered these offsets. */
  noteRead(from: number, end: number): void {
    if (this.isRunning) this.spareOffsets = Math.max(0, this.spareOffsets - Math.max(0, end - Math.max(from, this.reached)))
  }

  /** How many uncounted offsets the feed may search now. */
  offsetsLeftFor(follower: CountFollower): number {
    if (this.isStalled) return Number.POSITIVE_INFINITY
    const ownCount = searchOffsetsMax - (this.searchedByFollower.get(follower) ?? 0)
    return Math.max(ownCount, this.spareOffsets >= spareOffsetsMin ? this.spareOffsets : 0)
  }

  /** The feed has read this many uncounted offsets without finding an entry. */
  noteSearch(follower: CountFollower, count: number): void {
    this.searchedByFollower.set(follower, (this.searchedByFollower.get(follower) ?? 0) + count)
    this.onAwaited?.()
    this.onAwaited = undefined
  }

  /** The feed has found an entry, and may search again. */
  noteEntry(follower: CountFollower): void {
    if (this.isAwaited && this.searchedByFollower.has(follower)) this.searchedByFollower.set(follower, 0)
  }

  /** The feed has caught up, or has lost its reader. */
  forget(follower: CountFollower): void {
    if (this.isAwaited) this.searchedByFollower.delete(follower)
  }

  dropTail(): void {
    this.tail?.close()
    this.tail = undefined
  }

  private end(): void {
    this.dropTail()
    this.wake()
    this.searchedByFollower.clear()
  }

  private wake(): void {
    for (const follower of this.searchedByFollower.keys()) follower.resume()
  }
}
