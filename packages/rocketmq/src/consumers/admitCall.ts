/**
 * Declares the consistency of every call that reads the state of a consumer group or of held records, and waits for the proof that it needs.
 */
import { type Consistency, type Ownership, requireOwnership } from "@effectmq/cluster/ownership/Ownership"
import { type ConsumerCall, type ConsumerRefused, unavailable } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"

/** `TopicPartitions` declares the reads of partitions. `Unresolved` may be outdated, because it only makes producers resolve their records. */
export type SlotCall = Exclude<ConsumerCall, "Read" | "OffsetAt" | "Unresolved">

const consistencyByCall: Readonly<Record<SlotCall, Consistency>> = {
  // A client that finds no position may start at the end of the partition.
  Position: "confirmed",
  Describe: "confirmed",
  // These two can succeed without a write, if there is nothing to change.
  Reset: "confirmed",
  Resolve: "confirmed",
  Commit: "written",
  Hold: "written",
  Lock: "written",
  Settle: "written",
  Receive: "leased",
  Report: "leased"
}

export const admitCall = (ownership: Ownership, call: SlotCall): Effect.Effect<void, ConsumerRefused> =>
  Effect.mapError(requireOwnership(ownership, consistencyByCall[call]), unavailable)
