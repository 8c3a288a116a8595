/**
 * A clock for tests: it runs like the host's, and can be moved forward. What falls due by the move happens at once, in the order in
 * which it was due.
 */
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"

interface Timer {
  readonly dueMs: number
  readonly task: () => void
  stop: () => void
}

export class TestTime implements Time {
  private aheadMs = 0
  private readonly timers = new Set<Timer>()

  nowMs(): number {
    return systemTime.nowMs() + this.aheadMs
  }

  uptimeMs(): number {
    return performance.now() + this.aheadMs
  }

  afterTick(task: () => void): void {
    systemTime.afterTick(task)
  }

  after(delayMs: number, task: () => void): () => void {
    const timer: Timer = { dueMs: this.uptimeMs() + delayMs, task, stop: () => {} }
    timer.stop = systemTime.after(delayMs, () => this.fire(timer))
    this.timers.add(timer)
    return () => {
      timer.stop()
      this.timers.delete(timer)
    }
  }

  /** What a task sets up in turn is due after the move. */
  advance(ms: number): void {
    this.aheadMs += ms
    const nowMs = this.uptimeMs()
    for (const timer of this.timers) {
      timer.stop()
      timer.stop = systemTime.after(timer.dueMs - nowMs, () => this.fire(timer))
    }
    const due = [...this.timers].filter((timer) => timer.dueMs <= nowMs).sort((left, right) => left.dueMs - right.dueMs)
    for (const timer of due) if (this.timers.has(timer)) this.fire(timer)
  }

  private fire(timer: Timer): void {
    timer.stop()
    this.timers.delete(timer)
    timer.task()
  }
}
