/**
 * A partition that a request names and this node must lead.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import type { Call } from "./Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Partition } from "../topics/Partition.js"
import { admitRead } from "./consistency.js"

/** Returns the open partition once it may be read with the consistency of the call's API, and otherwise an error code. */
export const openLed = (call: Call, topic: Topic | undefined, index: number): Effect.Effect<Partition | number> => {
  const { topics } = call.client
  if (topic === undefined || index < 0 || index >= topic.partitions) return Effect.succeed(ErrorCode.unknownTopicOrPartition)
  if (!topics.leads(topic, index)) return Effect.succeed(ErrorCode.notLeaderOrFollower)
  return Effect.flatMap(topics.openOrCode(topic, index), (partition) =>
    typeof partition === "number" ? Effect.succeed(partition) : admitRead(partition, call)
  )
}
