/**
 * The offsets that the broker has stored for a group.
 *
 * The broker removes them when their topic is deleted, but a commit that was in flight can arrive after the topic has been created again.
 * The metadata of each commit therefore names the id of the topic that the offset belongs to.
 */
import type { Admin } from "kafkajs"

const prefix = "topicId="

export const commitMetadataOf = (topicId: string): string => prefix + topicId

/**
 * By partition. A partition without a position is absent, and one whose position belongs to an earlier topic of this name has undefined.
 * An offset that names no id, as when an operator has reset it, is valid.
 */
export const storedOffsets = async (
  admin: Admin,
  { groupId, topic, topicId }: { readonly groupId: string; readonly topic: string; readonly topicId: string }
): Promise<ReadonlyMap<number, number | undefined>> => {
  // With a list of topics, KafkaJS would ask only for the partitions in its cached metadata.
  const stored = (await admin.fetchOffsets({ groupId })).find((one) => one.topic === topic)?.partitions ?? []
  const offsets = new Map<number, number | undefined>()
  for (const { metadata, offset, partition } of stored) {
    const isOfOtherTopic = metadata?.startsWith(prefix) === true && metadata !== commitMetadataOf(topicId)
    if (Number(offset) >= 0) offsets.set(partition, isOfOtherTopic ? undefined : Number(offset))
  }
  return offsets
}
