/**
 * The sums of the counts of a node's queues, for its gauges.
 *
 * A reading begins a pass over the queues. A pass over very many queues continues in later turns of the event loop, and readings return
 * the sums of the previous pass until it ends. A sum is NaN while the counts of one of its queues are not known.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { QueuePasses, queueChanges } from "@effectmq/queues/scheduling/QueueChanges"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { knownCounts, unknownCounts } from "../queue/knownCounts.js"

type CountedQueue = Pick<Queue, "counts" | "fault">

/** Queues between two looks at the clock. The first 32 portions never pause. */
const queuesPerPortion = 256

const noSums = () => ({ queues: 0, consumers: 0, ready: 0, unacknowledged: 0 })

const unknownSums: ReturnType<typeof noSums> = { ...unknownCounts, queues: Number.NaN }

export class QueueSums {
  private sums = unknownSums
  private readonly passes = new QueuePasses()
  private isPassing = false

  constructor(
    private readonly visitQueues: (visit: (queue: CountedQueue) => void) => Iterable<void>,
    private readonly makeSteps: () => Pick<Steps, "isDue" | "resume"> = () => new Steps("amqp.queue-sums")
  ) {}

  read(): Readonly<ReturnType<typeof noSums>> {
    if (!this.isPassing && this.passes.isNeeded) runInSteps(this.makeSteps(), this.pass())
    return this.sums
  }

  private *pass(): Generator<void> {
    this.isPassing = true
    try {
      const queues: Array<CountedQueue> = []
      // A queue that comes or goes while they are listed must cause another pass.
      const changeCount = queueChanges.count
      yield* this.visitQueues((queue) => {
        // The previous sums lack the queues of a shard group that has arrived since.
        if (queues.push(queue) > this.sums.queues + queuesPerPortion) this.sums = unknownSums
      })
      this.passes.begin(queues.length, changeCount)
      const sums = noSums()
      for (const queue of queues) {
        const { consumers, ready, unacknowledged } = knownCounts(queue) ?? unknownCounts
        sums.consumers += consumers
        sums.ready += ready
        sums.unacknowledged += unacknowledged
        if (++sums.queues % queuesPerPortion === 0) yield
      }
      this.sums = sums
    } finally {
      this.isPassing = false
    }
  }
}
