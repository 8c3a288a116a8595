/**
 * A partition that a request names and this node must lead.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../Session.js"
import type { Partition } from "../topics/Partition.js"

/** The open partition, or an error code. */
export const openLed = ({ topics }: Client, topic: Topic | undefined, index: number): Effect.Effect<Partition | number> => {
  if (topic === undefined || index < 0 || index >= topic.partitions) return Effect.succeed(ErrorCode.unknownTopicOrPartition)
  if (!topics.leads(topic, index)) return Effect.succeed(ErrorCode.notLeaderOrFollower)
  return Effect.map(topics.openOrLog(topic, index), (partition) => partition ?? ErrorCode.kafkaStorageError)
}
