/**
 * Tells when the JavaScript heap is nearly full. Node limits the heap whatever memory the machine has, and ends the process at that limit.
 *
 * Only the data that a full garbage collection leaves is counted, because the heap also fills up with garbage in normal operation.
 * The caches are emptied before the heap counts as nearly full. The exception to both is a heap that outgrows its collections: see `makeOverrunCheck`.
 */
import { constants, PerformanceObserver } from "node:perf_hooks"
import process from "node:process"
import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8"
import { measureMemory } from "node:vm"
import { cachePeriodMs, emptyCaches, expireCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { collectionKindOf } from "@effectmq/runtime/memory/collectionKindOf"
import * as Context from "effect/Context"

export interface HeapUse {
  readonly liveBytes: number
  readonly limitBytes: number
  /** The figures are those of the process's memory budget, which also counts the buffers outside the heap. */
  readonly isBudget?: boolean
}

export interface HeapWatchService {
  /** undefined unless the heap or the process's memory budget is nearly full. */
  nearlyFull(): HeapUse | undefined
  /** Calls back when the heap becomes nearly full. Returns how to stop that. */
  onNearlyFull(listener: (use: HeapUse) => void): () => void
  /** Drops the unused entries of the caches when that is due. `Alarms.layer` calls it every few seconds. */
  expireCaches(): void
  /** Empties the caches and has the garbage collected soon. Returns the bytes that the caches held. */
  relieve(): number
}

/** From this share on, V8 ends a process whose collections take most of its time. */
const fullShare = 0.8
const clearShare = 0.7
/** The share, with garbage, at which a growing heap does not wait for its next collection. */
const overrunShare = 0.85
/** A heap counts as growing for this many collections after one that has left more than all before it. */
const growingCollectionsMax = 3
/** A measurement visits every page of the heap. */
const measureEveryMs = 5

/**
 * Returns a function that says whether memory is short, given the bytes in use and their limit. At the limit it calls `relieve`. If that frees
 * enough, the answer is false, but not twice in a row, because the freed bytes are an estimate.
 */
export const makeShortageCheck = (relieve: () => number) => {
  let wasAtLimit = false
  return (usedBytes: number, limitBytes: number): boolean => {
    const isRepeated = wasAtLimit
    wasAtLimit = usedBytes >= limitBytes
    return wasAtLimit && (usedBytes - relieve() >= limitBytes || isRepeated)
  }
}

/** The caller reports the result of each full collection with `collected`. */
export const make = (relieve: () => number = () => 0) => {
  const isShort = makeShortageCheck(relieve)
  const listeners = new Set<(use: HeapUse) => void>()
  let full: HeapUse | undefined
  return {
    nearlyFull: () => full,
    relieve,
    expireCaches: () => {},
    onNearlyFull: (listener: (use: HeapUse) => void) => {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
    collected: (use: HeapUse): void => {
      const wasFull = full !== undefined
      full = isShort(use.liveBytes, (wasFull ? clearShare : fullShare) * use.limitBytes) ? use : undefined
      if (full !== undefined && !wasFull) for (const listener of listeners) listener(use)
    }
  }
}

/**
 * A full collection ends only when V8's helper threads have marked the heap. On a busy machine, that can take so long that a heap which the last
 * collection left just below `fullShare` reaches its limit first. So a heap that is growing towards that share is also measured between collections.
 * A heap of a steady size is not, because its garbage would count.
 */
export const makeOverrunCheck = (measure: () => HeapUse, nowMs: () => number) => {
  /** The most that a collection has left since the heap was last below `clearShare`. */
  let highestBytes = 0
  let growingCollectionsLeft = 0
  let measuredAtMs = Number.NEGATIVE_INFINITY
  let overrun: HeapUse | undefined
  return {
    collected: ({ limitBytes, liveBytes }: HeapUse): void => {
      const isClose = liveBytes >= clearShare * limitBytes
      if (!isClose) growingCollectionsLeft = 0
      else growingCollectionsLeft = liveBytes > highestBytes ? growingCollectionsMax : Math.max(0, growingCollectionsLeft - 1)
      highestBytes = isClose ? Math.max(highestBytes, liveBytes) : 0
      overrun = undefined
    },
    /** An overrun lasts until the next collection. */
    overrun: (): HeapUse | undefined => {
      if (growingCollectionsLeft === 0 || overrun !== undefined || nowMs() - measuredAtMs < measureEveryMs) return overrun
      measuredAtMs = nowMs()
      const use = measure()
      if (use.liveBytes >= overrunShare * use.limitBytes) overrun = use
      return overrun
    }
  }
}

const mebibyte = 1024 * 1024

/** The name of the alarm that a nearly full heap raises. */
export const memoryHigh = "memory-high"

/** The message of that alarm. */
export const heapProblem = ({ isBudget, limitBytes, liveBytes }: HeapUse): string => {
  const held = `holds ${Math.round(liveBytes / mebibyte)} MiB, ${Math.round((100 * liveBytes) / limitBytes)} % of its`
  return isBudget === true
    ? `the process ${held} memory budget: give it more memory, or delete what it stores in memory`
    : `the heap ${held} limit: raise it with NODE_OPTIONS=--max-old-space-size`
}

/** The value of the last `--max-old-space-size`, if there is one. */
const givenLimitBytes = (): number | undefined => {
  const options = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ")
  return Number([...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]) * mebibyte || undefined
}

/** V8's limit includes three semi-spaces for young objects, which lasting data cannot use. They take up to 96 MiB by default, and less on a small machine. */
const measure = (): HeapUse => {
  const { heap_size_limit: total, used_heap_size: used } = getHeapStatistics()
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space")
  const reserved = Math.max(48 * mebibyte, Math.min(96 * mebibyte, total / 10), 1.5 * (young?.space_size ?? 0))
  const limitBytes = Math.min(givenLimitBytes() ?? total, Math.max(total - reserved, total / 2))
  return { liveBytes: used - (young?.space_used_size ?? 0), limitBytes }
}

/** The pause before a collection is requested grows with the heap, as the cost of that collection does. */
const pauseMsOf = ({ liveBytes }: HeapUse): number => Math.max(5000, (15 * liveBytes) / mebibyte)

const watchProcess = (): HeapWatchService => {
  let isScheduled = false
  let requestedAtMs = Number.NEGATIVE_INFINITY
  let expiredAtMs = performance.now()
  // A process that refuses its publishers allocates little, so no collection might ever notice that memory has been freed.
  // This measurement starts an incremental one.
  const collect = () => {
    isScheduled = false
    requestedAtMs = performance.now()
    void measureMemory({ execution: "eager" }).catch(() => undefined)
  }
  const collectSoon = (): void => {
    if (!isScheduled) setTimeout(collect, Math.max(0, requestedAtMs + pauseMsOf(measure()) - performance.now())).unref()
    isScheduled = true
  }
  const watch = make(() => {
    collectSoon()
    return emptyCaches()
  })
  // The young generation counts here, because a full collection can promote all of it.
  const measureAll = () => ({ ...measure(), liveBytes: getHeapStatistics().used_heap_size })
  const check = makeOverrunCheck(measureAll, () => performance.now())
  new PerformanceObserver((list) => {
    const kinds = list.getEntries().map(collectionKindOf)
    if (!kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) return
    const use = measure()
    check.collected(use)
    watch.collected(use)
  }).observe({ entryTypes: ["gc"] })
  return {
    ...watch,

    nearlyFull: () => {
      const full = watch.nearlyFull()
      if (full !== undefined) return full
      const overrun = check.overrun()
      if (overrun !== undefined) collectSoon()
      return overrun
    },

    expireCaches: () => {
      if (performance.now() - expiredAtMs < cachePeriodMs) return
      expiredAtMs = performance.now()
      expireCaches()
    }
  }
}

/** By default it watches this process, from its first use on. */
export class HeapWatch extends Context.Reference("@effectmq/metrics/process/HeapWatch", { defaultValue: watchProcess }) {}
