/**
 * Counts one kind of memory that all rules and connectors of a process share, and limits it by the memory that is spare.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** Batches and their copies can be admitted in the same moment, before any measurement sees them, and both leave as much garbage again. */
const shareOfSpare = 1 / 4

export class SpareShare {
  private totalBytes = 0
  private readonly bytesByJob = new Map<object, number>()

  /** `bytes` is negative for memory that is given back. */
  add(job: object, bytes: number): void {
    this.totalBytes += bytes
    const jobBytes = (this.bytesByJob.get(job) ?? 0) + bytes
    if (jobBytes === 0) this.bytesByJob.delete(job)
    else this.bytesByJob.set(job, jobBytes)
  }

  /** For the first work of a job, the largest job does not count. So one stalled job never stops the others, however much it holds. */
  hasRoomFor(job: object, isFirst = !this.bytesByJob.has(job)): boolean {
    const bytesMax = Math.max(processMemory.workingBytes / 8, shareOfSpare * processMemory.spareBytes)
    if (!processMemory.isScarce || this.totalBytes < bytesMax) return true
    if (!isFirst) return false
    for (const bytes of this.bytesByJob.values()) if (this.totalBytes - bytes < bytesMax) return true
    return false
  }
}
