/**
 * How a queue behaves: its arguments and its policy, checked and merged (`QueueArguments`). A policy may change them while the queue
 * lives.
 */
import type { QueueDeclaration, QueueSettings } from "@effectmq/schemas/rpc/QueueLink"

export type QueueKind = QueueDeclaration["kind"]

/** What happens when a queue is full: the oldest go, or the new one is refused, and in the last case dead-lettered as well. */
export type Overflow = QueueSettings["overflow"]

export type { QueueSettings }

export const plainSettings: QueueSettings = {
  overflow: "drop-head",
  deadLetterAtLeastOnce: false,
  priorityMax: 0,
  singleActiveConsumer: false
}
