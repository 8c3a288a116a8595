/**
 * The requests of a link between queues, in the engine's types.
 */
import type { LinkedQueueState, QueueRequest } from "@effectmq/schemas/rpc/QueueLink"
import type { ConsumeOptions, Queue, QueueDeclaration } from "../Queue.js"
import type { QueueSettings } from "../QueueSettings.js"

/** As JSON can carry them. */
export type SentOptions = Omit<ConsumeOptions, "filter"> & {
  readonly filter?: { readonly values: ReadonlyArray<string>; readonly matchesUnfiltered: boolean } | undefined
}

export type Request = QueueRequest<QueueDeclaration, QueueSettings, SentOptions>

type WithoutCall<A> = A extends { readonly call: number } ? Omit<A, "call"> : never
export type Call = WithoutCall<Request>

export const stateOf = (queue: Queue): LinkedQueueState => ({
  counts: queue.counts(),
  totals: queue.totals?.(),
  fault: queue.fault,
  foreignTopic: queue.foreignTopic
})
