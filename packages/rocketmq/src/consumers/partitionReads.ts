/**
 * The two calls of `Consumers` that read a partition, translated to the calls of `@effectmq/topics`.
 */
import type { NodeCallFailed } from "@effectmq/network/nodes/rpc/NodeCallFailed"
import { type ConsumerRefused, refused, unavailable } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { PartitionRefused } from "@effectmq/schemas/rpc/PartitionRpcs"
import { localPartitions } from "@effectmq/topics/LocalPartitions"
import type { ConsumerReads } from "@effectmq/topics/TopicPartitions"
import * as Effect from "effect/Effect"
import type { Calls } from "./ConsumerPorts.js"

export const refusalOf = (error: ConsumerRefused | PartitionRefused | NodeCallFailed): ConsumerRefused => {
  if (error._tag === "ConsumerRefused") return error
  if (error.reason === "elsewhere" || error.reason === "unreachable") return refused("elsewhere", error.message)
  if (error.reason === "full") return refused("full", error.message)
  if (error._tag === "PartitionRefused") return unavailable(error)
  return unavailable({ message: error.message, isOutcomeUnknown: error.reason !== "overloaded" })
}

export const asConsumerCalls = (reads: ConsumerReads): Calls<"Read" | "OffsetAt"> => ({
  Read: (call) => Effect.mapError(reads.Fetch(call), refusalOf),
  OffsetAt: ({ timeMs, ...place }) =>
    Effect.mapBoth(reads.OffsetForTimestamp({ ...place, timestampMs: timeMs }), {
      onFailure: refusalOf,
      onSuccess: ({ offset }) => offset
    })
})

/** Reads this node's partitions. */
export const partitionReads = Effect.map(localPartitions, asConsumerCalls)
