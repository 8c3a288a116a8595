/**
 * A partition as one number, so that assignments are plain sets. It holds the topic's number, so a topic that is created again under an
 * old name has other keys.
 */
export type PartitionKey = number

const partitionsPerTopic = 2 ** 20

export interface GroupTopic {
  readonly name: string
  readonly topicId: number
  readonly partitions: number
}

/** The topics of a tenant. */
export interface GroupTopics {
  get(name: string): GroupTopic | undefined
  /** The same array until a topic changes. */
  list(): ReadonlyArray<GroupTopic>
}

const none: ReadonlyArray<GroupTopic> = []

export const noTopics: GroupTopics = { get: () => undefined, list: () => none }

export const isPartitionIndex = (index: number): boolean => index >= 0 && index < partitionsPerTopic

export const partitionKey = (topicId: number, index: number): PartitionKey => topicId * partitionsPerTopic + index

export const topicIdOfKey = (key: PartitionKey): number => Math.floor(key / partitionsPerTopic)

export const indexOfKey = (key: PartitionKey): number => key % partitionsPerTopic

export const sortedKeys = (keys: Iterable<PartitionKey>): Array<PartitionKey> => [...keys].sort((left, right) => left - right)

/** Partition indexes by topic id, both rising. */
export const byTopic = (keys: Iterable<PartitionKey>): Map<number, Array<number>> => {
  const indexesByTopic = new Map<number, Array<number>>()
  for (const key of sortedKeys(keys)) {
    const indexes = indexesByTopic.get(topicIdOfKey(key))
    if (indexes === undefined) indexesByTopic.set(topicIdOfKey(key), [indexOfKey(key)])
    else indexes.push(indexOfKey(key))
  }
  return indexesByTopic
}
