/**
 * A map that costs 40 bytes instead of 200 while it has one entry. Most sessions of a fleet have one subscription.
 */
export type SmallMap<V> = Map<string, V> | SingleEntry<V>

class SingleEntry<V> implements ReadonlyMap<string, V> {
  constructor(
    private key: string | undefined,
    private value: V | undefined
  ) {}

  get size(): number {
    return this.key === undefined ? 0 : 1
  }

  has(key: string): boolean {
    return key === this.key
  }

  get(key: string): V | undefined {
    return key === this.key ? this.value : undefined
  }

  delete(key: string): void {
    if (key === this.key) this.key = this.value = undefined
  }

  keys(): MapIterator<string> {
    return (this.key === undefined ? [] : [this.key]).values()
  }

  values(): MapIterator<V> {
    return (this.key === undefined ? [] : [this.value as V]).values()
  }

  entries(): MapIterator<[string, V]> {
    return (this.key === undefined ? [] : [[this.key, this.value] as [string, V]]).values()
  }

  [Symbol.iterator](): MapIterator<[string, V]> {
    return this.entries()
  }

  forEach(visit: (value: V, key: string, map: ReadonlyMap<string, V>) => void, self?: unknown): void {
    for (const [key, value] of this) visit.call(self, value, key, this)
  }
}

/** Returns the map to use from now on. */
export const withEntry = <V>(map: SmallMap<V> | undefined, key: string, value: V): SmallMap<V> => {
  if (map instanceof Map) return map.set(key, value)
  return map === undefined || map.size === 0 || map.has(key) ? new SingleEntry(key, value) : new Map(map).set(key, value)
}
