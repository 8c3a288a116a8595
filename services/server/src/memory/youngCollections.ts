/**
 * Collects the young generation before dead buffers cause a full collection. See docs/architecture/runtime.md#buffers-die-young.
 *
 * V8 starts a full collection when buffers have grown by 64 MiB, whether they are alive or not. It collects young buffers only at the same
 * mark, which is too late. A broker that moves large payloads creates few other objects, so nothing else starts a young collection.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from "node:perf_hooks"
import { clearImmediate, setImmediate } from "node:timers"
import { getHeapStatistics } from "node:v8"
import { collectionKindOf } from "@effectmq/runtime/memory/collectionKindOf"
import { type Collector, exposeCollector } from "@effectmq/runtime/memory/exposeCollector"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { afterAllocating, stopWatchingAllocations } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

const mebibyte = 1024 * 1024

/**
 * A buffer that survives two young collections stays until a full one, so this should be large. But V8 counts dead buffers until it has freed
 * them in the background, so twice this amount must stay well below 64 MiB.
 */
const growthBytesMax = 24 * mebibyte
/** Parts report only some of their buffers, so the process is measured after each such step, or after a quarter of the room that is left. */
const stepBytes = mebibyte / 2

class YoungCollections {
  private measuredBytes = getHeapStatistics().external_memory
  /** The sum of the increases since the last collection. Its garbage may be freed much later, so the level itself would hide them. */
  private grownBytes = 0
  private collectedAtMs = 0
  private scheduled: NodeJS.Immediate | undefined
  private collector: Collector | undefined
  /** While V8 marks the heap in steps, a young collection would do all the remaining steps in one pause. */
  private isMarking = false
  private readonly observer = new PerformanceObserver((list) => this.note(list.getEntries()))

  constructor(private readonly budget: Budget) {
    this.observer.observe({ entryTypes: ["gc"] })
    afterAllocating(stepBytes, this.measure)
  }

  stop(): void {
    this.observer.disconnect()
    clearImmediate(this.scheduled)
    stopWatchingAllocations(this.measure)
  }

  private note(entries: ReadonlyArray<PerformanceEntry>): void {
    for (const entry of entries) {
      const kind = collectionKindOf(entry)
      if (kind === constants.NODE_PERFORMANCE_GC_WEAKCB) continue
      this.isMarking = kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL
      // V8 has collected by itself.
      if (!this.isMarking && entry.startTime > this.collectedAtMs) this.grownBytes = 0
    }
  }

  private readonly measure = (): void => {
    const bytes = getHeapStatistics().external_memory
    this.grownBytes += Math.max(0, bytes - this.measuredBytes)
    this.measuredBytes = bytes
    const roomBytes = this.budget.of.deadBuffers.capped(growthBytesMax) - this.grownBytes
    afterAllocating(Math.max(stepBytes, roomBytes / 4), this.measure)
    if (roomBytes > 0) return
    // By then the input of this turn has been handled, and Node has reported the collections that began during it.
    this.scheduled ??= setImmediate(() => this.collect())
  }

  private collect(): void {
    this.scheduled = undefined
    this.note(this.observer.takeRecords())
    if (this.isMarking || this.grownBytes === 0) return
    this.collector ??= exposeCollector()
    this.collector?.({ type: "minor" })
    this.grownBytes = 0
    this.collectedAtMs = performance.now()
  }
}

let running: YoungCollections | undefined
let userCount = 0

/** The brokers of one process share the collections. */
export const layer: Layer.Layer<never> = Layer.effectDiscard(
  Effect.acquireRelease(
    Effect.map(MemoryBudget, (budget) => {
      if (userCount++ === 0) running = new YoungCollections(budget)
    }),
    () =>
      Effect.sync(() => {
        if (--userCount === 0) running?.stop()
      })
  )
)
