/**
 * Finds the ends of many partitions with one call for each shard group.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { EndsOfMany } from "@effectmq/schemas/rpc/PartitionRpcs"
import * as Effect from "effect/Effect"

export type TopicPartition = readonly [topic: Topic, partition: number]

/** The offsets of a partition, or the reason why they are unknown. */
export type PartitionEnds = { readonly startOffset: number; readonly endOffset: number } | string

type Request = typeof EndsOfMany.payloadSchema.Type
type Answer = typeof EndsOfMany.successSchema.Type

const groupsAtOnce = 16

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
  Effect.map(call(requestOf(wanted)), ({ committedOffsets, refusals, startOffsets }) => {
    const ends = startOffsets.map((startOffset, at): PartitionEnds => ({ startOffset, endOffset: committedOffsets[at] }))
    for (const { index, message } of refusals) ends[index] = message
    return ends
  })
