/**
 * Batches stay in memory until a checkpoint, which a full file of the log starts. Under a light load that can take days, and small batches
 * take several times their size. So a checkpoint also starts after some time, and under memory pressure.
 */
import { type ProcessCache, registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import type { FileLog } from "../FileLog.js"

export const ticksBetweenCheckpoints = 120
const tailBytesMin = 1024 * 1024

export class EarlyCheckpoints implements ProcessCache {
  /** The batches count as memory of the partitions. */
  readonly bytes = 0
  #ticks = 0
  #walSequence: number
  #isMemoryShort = false

  constructor(private readonly log: FileLog) {
    this.#walSequence = log.walSequence
    registerCache(this)
  }

  clear(): void {
    this.#isMemoryShort = true
  }

  /** To be called every second. */
  tick(): void {
    const { options, reserve, tails, wal, walSequence, writeBehind } = this.log
    this.#ticks = walSequence === this.#walSequence ? this.#ticks + 1 : 0
    this.#walSequence = walSequence
    const isDue = this.#isMemoryShort
      ? tails.sizeBytes > 0
      : this.#ticks >= ticksBetweenCheckpoints && tails.sizeBytes >= tailBytesMin
    this.#isMemoryShort = false
    // With more shards, a checkpoint would keep their tails in memory, or sync a file for each.
    if (!isDue || writeBehind.dirty.size > options.shortTailsMax || wal.error !== undefined || reserve?.isLow() === true) return
    this.#ticks = 0
    void this.log.checkpoint()
  }
}
