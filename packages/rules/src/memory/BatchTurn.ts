/**
 * Gives the readers of all rules and connectors of a node their turns at the memory for batches.
 *
 * Invariants
 * - A job's readers begin a batch only while the job holds less than is still free. So stalled jobs leave room for the others.
 * - A job that holds nothing may read one batch beyond that part. It waits for other jobs only if one batch of each is too much for the spare memory.
 * - If all batches of a job are stalled, its other partitions take turns in a reserve, which is shared like the main pool.
 * - A batch that the sink has seen is never taken away, because a retry must send the same records.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import { hasRoomBeside } from "./hasRoomBeside.js"

/** A sink converts the records, joins them into a request, and its client library copies that. */
export const copiesOfRecords = 4
const batchBytesMin = 64 * 1024
/** A batch takes this share of its job's room, so that many partitions fit. */
const batchShare = 1 / 32
/** A read fetches whole stored batches, which usually have at most this size. */
const storedBatchBytes = 1024 * 1024
/** After this time, a reader gives way to the waiting readers of its job. It then has to fetch some records again. A slower batch counts as stalled. */
const stayMsMax = 1000
/** No event tells that a reader has stalled or that memory is sufficient again, so waiting readers are checked at this interval. */
const checkEveryMs = 250

type Pool = "main" | "reserve"

interface JobUsage {
  readonly pools: Record<Pool, Allowance>
  /** When each reader that holds memory began its current batch. */
  readonly begunAtMsByReader: Map<BatchTurn, number>
  readonly waiting: Set<(pool: Pool) => void>
  /** What the buffers of the latest batch took. A compressed batch can take many times its stored size. */
  latestBufferBytes: number
  /** The buffers of all its readers. */
  bufferBytes: number
  /** About its largest batch, without the copies, which `inCopyTurn` limits. The pools limit the further batches. */
  readonly largestBuffers: Allowance
}

const usageByJob = new WeakMap<object, JobUsage>()

const isStalled = ({ begunAtMsByReader }: JobUsage): boolean => {
  const nowMs = performance.now()
  for (const begunAtMs of begunAtMsByReader.values()) if (nowMs - begunAtMs < stayMsMax) return false
  return true
}

/** The readers of one node that wait for a turn. */
class BatchLine {
  /** The `largestBuffers` of the jobs that hold any. */
  readonly buffers = new Set<Allowance>()
  readonly waitingJobs = new Set<JobUsage>()
  private stopCheck: (() => void) | undefined

  constructor(private readonly of: Budget["of"]) {}

  hasRoomForBuffers({ largestBuffers }: JobUsage, isFirst = largestBuffers.bytes === 0): boolean {
    return hasRoomBeside(this.of.batchBuffers, this.buffers, isFirst)
  }

  /** The pool in which a further reader of the job may begin now. */
  private poolFor(usage: JobUsage): Pool | undefined {
    const { main, reserve } = usage.pools
    if (main.bytes === 0) return this.hasRoomForBuffers(usage, true) ? "main" : undefined
    if (!main.isFull) return "main"
    // The jobs retry their stalled batches at about the same time, and each retry copies its batch again. One batch may always use the reserve.
    const { batches, batchRetries, stalledBatches } = this.of
    const hasSpare = stalledBatches.bytes === 0 || batchRetries.bytesMax > batches.bytes + stalledBatches.bytes
    return hasSpare && !reserve.isFull && isStalled(usage) ? "reserve" : undefined
  }

  admitWaiting(): void {
    const { waitingJobs } = this
    for (const usage of waitingJobs) {
      for (const admit of usage.waiting) {
        const pool = this.poolFor(usage)
        if (pool === undefined) break
        usage.waiting.delete(admit)
        // The job moves behind the other waiting jobs.
        waitingJobs.delete(usage)
        waitingJobs.add(usage)
        admit(pool)
      }
      if (usage.waiting.size === 0) waitingJobs.delete(usage)
    }
    if (waitingJobs.size > 0) this.stopCheck ??= systemTime.after(checkEveryMs, this.check)
    else {
      this.stopCheck?.()
      this.stopCheck = undefined
    }
  }

  private readonly check = (): void => {
    this.stopCheck = undefined
    this.admitWaiting()
  }
}

const lineOf = perBudget(({ of }) => new BatchLine(of))

/** The turn of the reader of one partition. */
export class BatchTurn {
  /** The size of the next batch. */
  bytesMax = batchBytesMin
  private bytes = 0
  private bufferBytes = 0
  /** The buffers of a batch that this reader has given back. It reserves as much, so that it gives a batch back only once. */
  private givenBackBytes = 0
  private pool: Pool = "main"
  private enteredAtMs = 0
  private readonly usage: JobUsage
  private readonly line: BatchLine

  constructor(
    job: { readonly host: { readonly budget: Budget } },
    private readonly sink: { readonly bytesMax: number }
  ) {
    const { budget } = job.host
    this.line = lineOf(budget)
    this.usage = usageByJob.get(job) ?? {
      pools: { main: budget.of.batches.forHolder(), reserve: budget.of.stalledBatches.forHolder() },
      begunAtMsByReader: new Map(),
      waiting: new Set(),
      latestBufferBytes: 0,
      bufferBytes: 0,
      largestBuffers: budget.of.batchBuffers.upTo()
    }
    usageByJob.set(job, this.usage)
  }

  /** Whether the reader may keep its reservation for the next batch. Otherwise it must call `leave` and wait for a new turn. */
  get mayStay(): boolean {
    const { enteredAtMs, pool, usage } = this
    const isTurnOver = performance.now() - enteredAtMs >= stayMsMax
    if (pool === "reserve") return !isTurnOver
    if (isTurnOver && (usage.waiting.size > 0 || !this.line.hasRoomForBuffers(usage))) return false
    return this.hasRoomBesideOthers
  }

  private get hasRoomBesideOthers(): boolean {
    const { bytes, pool, usage } = this
    return usage.pools[pool].bytes === bytes || usage.pools[pool].freeBytes + 2 * bytes > 0
  }

  /** Reserves the memory for a read. It waits for that unless the reader has stayed. */
  enter(): Effect.Effect<void> {
    return Effect.callback<void>((resume) => {
      const { usage } = this
      let isWaiting = false
      const admit = (pool: Pool) => {
        const nowMs = performance.now()
        if (this.bytes === 0) this.enteredAtMs = nowMs
        usage.begunAtMsByReader.set(this, nowMs)
        this.pool = pool
        // This reader may stall too, so it takes as little of the reserve as it can.
        const shareBytes = pool === "reserve" ? 0 : Math.floor(batchShare * (usage.pools[pool].freeBytes + 2 * this.bytes))
        this.bytesMax = Math.min(this.sink.bytesMax, Math.max(batchBytesMin, shareBytes))
        const readBytes = this.bytesMax + Math.max(storedBatchBytes, usage.latestBufferBytes, this.givenBackBytes)
        this.resize(Math.max(this.bytes, readBytes), readBytes)
        // `resume` runs a waiting reader at once. It would admit the next one from there, until the stack overflows.
        if (isWaiting) queueMicrotask(() => resume(Effect.void))
        else resume(Effect.void)
      }
      if (this.bytes > 0) return admit(this.pool)
      usage.waiting.add(admit)
      this.line.waitingJobs.add(usage)
      this.line.admitWaiting()
      isWaiting = true
      return Effect.sync(() => void usage.waiting.delete(admit))
    })
  }

  /**
   * Replaces the reservation with the sizes of the records that were read, and of the buffers that they and the reader keep. Returns false if
   * the buffers exceed the reservation, and other batches leave no room. The reader must then `leave` without sending the batch.
   */
  hold(recordBytes: number, bufferBytes: number): boolean {
    if (bufferBytes > 0) {
      this.usage.latestBufferBytes = bufferBytes
      const fits = bufferBytes <= this.bytes || (this.hasRoomBesideOthers && this.line.hasRoomForBuffers(this.usage))
      this.givenBackBytes = fits ? 0 : bufferBytes
      if (this.givenBackBytes > 0) return false
    }
    this.resize(copiesOfRecords * recordBytes + bufferBytes, bufferBytes)
    noteAllocated(copiesOfRecords * recordBytes)
    this.line.admitWaiting()
    return true
  }

  /** The wait for a decompression does not use up the turn. The reader would otherwise drop the batch after its first records. */
  prolongTurn(waitedMs: number): void {
    this.enteredAtMs += waitedMs
    if (this.bytes > 0) this.usage.begunAtMsByReader.set(this, performance.now())
  }

  leave(): void {
    this.hold(0, 0)
  }

  private resize(bytes: number, bufferBytes: number): void {
    const { usage } = this
    usage.bufferBytes += bufferBytes - this.bufferBytes
    this.bufferBytes = bufferBytes
    const { largestBuffers, pools } = usage
    const largestBytes = Math.min(usage.bufferBytes, Math.max(largestBuffers.bytes, bufferBytes))
    largestBuffers.change(largestBytes - largestBuffers.bytes)
    if (largestBytes > 0) this.line.buffers.add(largestBuffers)
    else this.line.buffers.delete(largestBuffers)
    pools[this.pool].change(bytes - this.bytes)
    this.bytes = bytes
    if (bytes === 0) usage.begunAtMsByReader.delete(this)
  }
}
