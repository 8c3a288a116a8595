/**
 * How many members hold each partition. The first holder is one bit, so neighbouring partitions share an entry of the map.
 */
import type { PartitionKey } from "./PartitionKey.js"

const keysPerWord = 16

export class HolderCounts {
  private readonly bitsByWord = new Map<number, number>()
  /** The holders after the first. */
  private readonly othersByKey = new Map<PartitionKey, number>()

  has(key: PartitionKey): boolean {
    const word = Math.floor(key / keysPerWord)
    return ((this.bitsByWord.get(word) ?? 0) & (1 << (key - word * keysPerWord))) !== 0
  }

  add(key: PartitionKey): void {
    const word = Math.floor(key / keysPerWord)
    const bits = this.bitsByWord.get(word) ?? 0
    const bit = 1 << (key - word * keysPerWord)
    if ((bits & bit) === 0) this.bitsByWord.set(word, bits | bit)
    else this.othersByKey.set(key, (this.othersByKey.get(key) ?? 0) + 1)
  }

  /** The partition must have a holder. */
  remove(key: PartitionKey): void {
    const others = this.othersByKey.size === 0 ? undefined : this.othersByKey.get(key)
    if (others === 1) return void this.othersByKey.delete(key)
    if (others !== undefined) return void this.othersByKey.set(key, others - 1)
    const word = Math.floor(key / keysPerWord)
    const bits = (this.bitsByWord.get(word) ?? 0) & ~(1 << (key - word * keysPerWord))
    if (bits === 0) this.bitsByWord.delete(word)
    else this.bitsByWord.set(word, bits)
  }
}
