/**
 * The host of a queue that may be represented by an `OpeningQueue`. The virtual host then knows the queue only by that stand-in.
 */
import type { DeadLetter, Publisher, Queue, QueueHost } from "../Queue.js"
import type { OpeningQueue } from "./OpeningQueue.js"

export class HostBehindStandIn implements QueueHost {
  standIn: OpeningQueue | undefined

  constructor(private readonly host: QueueHost) {}

  get isRestoring(): boolean {
    return this.host.isRestoring === true
  }

  get confirmsDeadLetters(): boolean {
    return this.host.confirmsDeadLetters === true
  }

  deadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    this.host.deadLetter(letter, publisher, tag)
  }

  ended(queue: Queue): void {
    this.host.ended(this.standIn ?? queue)
  }
}
