/**
 * A map and a set that allocate their table only while they have entries. An empty `Map` takes about 180 bytes, and an idle partition or
 * group would have several. An iteration may miss entries that are added after the collection has become empty.
 */
const noEntries: ReadonlyMap<never, never> = new Map<never, never>()

export class LazyMap<K, V> implements Iterable<[K, V]> {
  private entries: Map<K, V> | undefined

  get size(): number {
    return this.entries?.size ?? 0
  }

  has(key: K): boolean {
    return this.entries?.has(key) === true
  }

  get(key: K): V | undefined {
    return this.entries?.get(key)
  }

  set(key: K, value: V): void {
    this.entries ??= new Map()
    this.entries.set(key, value)
  }

  delete(key: K): boolean {
    if (this.entries?.delete(key) !== true) return false
    if (this.entries.size === 0) this.entries = undefined
    return true
  }

  clear(): void {
    this.entries?.clear()
    this.entries = undefined
  }

  keys(): IterableIterator<K> {
    return (this.entries ?? noEntries).keys()
  }

  values(): IterableIterator<V> {
    return (this.entries ?? noEntries).values()
  }

  [Symbol.iterator](): IterableIterator<[K, V]> {
    return (this.entries ?? noEntries).entries()
  }
}

export class LazySet<A> implements Iterable<A> {
  private items: Set<A> | undefined

  get size(): number {
    return this.items?.size ?? 0
  }

  add(item: A): void {
    this.items ??= new Set()
    this.items.add(item)
  }

  delete(item: A): boolean {
    if (this.items?.delete(item) !== true) return false
    if (this.items.size === 0) this.items = undefined
    return true
  }

  clear(): void {
    this.items?.clear()
    this.items = undefined
  }

  [Symbol.iterator](): IterableIterator<A> {
    return (this.items ?? noEntries).keys()
  }
}
