/**
 * Values by key, up to a limit on their bytes. The value that was used longest ago is dropped first. For values in memory, use `Cache`.
 *
 * A linked list keeps the order of use. The order of a Map would do too, but finding its first key takes longer with each deleted one.
 * Between two insertions an entry moves at most once, so that repeated hits cost little more than those of a Map.
 */
class Entry<K, A> {
  older: Entry<K, A> | undefined = undefined
  newer: Entry<K, A> | undefined = undefined
  /** The count of changes when it was last moved. */
  movedAt = 0
  /** The period in which it was last used. */
  period = 0

  constructor(
    readonly key: K,
    readonly value: A,
    readonly bytes: number
  ) {}
}

/** An estimate for an entry with a short key and a small value. */
const entryBytes = 256

export class LeastRecent<A, K = string> {
  bytes = 0
  private readonly entries = new Map<K, Entry<K, A>>()
  private oldest: Entry<K, A> | undefined = undefined
  private newest: Entry<K, A> | undefined = undefined
  private changes = 0
  private period = 0

  constructor(
    private readonly bytesMax: () => number,
    /** Called for each entry that goes, unless it is deleted or replaced. */
    private readonly dropped?: (key: K, value: A) => void
  ) {}

  get size(): number {
    return this.entries.size
  }

  get(key: K): A | undefined {
    const found = this.entries.get(key)
    if (found === undefined) return undefined
    if (found.movedAt !== this.changes) {
      this.unlink(found)
      this.link(found)
    }
    return found.value
  }

  names(): ReadonlyArray<K> {
    return [...this.entries.keys()]
  }

  has(key: K): boolean {
    return this.entries.has(key)
  }

  /** `bytes` is the size of the key and the value. */
  set(key: K, value: A, bytes: number): void {
    this.delete(key)
    const added = new Entry(key, value, bytes + entryBytes)
    this.entries.set(key, added)
    this.link(added)
    this.countChange()
    this.bytes += added.bytes
    const bytesMax = this.bytesMax()
    while (this.bytes > bytesMax && this.size > 0) this.dropOldest()
  }

  delete(key: K): void {
    const found = this.entries.get(key)
    if (found === undefined) return
    this.entries.delete(key)
    this.unlink(found)
    this.bytes -= found.bytes
  }

  clear(): void {
    if (this.dropped !== undefined) while (this.size > 0) this.dropOldest()
    if (this.size === 0) return
    this.entries.clear()
    this.oldest = undefined
    this.newest = undefined
    this.bytes = 0
  }

  /** Drops the entries that were not used in the last `idlePeriods` periods, and begins the next period. */
  protected endPeriod(idlePeriods: number): void {
    while (this.oldest !== undefined && this.oldest.period <= this.period - idlePeriods) this.dropOldest()
    this.period++
    this.countChange()
  }

  protected dropOldest(): void {
    const { key, value } = this.oldest as Entry<K, A>
    this.delete(key)
    this.dropped?.(key, value)
  }

  /** The count wraps, so that it stays a small integer. */
  private countChange(): void {
    this.changes = (this.changes + 1) & 0x3fffffff
  }

  private link(entry: Entry<K, A>): void {
    entry.movedAt = this.changes
    entry.period = this.period
    entry.older = this.newest
    if (this.newest === undefined) this.oldest = entry
    else this.newest.newer = entry
    this.newest = entry
  }

  private unlink(entry: Entry<K, A>): void {
    const { newer, older } = entry
    if (older === undefined) this.oldest = newer
    else older.newer = newer
    if (newer === undefined) this.newest = older
    else newer.older = older
    // A dead entry in the old generation would otherwise carry all later ones through the young collections.
    entry.older = undefined
    entry.newer = undefined
  }
}
