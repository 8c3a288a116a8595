/**
 * The recent history of all queues of a node, for the dashboard's charts.
 *
 * Each sampling round adds a frame. A frame holds only the queues that changed in that round, with the values that they had before.
 * The history of a queue is rebuilt by starting from its latest values and walking the frames backwards. An idle queue therefore takes
 * no space in the frames, and nothing here keeps a deleted queue alive.
 *
 * The frames hold at most `changesMax` changes in total. If many queues are busy, the history of all queues gets shorter.
 */
import { QueuePasses } from "@effectmq/queues/scheduling/QueueChanges"
import type { AmqpQueueSample } from "@effectmq/schemas/admin/AmqpDetails"
import { byName, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"

type Values = Omit<AmqpQueueSample, "atMs">

export interface SampledQueue {
  readonly name: string
  counts(): Pick<Values, "ready" | "unacknowledged">
  totals?(): Pick<Values, "published" | "delivered">
}

export interface QueueHistoryLimits {
  readonly framesMax: number
  readonly changesMax: number
}

/** Half an hour at one round every five seconds, in at most 10 MB. */
const defaultLimits: QueueHistoryLimits = { framesMax: 360, changesMax: 250_000 }

/** A change is the id of the queue, followed by its four previous values. */
const changeLength = 5

interface Frame {
  readonly round: number
  readonly atMs: number
  readonly changes: Float64Array
}

type Latest = { -readonly [Name in keyof Values]: number } & { readonly id: number; readonly firstRound: number }

const noTotals = { published: 0, delivered: 0 }

export class QueueHistory {
  /** A round in which no queue can have changed needs no samples. */
  readonly passes = new QueuePasses()
  private readonly latestByQueue = new LargeWeakMap<SampledQueue, Latest>(byName)
  private readonly frames: Array<Frame> = []
  /** The changes of the round that is in progress. */
  private pending: Array<number> = []
  private round = 0
  private nextId = 0
  private changeCount = 0

  constructor(private readonly limits: QueueHistoryLimits = defaultLimits) {}

  /** The number of changes in the frames. */
  get size(): number {
    return this.changeCount
  }

  /** Call this at most once for each queue in a round. */
  sample(queue: SampledQueue): void {
    const { ready, unacknowledged } = queue.counts()
    const { delivered, published } = queue.totals?.() ?? noTotals
    const latest = this.latestByQueue.get(queue)
    if (latest === undefined) {
      this.latestByQueue.set(queue, { id: this.nextId++, firstRound: this.round, ready, unacknowledged, published, delivered })
    } else if (
      latest.ready !== ready ||
      latest.unacknowledged !== unacknowledged ||
      latest.published !== published ||
      latest.delivered !== delivered
    ) {
      this.pending.push(latest.id, latest.ready, latest.unacknowledged, latest.published, latest.delivered)
      Object.assign(latest, { ready, unacknowledged, published, delivered })
    }
  }

  endRound(atMs: number): void {
    this.frames.push({ round: this.round++, atMs, changes: Float64Array.from(this.pending) })
    this.changeCount += this.pending.length / changeLength
    this.pending = []
    while (this.frames.length > this.limits.framesMax || this.changeCount > this.limits.changesMax) {
      this.changeCount -= (this.frames.shift() as Frame).changes.length / changeLength
    }
  }

  /** Oldest first. It begins with the round in which the queue was first sampled. */
  samplesOf(queue: SampledQueue): ReadonlyArray<AmqpQueueSample> {
    const latest = this.latestByQueue.get(queue)
    if (latest === undefined) return []
    const { firstRound, id, ...current } = latest
    let values = valuesBefore(this.pending, id) ?? current
    const samples: Array<AmqpQueueSample> = []
    for (const { atMs, changes, round } of this.frames.toReversed()) {
      if (round < firstRound) break
      samples.push({ atMs, ...values })
      values = valuesBefore(changes, id) ?? values
    }
    return samples.reverse()
  }
}

const valuesBefore = (changes: ArrayLike<number>, id: number): Values | undefined => {
  for (let at = 0; at < changes.length; at += changeLength) {
    if (changes[at] === id) {
      return { ready: changes[at + 1], unacknowledged: changes[at + 2], published: changes[at + 3], delivered: changes[at + 4] }
    }
  }
  return undefined
}
