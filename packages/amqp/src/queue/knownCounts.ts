/**
 * A queue that is not open yet, or whose shard group is out of reach, has counts of 0 or old ones. No answer may report those, because
 * an autoscaler would stop the workers of a full queue.
 */
import type { Queue, QueueCounts } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"

type CountedQueue = Pick<Queue, "counts" | "fault">

interface ConfirmingHost {
  readonly topology: { handleOf(queue: Queue): object | undefined }
  whenConfirmed(queue: Queue, callback: () => void): void
}

/** A queue whose store is slow or down answers each question after about a second. */
const questionsMax = 10

export const hasCounts = (queue: CountedQueue): boolean =>
  queue.fault === undefined && (!(queue instanceof RemoteQueue) || queue.isAttached)

export const knownCounts = (queue: CountedQueue): QueueCounts | undefined => (hasCounts(queue) ? queue.counts() : undefined)

/** For metrics: a sum that includes these counts is not a number either. */
export const unknownCounts: QueueCounts = {
  ready: Number.NaN,
  unacknowledged: Number.NaN,
  consumers: Number.NaN,
  readyBytes: Number.NaN
}

/** Calls back with the counts that the queue's owner has confirmed, or with undefined if the queue stays unavailable. */
export const whenCounted = (
  host: ConfirmingHost,
  queue: Queue,
  callback: (counts: QueueCounts | undefined) => void,
  questionsLeft = questionsMax
): void =>
  host.whenConfirmed(queue, () => {
    // A declaration that a deletion has overtaken has succeeded all the same.
    if (hasCounts(queue) || host.topology.handleOf(queue) === undefined) callback(queue.counts())
    else if (questionsLeft > 1) whenCounted(host, queue, callback, questionsLeft - 1)
    else callback(undefined)
  })
