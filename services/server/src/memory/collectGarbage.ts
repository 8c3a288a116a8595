/**
 * Collects the garbage of this process so that its resident memory shrinks.
 */
import process from "node:process"
import { getHeapStatistics, setFlagsFromString } from "node:v8"
import { type Collector, exposeCollector } from "@effectmq/runtime/memory/exposeCollector"

const pooledBytesMin = 8 * 1024 * 1024

let collector: Collector | undefined
/** The largest size of the heap at a collection, since V8 last gave its free pages back. */
let largestHeapBytes = 0

/**
 * V8 usually moves objects only out of pages that are more than half empty, so a third of a small heap stays unused after a burst. With this
 * flag, each collection also empties a few megabytes of fuller pages. The flag implies a size of the young generation, which is reset too.
 */
const collectAndCompact = (gc: Collector): void => {
  const isGiven = process.execArgv.some((flag) => /^--optimize[-_]for[-_]size/.test(flag))
  if (!isGiven) setFlagsFromString("--optimize-for-size")
  gc()
  if (!isGiven) setFlagsFromString("--no-optimize-for-size --max-semi-space-size=0")
}

/**
 * V8 keeps the pages that a collection has freed, and only a collection of last resort returns them. That takes two to three
 * times as long, so it runs only if the heap has not grown back into those pages.
 */
const shouldReturnPages = (): boolean => {
  const heapBytes = getHeapStatistics().total_physical_size
  const hasUnused = largestHeapBytes - heapBytes >= Math.max(pooledBytesMin, heapBytes / 8)
  largestHeapBytes = hasUnused ? 0 : Math.max(largestHeapBytes, heapBytes)
  return hasUnused
}

export const collectGarbage = (): void => {
  collector ??= exposeCollector()
  if (collector === undefined) return
  if (shouldReturnPages()) collector({ type: "major", flavor: "last-resort" })
  else collectAndCompact(collector)
  // V8 frees dead buffers in the background, and counts them until the next collection begins.
  collector({ type: "minor" })
}
