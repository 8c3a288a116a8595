/**
 * The port `Time` of messaging, as the test says: time stands still until it is moved, and ticks end when they are ended. The calendar
 * can be set; timers go by how much time has passed.
 */
import { AgreedClock } from "@effectmq/runtime/clock/AgreedClock"
import { processClock } from "@effectmq/runtime/clock/NodeClock"

interface Timer {
  readonly dueMs: number
  readonly task: () => void
}

export class ManualTime {
  private tasks: Array<() => void> = []
  private timers: Array<Timer> = []
  private setByMs = 0
  private guarded: AgreedClock | undefined

  constructor(private now = 1_700_000_000_000) {}

  nowMs(): number {
    return this.now + this.setByMs
  }

  /** By a clock that nobody sets. */
  uptimeMs(): number {
    return this.now
  }

  /** Somebody sets the calendar's clock, by so much; no time passes. */
  setClock(byMs: number): void {
    this.setByMs += byMs
    this.guarded?.review()
  }

  /** Makes this the clock of the process, which distrusts its jumps as a single node does. Returns a function that ends that. */
  distrustJumps(): () => void {
    const clock = new AgreedClock({ wallMs: () => this.nowMs(), uptimeMs: () => this.uptimeMs() })
    const { current } = processClock
    clock.use()
    clock.followHost()
    this.guarded = clock
    processClock.current = () => clock
    return () => {
      processClock.current = current
    }
  }

  afterTick(task: () => void): void {
    this.tasks.push(task)
  }

  after(delayMs: number, task: () => void): () => void {
    const timer = { dueMs: this.now + Math.max(0, delayMs), task }
    this.timers.push(timer)
    return () => {
      this.timers = this.timers.filter((other) => other !== timer)
    }
  }

  get pending(): number {
    return this.tasks.length
  }

  endTick(): void {
    while (this.tasks.length > 0) this.endTurn()
  }

  /** Runs the tasks that wait now. Those that they add wait for the next call. */
  endTurn(): void {
    for (const task of this.tasks.splice(0)) task()
  }

  advance(ms: number): void {
    const untilMs = this.now + ms
    for (;;) {
      const due = this.timers.filter(({ dueMs }) => dueMs <= untilMs).sort((a, b) => a.dueMs - b.dueMs)[0]
      if (due === undefined) break
      this.timers = this.timers.filter((timer) => timer !== due)
      this.now = due.dueMs
      due.task()
    }
    this.now = untilMs
  }
}
