/**
 * Finds the ends of many partitions with one call for each shard group.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { EndsOfMany } from "@effectmq/schemas/rpc/PartitionRpcs"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import type { ShardEnds } from "./RemoteShard.js"

export type TopicPartition = readonly [topic: Topic, partition: number]

/** The offsets of a partition, or the reason why they are unknown. */
export type PartitionEnds = { readonly startOffset: number; readonly endOffset: number; readonly sizeBytes?: number } | string

type Request = typeof EndsOfMany.payloadSchema.Type
type Answer = typeof EndsOfMany.successSchema.Type

const groupsAtOnce = 16
/** The owner may have to open every partition of a call, and must manage that within `callMsMax`. */
const partitionsPerCallMax = 256
const callMsMax = 4000

const requestOf = (wanted: ReadonlyArray<TopicPartition>): Request => {
  const topics: Array<Request["topics"][number] & { readonly partitions: Array<number> }> = []
  let last: Topic | undefined
  for (const [topic, partition] of wanted) {
    if (topic !== last) topics.push({ tenant: topic.tenant, topic: topic.name, topicId: topic.topicId, partitions: [] })
    last = topic
    topics[topics.length - 1].partitions.push(partition)
  }
  return { topics }
}

/** The result has the order of `wanted`. `ask` gets the partitions of one shard group. */
export const endsByGroup = (
  wanted: ReadonlyArray<TopicPartition>,
  groupOf: (topic: Topic, partition: number) => number | undefined,
  ask: (groupId: number | undefined, some: ReadonlyArray<TopicPartition>) => Effect.Effect<ReadonlyArray<PartitionEnds>>
): Effect.Effect<ReadonlyArray<PartitionEnds>> =>
  Effect.suspend(() => {
    const indexesByGroup = new Map<number | undefined, Array<number>>()
    for (const [index, [topic, partition]] of wanted.entries()) {
      const groupId = groupOf(topic, partition)
      if (indexesByGroup.get(groupId)?.push(index) === undefined) indexesByGroup.set(groupId, [index])
    }
    const ends = wanted.map((): PartitionEnds => "the owner has left the partition out of its answer")
    const askGroup = ([groupId, indexes]: [number | undefined, Array<number>]) => {
      const some = indexes.map((index) => wanted[index])
      return Effect.map(ask(groupId, some), (found) => {
        for (const [at, index] of indexes.entries()) ends[index] = found[at] ?? ends[index]
      })
    }
    return Effect.as(Effect.forEach(indexesByGroup, askGroup, { concurrency: groupsAtOnce, discard: true }), ends)
  })

/** Makes one `EndsOfMany` call. */
export const endsByCall = <E>(
  wanted: ReadonlyArray<TopicPartition>,
  call: (request: Request) => Effect.Effect<Answer, E>
): Effect.Effect<ReadonlyArray<PartitionEnds>, E> =>
  Effect.map(call(requestOf(wanted)), ({ committedOffsets, details, refusals, startOffsets }) => {
    const ends = startOffsets.map(
      (startOffset, at): PartitionEnds => ({
        startOffset,
        endOffset: committedOffsets[at],
        ...(details && { sizeBytes: details.sizesBytes[at] })
      })
    )
    for (const { index, message } of refusals) ends[index] = message
    return ends
  })

/**
 * Finds everything that `Ends` reports about many partitions of one topic. The result leaves out the partitions that are refused, and the
 * remaining partitions of a shard group after one of its calls has failed.
 */
export const detailedEnds = <E>(
  topic: Topic,
  partitions: ReadonlyArray<number>,
  groupOf: (partition: number) => number | undefined,
  call: (groupId: number | undefined, request: Request) => Effect.Effect<Answer, E> | undefined
): Effect.Effect<ReadonlyMap<number, ShardEnds>> =>
  Effect.suspend(() => {
    const partitionsByGroup = new Map<number | undefined, Array<number>>()
    for (const partition of partitions) {
      const groupId = groupOf(partition)
      if (partitionsByGroup.get(groupId)?.push(partition) === undefined) partitionsByGroup.set(groupId, [partition])
    }
    const endsByPartition = new Map<number, ShardEnds>()
    const askGroup = ([groupId, all]: [number | undefined, Array<number>]) =>
      Effect.gen(function* () {
        for (const some of Arr.chunksOf(all, partitionsPerCallMax)) {
          const topics = [{ tenant: topic.tenant, topic: topic.name, topicId: topic.topicId, partitions: some }]
          const answer = call(groupId, { topics, withDetails: true })
          if (answer === undefined) return
          const { committedOffsets, details, refusals, startOffsets } = yield* Effect.timeout(answer, callMsMax)
          if (details === undefined) return
          for (const [at, partition] of some.entries()) {
            endsByPartition.set(partition, {
              startOffset: startOffsets[at],
              committedOffset: committedOffsets[at],
              sizeBytes: details.sizesBytes[at],
              localStartOffset: details.localStartOffsets[at],
              tieredEndOffset: details.tieredEndOffsets[at]
            })
          }
          for (const { index } of refusals) endsByPartition.delete(some[index])
        }
      }).pipe(Effect.ignore)
    return Effect.as(Effect.forEach(partitionsByGroup, askGroup, { concurrency: groupsAtOnce, discard: true }), endsByPartition)
  })
