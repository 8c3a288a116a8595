/**
 * The one timer of a queue: it looks again at the earliest time that somebody asked for. A time that turns out to be needless costs one
 * look; nothing is taken back.
 */
import { toleranceMs } from "@effectmq/runtime/clock/Agreement"
import { postponedMs, recheckPostponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Entry } from "./Entry.js"
import { deadlineOf, hasExpired } from "./messageExpiry.js"
import type { Time } from "@effectmq/runtime/clock/Time"

/** How long a client may take between its declaration of a queue and its subscription. */
const subscribeMsMax = 5000

export class QueueTimer {
  hadConsumer = false
  /** When the queue was last used. */
  usedAtMs: number
  /** Until then it is not idle. */
  sparedUntilMs: number
  /** When the queue first read the clock, or last saw it go back. */
  private clockSinceMs: number
  private highestReadingMs = Number.POSITIVE_INFINITY
  /** A client that has declared the queue is expected to subscribe by then. */
  private expectedUntilMs: number
  /** The same time, if a consumer was lost, so that the queue has to wait for that client. */
  private awaitedUntilMs: number
  private dueMs = Number.POSITIVE_INFINITY
  private cancel: (() => void) | undefined

  constructor(
    private readonly time: Time,
    private readonly wake: () => void
  ) {
    // V8 reserves a field that is declared as 0 for small integers, and converts every timer after the first time is stored in one.
    this.usedAtMs = this.sparedUntilMs = this.clockSinceMs = this.expectedUntilMs = this.awaitedUntilMs = 0
  }

  /** Takes each reading of the clock by which the queue stamps or expires messages, and returns it. */
  observe(nowMs: number): number {
    if (nowMs === this.highestReadingMs) return nowMs
    if (nowMs < this.highestReadingMs - toleranceMs) this.clockSinceMs = this.highestReadingMs = nowMs
    else this.highestReadingMs = Math.max(this.highestReadingMs, nowMs)
    return nowMs
  }

  hasExpired(entry: Entry, nowMs: number): boolean {
    return entry.expiresAtMs !== Number.POSITIVE_INFINITY && hasExpired(entry, this.observe(nowMs), this.clockSinceMs)
  }

  atExpiryOf(entry: Entry, nowMs: number): void {
    this.expiresAt(deadlineOf(entry, nowMs, this.clockSinceMs), nowMs)
  }

  used(nowMs: number, expectsConsumer = false): void {
    this.usedAtMs = nowMs
    if (!expectsConsumer) return
    this.expectedUntilMs = nowMs + subscribeMsMax
    if (nowMs < Math.max(this.awaitedUntilMs, this.sparedUntilMs)) this.awaitedUntilMs = this.expectedUntilMs
  }

  consumerCame(): void {
    this.hadConsumer = true
    this.expectedUntilMs = this.awaitedUntilMs = 0
  }

  consumerLeft(nowMs: number, isLost: boolean): void {
    this.usedAtMs = nowMs
    if (isLost) this.awaitedUntilMs = this.expectedUntilMs
  }

  at(dueMs: number, nowMs: number): void {
    if (dueMs >= this.dueMs) return
    this.cancel?.()
    this.dueMs = dueMs
    this.cancel = this.time.after(dueMs - nowMs, () => {
      this.dueMs = Number.POSITIVE_INFINITY
      this.cancel = undefined
      this.wake()
    })
  }

  /** Like `at`, for a deadline that may have passed without effect because it is postponed. */
  expiresAt(dueMs: number, nowMs: number): void {
    this.at(dueMs <= nowMs && postponedMs() > 0 ? nowMs + recheckPostponedMs : dueMs, nowMs)
  }

  /** Whether the queue has been unused for so long. If not, it looks again when it will have been. */
  hasIdled(durationMs: number, nowMs: number): boolean {
    const dueMs = Math.max(this.usedAtMs + durationMs, this.sparedUntilMs, this.awaitedUntilMs)
    const hasIdled = dueMs + postponedMs(this.usedAtMs) <= nowMs
    if (!hasIdled) this.expiresAt(dueMs, nowMs)
    return hasIdled
  }

  stop(): void {
    this.cancel?.()
  }
}
