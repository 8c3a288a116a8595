/**
 * Finds the oldest entry of a `Map` in constant time. A new iterator would have to pass all deleted entries at the front of the map.
 *
 * Invariant: the owner deletes a key before it sets the key again, and never stores the same value twice.
 */
export class InsertionOrder<K, V extends object> {
  private entries: Iterator<[K, V], undefined> | undefined
  private first: [K, V] | undefined

  constructor(private readonly map: ReadonlyMap<K, V>) {}

  oldest(): readonly [K, V] | undefined {
    if (this.first !== undefined && this.map.get(this.first[0]) === this.first[1]) return this.first
    this.entries ??= this.map.entries()
    this.first = this.entries.next().value
    // An iterator that has ended does not see later entries.
    if (this.first === undefined) this.entries = undefined
    return this.first
  }
}
