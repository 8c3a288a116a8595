/**
 * Delays the answer to a close or a detach until the auto-delete queues in other shard groups have seen the cancels that it causes. Otherwise the client's next
 * declaration, through another node, could get a queue that is about to end.
 */
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import type { Queue } from "@effectmq/queues/Queue"
import type { Topology } from "../topology/Topology.js"

interface ClosingChannel {
  readonly consumersByTag: ReadonlyMap<string, { readonly queue: Queue }>
  readonly host: { readonly topology: Topology }
}

/** A shard group that does not answer must not keep a client from closing. */
const waitMsMax = 1000

/** Must be called before the consumers end. */
export const remoteAutoDeleteQueues = (
  { topology }: ClosingChannel["host"],
  consumers: Iterable<{ readonly queue: Queue }>
): ReadonlyArray<RemoteQueue> =>
  [...consumers].flatMap(({ queue }) =>
    queue instanceof RemoteQueue && topology.handleOf(queue)?.definition.autoDelete === true ? [queue] : []
  )

export const remoteAutoDeleteQueuesOf = (channels: Iterable<ClosingChannel>): ReadonlyArray<RemoteQueue> =>
  [...channels].flatMap(({ consumersByTag, host }) => remoteAutoDeleteQueues(host, consumersByTag.values()))

/** The connection's frames wait until `answer` has been called. */
export const afterCancels = (
  connection: { readonly isClosed: boolean; hold(): void; release(): void },
  queues: Iterable<RemoteQueue>,
  answer: () => void
): void => {
  const waiting = new Set(queues)
  const [first] = waiting
  if (first === undefined) return answer()
  const finish = (): void => {
    waiting.clear()
    stop()
    if (!connection.isClosed) answer()
    connection.release()
  }
  const stop = first.turns.time.after(waitMsMax, finish)
  connection.hold()
  for (const queue of [...waiting]) queue.whenCurrent(() => waiting.delete(queue) && waiting.size === 0 && finish())
}
