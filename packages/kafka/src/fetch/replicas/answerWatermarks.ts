/**
 * The owner's side of `watermarks/1`.
 */
import type { ReplicaView } from "@effectmq/cluster/ShardGroups"
import type { WantedPartition, Watermarks, WatermarksAnswer, WatermarksCall } from "@effectmq/schemas/rpc/WatermarkRpcs"
import { forEachInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Partition } from "../../topics/Partition.js"
import type { TopicsService } from "../../topics/Topics.js"
import { shardIdOf } from "../../topics/FollowedPartition.js"

/** Returns null unless the journal replicates all of the partition. That excludes topics in memory, shared stores and unfinished moves between engines. */
export const watermarksOf = (replica: ReplicaView, partition: Partition): Watermarks | null => {
  const { index, isClosed, shard, topic } = partition
  const copy = replica.copyOf(topic.engine, shardIdOf(topic, index))
  if (isClosed || copy === undefined || copy.shard.committedOffset() < shard.committedOffset()) return null
  return [copy.incarnation, shard.startOffset(), shard.committedOffset(), partition.stableOffset()]
}

const lookUp = Effect.fnUntraced(function* (
  all: TopicsService,
  replica: ReplicaView,
  [tenant, topicId, index, leaderEpoch]: WantedPartition
) {
  const topics = yield* all.of(tenant)
  const topic = topics.byId(topicId)
  if (topic === undefined || index < 0 || index >= topic.partitions || !topics.leads(topic, index)) return null
  const partition = yield* topics.open(topic, index)
  return partition.topic.topicId === topicId && partition.leaderEpoch === leaderEpoch ? watermarksOf(replica, partition) : null
})

export const answerWatermarks = (
  topics: TopicsService,
  replica: ReplicaView | undefined,
  call: WatermarksCall
): Effect.Effect<WatermarksAnswer> => {
  if (replica?.isFollowedBy(call.nodeId) !== true) return Effect.succeed(null)
  const partitions: Array<Watermarks | null> = []
  const add = (wanted: WantedPartition) =>
    Effect.match(lookUp(topics, replica, wanted), {
      onSuccess: (found) => partitions.push(found),
      onFailure: () => partitions.push(null)
    })
  return Effect.map(forEachInSteps("kafka.answer-watermarks", call.partitions, add), () => ({
    appliedIndex: replica.appliedIndex(),
    partitions
  }))
}
