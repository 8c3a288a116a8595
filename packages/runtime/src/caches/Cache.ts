/**
 * A cache of values that can be computed or read again. It has a limit in bytes, drops unused entries, and is emptied under memory pressure.
 *
 * State that correctness depends on, such as a table that detects duplicates, must not be kept in a cache.
 */
import { LeastRecent } from "./LeastRecent.js"
import { cachePeriodMs, type ProcessCache, registerCache } from "./ProcessCaches.js"

export interface CacheOptions<K, A> {
  readonly bytesMax: number | (() => number)
  /** A second limit, for a cache whose limit in bytes must allow for some very large entries. */
  readonly entriesMax?: number
  /** An unused entry stays for at least this time, and for at most `cachePeriodMs` more. The default is `cachePeriodMs`. */
  readonly idleMs?: number
  /** Called for each entry that goes, unless it is deleted or replaced. */
  readonly dropped?: (key: K, value: A) => void
}

export class Cache<K, A> extends LeastRecent<A, K> implements ProcessCache {
  private isRegistered = false
  private readonly entriesMax: number | undefined
  private readonly idlePeriods: number

  constructor({ bytesMax, dropped, entriesMax, idleMs = cachePeriodMs }: CacheOptions<K, A>) {
    super(typeof bytesMax === "number" ? () => bytesMax : bytesMax, dropped)
    this.entriesMax = entriesMax
    this.idlePeriods = Math.ceil(idleMs / cachePeriodMs)
  }

  override set(key: K, value: A, bytes: number): void {
    if (!this.isRegistered) registerCache(this)
    this.isRegistered = true
    super.set(key, value, bytes)
    if (this.entriesMax !== undefined && this.size > this.entriesMax) this.dropOldest()
  }

  expire(): void {
    this.endPeriod(this.idlePeriods)
  }
}
