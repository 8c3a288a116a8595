/**
 * A map from text that never changes: `set` and `delete` give a new one that shares what is the same.
 *
 * Reading costs about a microsecond less than a network packet and more than a `Map`: hot code keeps what it needs.
 */
import * as HashMap from "effect/HashMap"
import * as Option from "effect/Option"

const runLength = 4096

/** Merges one or more sorted lists. */
function* merged(runs: ReadonlyArray<ReadonlyArray<string>>): Generator<string, undefined> {
  if (runs.length === 1) {
    yield* runs[0] as ReadonlyArray<string>
    return
  }
  const [lefts, rights] = [merged(runs.slice(0, runs.length >> 1)), merged(runs.slice(runs.length >> 1))]
  let right = rights.next().value
  for (const left of lefts) {
    for (; right !== undefined && right < left; right = rights.next().value) yield right
    yield left
  }
  for (; right !== undefined; right = rights.next().value) yield right
}

/** Sorts a few thousand texts at a time and merges them. It yields undefined where the caller may pause. */
export function* sortedInSteps(texts: Iterable<string>): Generator<string | undefined> {
  const runs: Array<Array<string>> = []
  let run: Array<string> = []
  for (const text of texts) {
    if (run.push(text) < runLength) continue
    runs.push(run.sort())
    run = []
    yield undefined
  }
  yield* merged([...runs, run.sort()])
}

export class Table<V> implements Iterable<readonly [string, V]> {
  private constructor(
    private readonly entriesByKey: HashMap.HashMap<string, V>,
    private readonly sizesByTenant?: Table<number>
  ) {}

  private static readonly none: Table<never> = new Table(HashMap.empty<string, never>())

  static empty<V>(): Table<V> {
    return Table.none as Table<V>
  }

  /** For keys that begin with a tenant and a slash: it also counts each tenant's entries. */
  static perTenant<V>(): Table<V> {
    return new Table(HashMap.empty<string, V>(), Table.empty())
  }

  /** A table of the converted values. It converts them when it is first read. */
  lazyMap<W>(convert: (value: V) => W): Table<W> {
    let entries: HashMap.HashMap<string, W> | undefined
    const get = () => (entries ??= HashMap.map(this.entriesByKey, convert))
    return Object.defineProperty(new Table(HashMap.empty<string, W>()), "entriesByKey", { get })
  }

  /** Of a table that `perTenant` began. */
  sizeOf(tenant: string): number {
    return this.sizesByTenant?.get(tenant) ?? 0
  }

  private counted(key: string, difference: number): Table<number> | undefined {
    if (this.sizesByTenant === undefined || difference === 0) return this.sizesByTenant
    const tenant = key.slice(0, key.indexOf("/"))
    const size = this.sizeOf(tenant) + difference
    return size === 0 ? this.sizesByTenant.delete(tenant) : this.sizesByTenant.set(tenant, size)
  }

  get size(): number {
    return HashMap.size(this.entriesByKey)
  }

  get(key: string): V | undefined {
    return Option.getOrUndefined(HashMap.get(this.entriesByKey, key))
  }

  has(key: string): boolean {
    return HashMap.has(this.entriesByKey, key)
  }

  set(key: string, value: V): Table<V> {
    const entries = HashMap.set(this.entriesByKey, key, value)
    return new Table(entries, this.counted(key, HashMap.size(entries) - this.size))
  }

  delete(key: string): Table<V> {
    return this.has(key) ? new Table(HashMap.remove(this.entriesByKey, key), this.counted(key, -1)) : this
  }

  /** In no order. */
  keys(): IterableIterator<string> {
    return HashMap.keys(this.entriesByKey)
  }

  /** In no order. */
  values(): IterableIterator<V> {
    return HashMap.values(this.entriesByKey)
  }

  /** In no order. */
  [Symbol.iterator](): Iterator<readonly [string, V]> {
    return this.entriesByKey[Symbol.iterator]()
  }

  /** In the order of the keys' code units: the same for equal tables. Keys are sorted at once, values looked up as they are asked for. */
  *inOrder(): Generator<readonly [key: string, value: V]> {
    for (const key of Array.from(this.keys()).sort()) yield [key, this.get(key) as V]
  }

  /** The same order, in steps. It yields undefined where the caller may pause. */
  *inOrderInSteps(): Generator<readonly [key: string, value: V] | undefined> {
    for (const key of sortedInSteps(this.keys())) yield key === undefined ? undefined : [key, this.get(key) as V]
  }

  sorted(): ReadonlyArray<readonly [key: string, value: V]> {
    return Array.from(this.inOrder())
  }
}
