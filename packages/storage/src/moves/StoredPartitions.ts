/**
 * The shards of one engine by topic, so that the shards of a topic are found without listing all.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"

type TopicName = Pick<ShardId, "tenant" | "topic">

const keyOf = ({ tenant, topic }: TopicName): string => `${tenant}/${topic}`

export class StoredPartitions {
  private readonly partitionsByTopic = new Map<string, Set<number>>()

  of(topic: TopicName): ReadonlyArray<number> {
    return [...(this.partitionsByTopic.get(keyOf(topic)) ?? [])]
  }

  has(id: ShardId): boolean {
    return this.partitionsByTopic.get(keyOf(id))?.has(id.partition) === true
  }

  add(id: ShardId): void {
    const key = keyOf(id)
    if (this.partitionsByTopic.get(key)?.add(id.partition) === undefined) this.partitionsByTopic.set(key, new Set([id.partition]))
  }

  delete(id: ShardId): void {
    const partitions = this.partitionsByTopic.get(keyOf(id))
    if (partitions?.delete(id.partition) === true && partitions.size === 0) this.partitionsByTopic.delete(keyOf(id))
  }
}
