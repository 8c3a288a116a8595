/**
 * Gives queues the messages whose publisher cannot be refused any more: records of bound topics, and what other nodes pass on.
 * A queue that fails to store one is tried again, alone, and its later messages wait behind that one. The source bounds what waits here: it sends no more until it is answered.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Publisher, Queue } from "@effectmq/queues/Queue"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { PacedTasks } from "../routing/PacedTasks.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

const retryMs = 1000
/** A tick can end only between tasks, so a message to many queues takes several. */
const queuesPerTask = 250

/** Stores the message until the queue has room. */
export type KeepFor = (queue: Queue, done: (isKept: boolean) => void) => void

/** Whether its refusal is for lack of room, and leaves the message nowhere. */
const dropsWhenFull = ({ kind, settings }: Queue): boolean =>
  kind !== "stream" && (settings.overflow !== "reject-publish-dlx" || settings.deadLetterExchange === undefined)

class Handover implements Publisher {
  private openCount: number
  private isAccepted = true

  constructor(
    private readonly owner: QueueHandover,
    readonly number: number,
    readonly message: AmqpMessage,
    readonly queues: ReadonlyArray<Queue>,
    private readonly source: Publisher,
    private readonly keepFor: KeepFor | undefined
  ) {
    this.openCount = queues.length
  }

  /** The tag is the queue's index. */
  settled(index: number, accepted: boolean, isByRule?: boolean): void {
    const queue = this.queues[index] as Queue
    if (!accepted && isByRule === true && this.keepFor !== undefined && dropsWhenFull(queue)) {
      this.keepFor(queue, (isKept) => this.settled(index, isKept))
    } else if (accepted || isByRule === true) {
      this.isAccepted &&= accepted
      if (--this.openCount === 0) this.source.settled(0, this.isAccepted)
    } else this.owner.retryLater(this, index)
  }
}

export class QueueHandover {
  private readonly failed: Array<readonly [Handover, number]> = []
  private readonly failedNames = new Set<string>()
  private readonly tasks: PacedTasks
  private count = 0

  constructor(
    private readonly time: Time,
    private readonly queueNamed: (name: string) => Queue | undefined,
    private readonly isStopped: () => boolean,
    private readonly pressure?: WritePressure
  ) {
    this.tasks = new PacedTasks("amqp.queue-handover", time, isStopped, pressure)
  }

  /** `source` is told once, when each queue has the message or has refused it by a rule of its own. With `keepFor`, being full is no such rule. */
  deliver(message: AmqpMessage, queues: ReadonlyArray<Queue>, source: Publisher, keepFor?: KeepFor): void {
    if (queues.length === 0) source.settled(0, true)
    const handover = new Handover(this, this.count++, message, queues, source, keepFor)
    for (let from = 0; from < queues.length; from += queuesPerTask) {
      const until = Math.min(from + queuesPerTask, queues.length)
      this.tasks.run(() => {
        work.units += (workUnits.enqueue + (message.bodySize >> 10)) * (until - from)
        for (let index = from; index < until; index++) this.give(queues[index] as Queue, handover, index)
      })
    }
  }

  private give(queue: Queue, handover: Handover, index: number): void {
    if (this.failedNames.has(queue.name) || this.pressure?.isAtReserve === true) this.retryLater(handover, index)
    else queue.publish(handover.message, handover, index)
  }

  retryLater(handover: Handover, index: number): void {
    this.failedNames.add((handover.queues[index] as Queue).name)
    if (this.failed.push([handover, index]) === 1) this.time.after(retryMs, () => this.retry())
  }

  private retry(): void {
    if (this.isStopped()) return
    this.failedNames.clear()
    for (const [handover, index] of this.failed.splice(0).sort(([a], [b]) => a.number - b.number)) {
      const queue = handover.queues[index] as Queue
      // The message was not routed to a later queue of the same name.
      if (this.queueNamed(queue.name) !== queue) handover.settled(index, true)
      else this.give(queue, handover, index)
    }
  }
}
