/**
 * A map that may hold millions of entries. V8 rehashes a whole map at once when it grows, which stops the process for 50 ms at half a million
 * entries. This map keeps the entries beyond `partSizeMax` in further maps of that size. Up to that size, it keeps the order of insertion.
 *
 * It may change during an iteration: an entry that is there all the time is found once. A value must not be undefined.
 */
export const partSizeMax = 250_000

function* chained<A>(first: Iterable<A>, rest: Iterable<Iterable<A>>): Generator<A, undefined> {
  yield* first
  for (const part of rest) yield* part
}

export class LargeMap<K, V> extends Map<K, V> {
  /** undefined while the first part holds all entries. */
  #parts: Array<Map<K, V>> | undefined = undefined

  /** It takes no initial entries, because `Map` would add them before `#parts` exists. */
  constructor() {
    super()
  }

  override get size(): number {
    return this.#parts?.reduce((sum, { size }) => sum + size, super.size) ?? super.size
  }

  override get(key: K): V | undefined {
    let value = super.get(key)
    const parts = this.#parts
    if (parts !== undefined) for (let at = 0; value === undefined && at < parts.length; at++) value = parts[at].get(key)
    return value
  }

  override has(key: K): boolean {
    return this.get(key) !== undefined
  }

  override set(key: K, value: V): this {
    const holder = this.#parts?.find((part) => part.has(key))
    if (holder === undefined && (super.size < partSizeMax || super.has(key))) return super.set(key, value)
    const parts = (this.#parts ??= [])
    const part = holder ?? parts.find(({ size }) => size < partSizeMax)
    if (part === undefined) parts.push(new Map([[key, value]]))
    else part.set(key, value)
    return this
  }

  override delete(key: K): boolean {
    if (super.delete(key)) return true
    const part = this.#parts?.find((one) => one.delete(key))
    if (part?.size === 0) {
      const rest = this.#parts?.filter((one) => one !== part)
      this.#parts = rest?.length === 0 ? undefined : rest
    }
    return part !== undefined
  }

  override clear(): void {
    super.clear()
    for (const part of this.#parts ?? []) part.clear()
    this.#parts = undefined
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

  #across<A>(first: MapIterator<A>, iteratorOf: (part: Map<K, V>) => MapIterator<A>): MapIterator<A> {
    return this.#parts === undefined ? first : chained(first, this.#parts.map(iteratorOf))
  }
}
