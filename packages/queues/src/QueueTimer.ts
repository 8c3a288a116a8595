/**
 * The one timer of a queue: it looks again at the earliest time that somebody asked for. A time that turns out to be needless costs one
 * look; nothing is taken back.
 */
import type { Time } from "./Time.js"

export class QueueTimer {
  /** When the queue was last used. */
  usedAtMs = 0
  private dueMs = Number.POSITIVE_INFINITY
  private cancel: (() => void) | undefined

  constructor(
    private readonly time: Time,
    private readonly wake: () => void
  ) {}

  used(nowMs: number): void {
    this.usedAtMs = nowMs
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

  stop(): void {
    this.cancel?.()
  }
}
