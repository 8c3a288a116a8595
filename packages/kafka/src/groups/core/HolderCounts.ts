/**
 * How many members hold each partition. The first holder is one bit, so neighbouring partitions share an entry of a map.
 */
import { indexOfKey, type PartitionKey, topicIdOfKey } from "./PartitionKey.js"

const keysPerWord = 16

/** The first partitions of neighbouring topics share a word, because a member may hold 100,000 topics with one partition each. */
const isFirst = (key: PartitionKey): boolean => indexOfKey(key) === 0

const wordOf = (key: PartitionKey): number => (isFirst(key) ? -1 : Math.floor(indexOfKey(key) / keysPerWord))
const slotOf = (key: PartitionKey): number => (isFirst(key) ? Math.floor(topicIdOfKey(key) / keysPerWord) : topicIdOfKey(key))
const bitOf = (key: PartitionKey): number => 1 << ((isFirst(key) ? topicIdOfKey(key) : indexOfKey(key)) & (keysPerWord - 1))

export class HolderCounts {
  /** By `wordOf`, then by `slotOf`. Both are small integers, which a Map finds much faster than larger numbers. */
  private readonly bitsByWord = new Map<number, Map<number, number>>()
  /** The holders after the first. */
  private readonly othersByKey = new Map<PartitionKey, number>()

  has(key: PartitionKey): boolean {
    return ((this.bitsByWord.get(wordOf(key))?.get(slotOf(key)) ?? 0) & bitOf(key)) !== 0
  }

  add(key: PartitionKey): void {
    const word = wordOf(key)
    const slot = slotOf(key)
    const bit = bitOf(key)
    const bitsBySlot = this.bitsByWord.get(word) ?? new Map<number, number>()
    if (bitsBySlot.size === 0) this.bitsByWord.set(word, bitsBySlot)
    const bits = bitsBySlot.get(slot) ?? 0
    if ((bits & bit) === 0) bitsBySlot.set(slot, bits | bit)
    else this.othersByKey.set(key, (this.othersByKey.get(key) ?? 0) + 1)
  }

  /** The partition must have a holder. */
  remove(key: PartitionKey): void {
    const others = this.othersByKey.size === 0 ? undefined : this.othersByKey.get(key)
    if (others === 1) return void this.othersByKey.delete(key)
    if (others !== undefined) return void this.othersByKey.set(key, others - 1)
    const bitsBySlot = this.bitsByWord.get(wordOf(key)) as Map<number, number>
    const bits = (bitsBySlot.get(slotOf(key)) ?? 0) & ~bitOf(key)
    if (bits === 0) bitsBySlot.delete(slotOf(key))
    else bitsBySlot.set(slotOf(key), bits)
    if (bitsBySlot.size === 0) this.bitsByWord.delete(wordOf(key))
  }

  /** One holder's partitions have changed. Both lists are sorted. */
  replace(before: ReadonlyArray<PartitionKey>, after: ReadonlyArray<PartitionKey>): void {
    if (before === after) return
    for (let old = 0, now = 0; old < before.length || now < after.length;) {
      if (now === after.length || (old < before.length && before[old] < after[now])) this.remove(before[old++])
      else if (old === before.length || after[now] < before[old]) this.add(after[now++])
      else {
        old++
        now++
      }
    }
  }
}
