/**
 * Routes the messages of delayed exchanges that are due, and keeps those that a full queue has refused.
 *
 * They stay in the delayed delivery's store meanwhile, and count towards its limits. Each second one is offered to each full queue, and two more
 * for each that it takes: a queue that stays full costs one try a second, however many wait for it.
 */
import { Fifo } from "@effectmq/messaging/core/Fifo"
import type { Time } from "@effectmq/messaging/Time"
import type { Queue } from "../queue/Queue.js"
import type { WritePressure } from "../queue/WritePressure.js"
import { PacedTasks } from "./PacedTasks.js"

/** Routes one message, and answers with a queue that was too full for it, if any. */
type Attempt = (answered: (full: Queue | undefined) => void) => void

const retryMs = 1000

export class DueMessages {
  private readonly tasks: PacedTasks
  private readonly waitingByQueue = new Map<Queue, Fifo<Attempt>>()
  private isRetryDue = false

  constructor(
    private readonly time: Time,
    private readonly isStopped: () => boolean,
    pressure?: WritePressure
  ) {
    this.tasks = new PacedTasks(time, isStopped, pressure)
  }

  add(attempt: Attempt, waitedFor?: Queue): void {
    this.tasks.run(() =>
      attempt((full) => {
        if (full !== undefined) this.keep(attempt, full)
        if (waitedFor !== undefined && full !== waitedFor) this.offer(waitedFor, 2)
      })
    )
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
      for (const queue of [...this.waitingByQueue.keys()]) this.offer(queue, 1)
      this.retryLater()
    })
  }

  private offer(queue: Queue, count: number): void {
    const waiting = this.waitingByQueue.get(queue)
    if (waiting === undefined) return
    const attempts = Array.from({ length: Math.min(count, waiting.length) }, () => waiting.shift() as Attempt)
    if (waiting.length === 0) this.waitingByQueue.delete(queue)
    for (const attempt of attempts) this.add(attempt, queue)
  }
}
