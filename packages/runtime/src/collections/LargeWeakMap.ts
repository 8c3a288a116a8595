/**
 * A weak map with an entry for each topic, partition or queue. V8 rehashes a whole weak map at once when it grows, which takes 30 ms at 90,000 entries,
 * and the maps of all layers reach that size in the same turn. This map consists of parts, which grow at different times.
 */

const partCount = 32

/** The parts get unequal shares of the keys, from one to two. With equal shares they would all grow in the same turn. */
const partIndexesByHash = Uint8Array.from({ length: 1024 }, (_, hash) => partCount * Math.log2(1 + hash / 1024))

export class LargeWeakMap<K extends object, V> {
  private readonly parts: Array<WeakMap<K, V> | undefined> = new Array(partCount)

  /** The integer of a key must not change, and few keys should share one. */
  constructor(private readonly integerOf: (key: K) => number) {}

  get(key: K): V | undefined {
    return this.parts[this.indexOf(key)]?.get(key)
  }

  has(key: K): boolean {
    return this.parts[this.indexOf(key)]?.has(key) === true
  }

  set(key: K, value: V): void {
    const at = this.indexOf(key)
    this.parts[at] = (this.parts[at] ?? new WeakMap()).set(key, value)
  }

  private indexOf(key: K): number {
    return partIndexesByHash[Math.imul(this.integerOf(key), 0x9e3779b1) >>> 22] as number
  }
}

/** The integer of a key that belongs to a topic. */
export const byTopicId = ({ topicId = 0 }: { readonly topicId?: number | undefined }): number => topicId

const integerOfText = (text: string, seed: number): number => {
  let hash = seed
  for (let at = 0; at < text.length; at++) hash = (Math.imul(hash, 31) + text.charCodeAt(at)) | 0
  return hash
}

/** The integer of a shard. */
export const byShardId = ({ id }: { readonly id: { readonly topic: string; readonly partition: number } }): number =>
  integerOfText(id.topic, id.partition)

/** The integer of a key whose name never changes. */
export const byName = ({ name }: { readonly name: string }): number => integerOfText(name, 0)
