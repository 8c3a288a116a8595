/**
 * The removed entries of a delta in which a large tenant was deleted. Listeners mostly read only the values, which come straight from the
 * earlier image. The map is built for the first reader that needs more.
 */
export class LazyRemovals<V> implements ReadonlyMap<string, V> {
  #map: Map<string, V> | undefined

  /** An entry may be in both `named` and `ofTenants`. */
  constructor(
    private readonly named: ReadonlyMap<string, V>,
    private readonly ofTenants: () => Iterable<readonly [string, V]>
  ) {}

  private get map(): Map<string, V> {
    return (this.#map ??= new Map([...this.named, ...this.ofTenants()]))
  }

  get size(): number {
    return this.map.size
  }

  *values(): Generator<V, undefined> {
    const named = new Set(this.named.values())
    yield* named
    for (const [, value] of this.ofTenants()) if (!named.has(value)) yield value
  }

  get(key: string): V | undefined {
    return this.map.get(key)
  }

  has(key: string): boolean {
    return this.map.has(key)
  }

  keys() {
    return this.map.keys()
  }

  entries() {
    return this.map.entries()
  }

  forEach(visit: (value: V, key: string, map: ReadonlyMap<string, V>) => void, thisArg?: unknown): void {
    this.map.forEach(visit, thisArg)
  }

  [Symbol.iterator]() {
    return this.map.entries()
  }
}
