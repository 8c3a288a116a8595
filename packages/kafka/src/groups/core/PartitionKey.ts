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
  readonly tenantCreatedAtMs?: number | undefined
  /** The total number of partitions of the listed topics. If it is absent, the caller counts them. */
  readonly partitionCount?: number
  get(name: string): GroupTopic | undefined
  /** In the order of names. It is the same array until a topic changes. */
  list(): ReadonlyArray<GroupTopic>
}

const none: ReadonlyArray<GroupTopic> = []

export const noTopics: GroupTopics = { get: () => undefined, list: () => none }

export const isPartitionIndex = (index: number): boolean => index >= 0 && index < partitionsPerTopic

export const partitionKey = (topicId: number, index: number): PartitionKey => topicId * partitionsPerTopic + index

export const topicIdOfKey = (key: PartitionKey): number => Math.floor(key / partitionsPerTopic)

export const indexOfKey = (key: PartitionKey): number => key - topicIdOfKey(key) * partitionsPerTopic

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

/** The index of the first key that is not below this one. */
export const positionAmong = (sorted: ReadonlyArray<PartitionKey>, key: PartitionKey): number => {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if (sorted[middle] < key) low = middle + 1
    else high = middle
  }
  return low
}

/** Tests whether the list has a key. The keys must be asked for in rising order, so that all tests together read the list once. */
export const risingTest = (sorted: ReadonlyArray<PartitionKey>): ((key: PartitionKey) => boolean) => {
  let at = 0
  return (key) => {
    while (at < sorted.length && sorted[at] < key) at++
    return at < sorted.length && sorted[at] === key
  }
}

/** The partition indexes of each topic. */
export function* topicsOf(sorted: ReadonlyArray<PartitionKey>): Generator<[topicId: number, indexes: Array<number>]> {
  for (let at = 0; at < sorted.length;) {
    const topicId = topicIdOfKey(sorted[at])
    const indexes = [indexOfKey(sorted[at++])]
    while (at < sorted.length && topicIdOfKey(sorted[at]) === topicId) indexes.push(indexOfKey(sorted[at++]))
    yield [topicId, indexes]
  }
}
