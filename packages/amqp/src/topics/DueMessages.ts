/**
 * Routes the messages of delayed exchanges that are due, and keeps those that meet an obstacle.
 *
 * They stay in the delayed delivery's store meanwhile, and count towards its limits. Each second one is offered to each obstacle, and two more
 * for each that passes: a queue that stays full costs one try a second, however many wait for it.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Queue } from "@effectmq/queues/Queue"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { PacedTasks } from "../routing/PacedTasks.js"

/** A full queue, or the name of another cause: a destination whose dead letters cannot be stored, stale metadata or an unreadable message. */
export type Obstacle = Queue | string

/** Routes one message, and answers with its obstacle, if any. */
type Attempt = (answered: (obstacle: Obstacle | undefined) => void) => void

const retryMs = 1000

export class DueMessages {
  private readonly tasks: PacedTasks
  private readonly waitingByObstacle = new Map<Obstacle, Fifo<Attempt>>()
  private isRetryDue = false

  constructor(
    private readonly time: Time,
    private readonly isStopped: () => boolean,
    pressure?: WritePressure
  ) {
    this.tasks = new PacedTasks("amqp.due-messages", time, isStopped, pressure)
  }

  add(attempt: Attempt, waitedFor?: Obstacle): void {
    this.tasks.run(() =>
      attempt((obstacle) => {
        if (obstacle !== undefined) this.keep(attempt, obstacle)
        if (waitedFor !== undefined && obstacle !== waitedFor) this.offer(waitedFor, 2)
      })
    )
  }

  private keep(attempt: Attempt, obstacle: Obstacle): void {
    const waiting = this.waitingByObstacle.get(obstacle) ?? new Fifo<Attempt>()
    this.waitingByObstacle.set(obstacle, waiting)
    waiting.push(attempt)
    this.retryLater()
  }

  private retryLater(): void {
    if (this.isRetryDue || this.waitingByObstacle.size === 0 || this.isStopped()) return
    this.isRetryDue = true
    this.time.after(retryMs, () => {
      this.isRetryDue = false
      for (const obstacle of [...this.waitingByObstacle.keys()]) this.offer(obstacle, 1)
      this.retryLater()
    })
  }

  private offer(obstacle: Obstacle, count: number): void {
    const waiting = this.waitingByObstacle.get(obstacle)
    if (waiting === undefined) return
    const attempts = Array.from({ length: Math.min(count, waiting.length) }, () => waiting.shift() as Attempt)
    if (waiting.length === 0) this.waitingByObstacle.delete(obstacle)
    for (const attempt of attempts) this.add(attempt, obstacle)
  }
}
