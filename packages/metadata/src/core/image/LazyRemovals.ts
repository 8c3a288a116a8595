/**
 * The removed entries of a delta in which a large tenant was deleted. They are never copied: each reader gets them from the earlier image.
 */

/** One table of the earlier image, by tenant. */
export interface TenantEntries<V> {
  get(key: string): V | undefined
  tenantOf(key: string): string
  countOf(tenant: string): number
  entriesOf(tenant: string): Iterable<readonly [string, V]>
}

export class LazyRemovals<V> implements ReadonlyMap<string, V> {
  /** The removed entries of other tenants. */
  readonly others: ReadonlyMap<string, V>
  readonly size: number

  /** All entries of `tenants` are removed, and `named` may include some of them. */
  constructor(
    named: ReadonlyMap<string, V>,
    readonly tenants: ReadonlySet<string>,
    private readonly before: TenantEntries<V>
  ) {
    this.others = new Map([...named].filter(([key]) => !tenants.has(before.tenantOf(key))))
    this.size = [...tenants].reduce((sum, tenant) => sum + before.countOf(tenant), this.others.size)
  }

  get(key: string): V | undefined {
    return this.tenants.has(this.before.tenantOf(key)) ? this.before.get(key) : this.others.get(key)
  }

  has(key: string): boolean {
    return this.get(key) !== undefined
  }

  *entries(): Generator<[string, V], undefined> {
    yield* this.others
    for (const tenant of this.tenants) for (const [key, value] of this.before.entriesOf(tenant)) yield [key, value]
  }

  *keys(): Generator<string, undefined> {
    for (const [key] of this) yield key
  }

  *values(): Generator<V, undefined> {
    yield* this.others.values()
    for (const tenant of this.tenants) for (const [, value] of this.before.entriesOf(tenant)) yield value
  }

  forEach(visit: (value: V, key: string, map: ReadonlyMap<string, V>) => void, thisArg?: unknown): void {
    for (const [key, value] of this) visit.call(thisArg, value, key, this)
  }

  [Symbol.iterator]() {
    return this.entries()
  }
}
