/**
 * A map that keeps millions of entries in the order in which they were last set. V8 rehashes a whole map in one turn, so the entries are
 * divided into generations of a limited size. A lookup asks each generation.
 *
 * It may change during an iteration, as a `Map` may.
 */
export const generationSizeMax = 250_000

export class AgedMap<K, V> {
  /** Only the newest generation may be empty. */
  private readonly generations = new Set<Map<K, V>>()
  private newest = new Map<K, V>()

  constructor() {
    this.generations.add(this.newest)
  }

  get(key: K): V | undefined {
    for (const generation of this.generations) {
      const value = generation.get(key)
      if (value !== undefined) return value
    }
    return undefined
  }

  /** The key must be absent. */
  append(key: K, value: V): void {
    if (this.newest.size >= generationSizeMax) this.generations.add((this.newest = new Map()))
    this.newest.set(key, value)
  }

  /** Changes a value and keeps its place. Returns false if the key is absent. */
  replace(key: K, value: V): boolean {
    for (const generation of this.generations) {
      if (!generation.has(key)) continue
      generation.set(key, value)
      return true
    }
    return false
  }

  delete(key: K): boolean {
    for (const generation of this.generations) {
      if (!generation.delete(key)) continue
      if (generation.size === 0 && generation !== this.newest) this.generations.delete(generation)
      return true
    }
    return false
  }

  *entries(): Generator<[K, V], undefined> {
    for (const generation of this.generations) yield* generation
  }
}
