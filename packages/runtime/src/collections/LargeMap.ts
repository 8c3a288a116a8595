/**
 * A map that may hold millions of entries. V8 rehashes a whole map at once when it grows, which stops the process for 50 ms at half a million
 * entries. This map keeps the entries beyond `partSizeMax` in further maps, which are large maps too. Up to that size, it keeps the order of insertion.
 *
 * It may change during an iteration: an entry that is there all the time is found once. A value must not be undefined.
 */
export const partSizeMax = 65_000

const partCount = 64

/** The parts get unequal shares of the keys, from one to two. With equal shares they would all double their tables in the same turn. */
const partIndexesByHash = Uint8Array.from({ length: 4096 }, (_, hash) => partCount * Math.log2(1 + hash / 4096))

/**
 * A lookup asks only the one further map that the hash of the key's text selects. Keys without a text share the first further map, so each
 * `partSizeMax` of them add one more map to every lookup.
 */
const partIndexOf = (key: unknown): number => {
  let hash = 0
  if (typeof key === "string") for (let at = 0; at < key.length; at++) hash = (Math.imul(hash, 31) + key.charCodeAt(at)) | 0
  return partIndexesByHash[Math.imul(hash, 0x9e3779b1) >>> 20]
}

function* chained<A>(first: Iterable<A>, rest: Iterable<Iterable<A>>): Generator<A, undefined> {
  yield* first
  for (const part of rest) yield* part
}

interface Further<K, V> {
  readonly parts: ReadonlyArray<LargeMap<K, V>>
  size: number
}

export class LargeMap<K, V> extends Map<K, V> {
  /** undefined while the first part holds all entries. */
  #further: Further<K, V> | undefined = undefined

  /** It takes no initial entries, because `Map` would add them before `#further` exists. */
  constructor() {
    super()
  }

  /** A map whose keys are objects overrides this. The text of a key must not change, and few keys should share one. */
  protected textOf(key: K): unknown {
    return key
  }

  override get size(): number {
    return super.size + (this.#further?.size ?? 0)
  }

  override get(key: K): V | undefined {
    const further = this.#further
    if (further === undefined) return super.get(key)
    // A lookup that finds nothing misses the processor's caches several times, so the side with more entries is asked first.
    const isFirstLarger = further.size <= super.size
    const value = isFirstLarger ? super.get(key) : this.#partOf(further, key).get(key)
    if (value !== undefined) return value
    return isFirstLarger ? this.#partOf(further, key).get(key) : super.get(key)
  }

  override has(key: K): boolean {
    return this.get(key) !== undefined
  }

  override set(key: K, value: V): this {
    let further = this.#further
    const hasRoom = super.size < partSizeMax
    if (hasRoom ? further === undefined || !this.#partOf(further, key).has(key) : super.has(key)) return super.set(key, value)
    further ??= this.#further = { parts: Array.from({ length: partCount }, () => new LargeMap<K, V>()), size: 0 }
    const part = this.#partOf(further, key)
    further.size -= part.size
    further.size += part.set(key, value).size
    return this
  }

  override delete(key: K): boolean {
    const further = this.#further
    if (further === undefined) return super.delete(key)
    const isFirstLarger = further.size <= super.size
    if (isFirstLarger && super.delete(key)) return true
    if (!this.#partOf(further, key).delete(key)) return !isFirstLarger && super.delete(key)
    if (--further.size === 0) this.#further = undefined
    return true
  }

  override clear(): void {
    super.clear()
    for (const part of this.#further?.parts ?? []) part.clear()
    this.#further = undefined
  }

  /** Returns the same as `[...map.values()]`, in a tenth of the time. */
  valueArray(): Array<V> {
    return [...super.values()].concat(...(this.#further?.parts ?? []).map((part) => part.valueArray()))
  }

  override keys(): MapIterator<K> {
    return this.#across(super.keys(), (part) => part.keys())
  }

  override values(): MapIterator<V> {
    return this.#across(super.values(), (part) => part.values())
  }

  override entries(): MapIterator<[K, V]> {
    return this.#across(super.entries(), (part) => part.entries())
  }

  override [Symbol.iterator](): MapIterator<[K, V]> {
    return this.entries()
  }

  override forEach(visit: (value: V, key: K, map: Map<K, V>) => void, self?: unknown): void {
    for (const [key, value] of this) visit.call(self, value, key, this)
  }

  #partOf({ parts }: Further<K, V>, key: K): LargeMap<K, V> {
    return parts[partIndexOf(this.textOf(key))]
  }

  #across<A>(first: MapIterator<A>, iteratorOf: (part: Map<K, V>) => MapIterator<A>): MapIterator<A> {
    return this.#further === undefined ? first : chained(first, this.#further.parts.map(iteratorOf))
  }
}
