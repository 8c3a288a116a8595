/**
 * All caches of this thread, so that they can be measured, aged and emptied together. A cache is held weakly, and goes with its owner.
 */
import { WeakList } from "../collections/WeakList.js"

export interface ProcessCache {
  /** An estimate. */
  readonly bytes: number
  /** Drops the entries that have been unused for a while. */
  expire?(): void
  clear(): void
}

/** The interval at which a broker calls `expireCaches`. */
export const cachePeriodMs = 30_000

const caches = new WeakList<ProcessCache>()

export const registerCache = (cache: ProcessCache): void => caches.add(cache)

export const cachedBytes = (): number => caches.values().reduce((sum, { bytes }) => sum + bytes, 0)

export const expireCaches = (): void => {
  for (const cache of caches.values()) cache.expire?.()
}

/** Returns the bytes that the caches held. */
export const emptyCaches = (): number => {
  const bytes = cachedBytes()
  for (const cache of caches.values()) cache.clear()
  return bytes
}
