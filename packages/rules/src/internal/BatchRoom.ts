/**
 * Shares a part of the memory budget among the batches of all rules and connectors of the process.
 *
 * Invariants
 * - A job's readers begin a batch only while the job holds less than is still free. So stalled jobs leave room for the others.
 * - A job that holds nothing may always read one batch, so it never waits for another job.
 * - A batch is never taken away, because a retry must send the same records.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"

/** A sink converts the records, joins them into a request, and its client library copies that. */
const copiesOfRecords = 4
const batchBytesMin = 64 * 1024
/** A batch takes this share of its job's room, so that many partitions fit. */
const batchShare = 1 / 32
/** A read fetches whole stored batches, which usually have at most this size. */
const storedBatchBytes = 1024 * 1024
/** After this time, a reader gives way to the waiting readers of its job. It then has to fetch some records again. */
const stayMsMax = 1000

interface JobUsage {
  bytes: number
  readonly waiting: Set<() => void>
}

const usageByJob = new WeakMap<object, JobUsage>()
const waitingJobs = new Set<JobUsage>()
let processBytes = 0

const roomOf = ({ bytes }: JobUsage): number => processMemory.workingBytes / 8 - processBytes - bytes

const admitWaiting = (): void => {
  for (const usage of waitingJobs) {
    for (const admit of usage.waiting) {
      if (usage.bytes > 0 && roomOf(usage) <= 0) break
      usage.waiting.delete(admit)
      admit()
    }
    if (usage.waiting.size === 0) waitingJobs.delete(usage)
  }
}

/** The memory that the reader of one partition holds. */
export class BatchRoom {
  /** The size of the next batch. */
  bytesMax = batchBytesMin
  private bytes = 0
  private enteredAtMs = 0
  private readonly usage: JobUsage

  constructor(
    job: object,
    private readonly sink: { readonly bytesMax: number }
  ) {
    this.usage = usageByJob.get(job) ?? { bytes: 0, waiting: new Set() }
    usageByJob.set(job, this.usage)
  }

  /** Whether the reader may go on to its next batch without `leave`. */
  get mayStay(): boolean {
    const { bytes, enteredAtMs, usage } = this
    if (usage.waiting.size > 0 && performance.now() - enteredAtMs >= stayMsMax) return false
    return usage.bytes === bytes || roomOf(usage) + 2 * bytes > 0
  }

  /** Reserves the memory for a read. It waits for that unless the reader has stayed. */
  enter(): Effect.Effect<void> {
    return Effect.async<void>((resume) => {
      const { usage } = this
      const admit = () => {
        if (this.bytes === 0) this.enteredAtMs = performance.now()
        const shareBytes = Math.floor(batchShare * (roomOf(usage) + 2 * this.bytes))
        this.bytesMax = Math.min(this.sink.bytesMax, Math.max(batchBytesMin, shareBytes))
        this.resize(Math.max(this.bytes, this.bytesMax + storedBatchBytes))
        resume(Effect.void)
      }
      if (this.bytes > 0) return admit()
      usage.waiting.add(admit)
      waitingJobs.add(usage)
      admitWaiting()
      return Effect.sync(() => void usage.waiting.delete(admit))
    })
  }

  /** Replaces the reservation with the sizes of the records that were read, and of the buffers that they and the reader keep. */
  hold(recordBytes: number, bufferBytes: number): void {
    this.resize(copiesOfRecords * recordBytes + bufferBytes)
    admitWaiting()
  }

  leave(): void {
    this.hold(0, 0)
  }

  private resize(bytes: number): void {
    this.usage.bytes += bytes - this.bytes
    processBytes += bytes - this.bytes
    this.bytes = bytes
  }
}
