/**
 * How many members hold each partition. The first holder is one bit, so neighbouring partitions share an entry of a map.
 */
import { indexOfKey, type PartitionKey, risingTest, topicIdOfKey } from "./PartitionKey.js"

const keysPerWord = 16

const wordOf = (key: PartitionKey): number => Math.floor(indexOfKey(key) / keysPerWord)
const bitOf = (key: PartitionKey): number => 1 << (indexOfKey(key) & (keysPerWord - 1))

export class HolderCounts {
  /** By the word's place in its topic, then by topic id. Both are small integers, which a Map finds much faster than larger numbers. */
  private readonly bitsByWord = new Map<number, Map<number, number>>()
  /** The holders after the first. */
  private readonly othersByKey = new Map<PartitionKey, number>()

  has(key: PartitionKey): boolean {
    return ((this.bitsByWord.get(wordOf(key))?.get(topicIdOfKey(key)) ?? 0) & bitOf(key)) !== 0
  }

  add(key: PartitionKey): void {
    const bitsByTopic = this.bitsByWord.get(wordOf(key)) ?? new Map<number, number>()
    if (bitsByTopic.size === 0) this.bitsByWord.set(wordOf(key), bitsByTopic)
    const bits = bitsByTopic.get(topicIdOfKey(key)) ?? 0
    if ((bits & bitOf(key)) === 0) bitsByTopic.set(topicIdOfKey(key), bits | bitOf(key))
    else this.othersByKey.set(key, (this.othersByKey.get(key) ?? 0) + 1)
  }

  /** The partition must have a holder. */
  remove(key: PartitionKey): void {
    const others = this.othersByKey.size === 0 ? undefined : this.othersByKey.get(key)
    if (others === 1) return void this.othersByKey.delete(key)
    if (others !== undefined) return void this.othersByKey.set(key, others - 1)
    const bitsByTopic = this.bitsByWord.get(wordOf(key)) as Map<number, number>
    const bits = (bitsByTopic.get(topicIdOfKey(key)) ?? 0) & ~bitOf(key)
    if (bits === 0) bitsByTopic.delete(topicIdOfKey(key))
    else bitsByTopic.set(topicIdOfKey(key), bits)
    if (bitsByTopic.size === 0) this.bitsByWord.delete(wordOf(key))
  }

  /** One holder's partitions have changed. Both lists are sorted. */
  replace(before: ReadonlyArray<PartitionKey>, after: ReadonlyArray<PartitionKey>): void {
    if (before === after) return
    const [isKept, wasHeld] = [risingTest(after), risingTest(before)]
    for (const key of before) if (!isKept(key)) this.remove(key)
    for (const key of after) if (!wasHeld(key)) this.add(key)
  }
}
