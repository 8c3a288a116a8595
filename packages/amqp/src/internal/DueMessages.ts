/**
 * Routes the messages of delayed exchanges that are due, a work budget's worth per tick, and keeps those that a full queue has refused.
 *
 * They stay in the delayed delivery's store meanwhile, and count towards its limits. Each second one is offered to each full queue, and two more
 * for each that it takes: a queue that stays full costs one try a second, however many wait for it.
 */
import { Fifo } from "@effectmq/messaging/core/Fifo"
import type { Time } from "@effectmq/messaging/Time"
import type { Queue } from "../queue/Queue.js"
import { work } from "./Work.js"

/** Routes one message, and answers with a queue that was too full for it, if any. */
type Attempt = (answered: (full: Queue | undefined) => void) => void

const retryMs = 1000

export class DueMessages {
  private readonly ready = new Fifo<{ readonly attempt: Attempt; readonly waitedFor: Queue | undefined }>()
  private readonly waitingByQueue = new Map<Queue, Fifo<Attempt>>()
  private isScheduled = false
  private isRetryDue = false

  constructor(
    private readonly time: Time,
    private readonly isStopped: () => boolean
  ) {}

  add(attempt: Attempt, waitedFor?: Queue): void {
    this.ready.push({ attempt, waitedFor })
    this.schedule()
  }

  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.time.afterTick(() => this.run())
  }

  private run(): void {
    this.isScheduled = false
    if (this.isStopped()) return
    work.beginTick()
    for (let next = this.ready.shift(); next !== undefined; next = work.isTickSpent ? undefined : this.ready.shift()) {
      const { attempt, waitedFor } = next
      attempt((full) => {
        if (full !== undefined) this.keep(attempt, full)
        if (waitedFor !== undefined && full !== waitedFor) this.offer(waitedFor, 2)
      })
    }
    if (this.ready.length > 0) this.schedule()
  }

  private keep(attempt: Attempt, full: Queue): void {
    const waiting = this.waitingByQueue.get(full) ?? new Fifo<Attempt>()
    this.waitingByQueue.set(full, waiting)
    waiting.push(attempt)
    this.retryLater()
  }

  private retryLater(): void {
    if (this.isRetryDue || this.waitingByQueue.size === 0 || this.isStopped()) return
    this.isRetryDue = true
    this.time.after(retryMs, () => {
      this.isRetryDue = false
      for (const queue of this.waitingByQueue.keys()) this.offer(queue, 1)
      this.retryLater()
    })
  }

  private offer(queue: Queue, count: number): void {
    const waiting = this.waitingByQueue.get(queue)
    if (waiting === undefined) return
    for (let left = Math.min(count, waiting.length); left > 0; left--) this.add(waiting.shift() as Attempt, queue)
    if (waiting.length === 0) this.waitingByQueue.delete(queue)
  }
}
