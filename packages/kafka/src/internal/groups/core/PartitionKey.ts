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

/** From this length on, a copy into a typed array is cheaper than calls of a comparator. */
const typedSortLengthMin = 256

export const sortedKeys = (keys: Iterable<PartitionKey>): Array<PartitionKey> => {
  const list = [...keys]
  if (list.every((key, at) => at === 0 || list[at - 1] <= key)) return list
  if (list.length < typedSortLengthMin) return list.sort((left, right) => left - right)
  const sorted = new Float64Array(list).sort()
  for (let at = 0; at < list.length; at++) list[at] = sorted[at]
  return list
}

export const isAmong = (sorted: ReadonlyArray<PartitionKey>, key: PartitionKey): boolean => {
  let low = 0
  for (let high = sorted.length; low < high; ) {
    const middle = (low + high) >>> 1
    if (sorted[middle] < key) low = middle + 1
    else high = middle
  }
  return sorted[low] === key
}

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
