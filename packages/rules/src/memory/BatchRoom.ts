/**
 * Shares a part of the memory budget among the batches of all rules and connectors of the process. On a node with ample memory, no reader
 * waits until memory is short.
 *
 * Invariants
 * - A job's readers begin a batch only while the job holds less than is still free. So stalled jobs leave room for the others.
 * - A job that holds nothing may read one batch beyond that part. It waits for other jobs only if one batch of each is too much for the spare memory.
 * - If all batches of a job are stalled, its other partitions take turns in a reserve, which is shared like the main pool.
 * - A batch that the sink has seen is never taken away, because a retry must send the same records.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import { SpareShare } from "./SpareShare.js"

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
  readonly bytes: Record<Pool, number>
  /** When each reader that holds memory began its current batch. */
  readonly begunAtMsByReader: Map<BatchRoom, number>
  readonly waiting: Set<(pool: Pool) => void>
  /** What the buffers of the latest batch took. A compressed batch can take many times its stored size. */
  latestBufferBytes: number
  /** The buffers of all its readers. */
  bufferBytes: number
  /** The job's part of `buffers`, which is about its largest batch. */
  countedBytes: number
}

const usageByJob = new WeakMap<object, JobUsage>()
const waitingJobs = new Set<JobUsage>()
const processBytes: Record<Pool, number> = { main: 0, reserve: 0 }
/** One batch of each job, without its copies, which `withCopyRoom` limits. The pools limit the further batches. */
const buffers = new SpareShare()
let stopCheck: (() => void) | undefined

const roomOf = ({ bytes }: JobUsage, pool: Pool): number =>
  processMemory.isAmple && !processMemory.isShort
    ? Number.POSITIVE_INFINITY
    : processMemory.workingBytes / 8 - processBytes[pool] - bytes[pool]

const isStalled = ({ begunAtMsByReader }: JobUsage): boolean => {
  const nowMs = performance.now()
  for (const begunAtMs of begunAtMsByReader.values()) if (nowMs - begunAtMs < stayMsMax) return false
  return true
}

/** The pool in which a further reader of the job may begin now. */
const poolFor = (usage: JobUsage): Pool | undefined => {
  if (usage.bytes.main === 0) return buffers.hasRoomFor(usage, true) ? "main" : undefined
  if (roomOf(usage, "main") > 0) return "main"
  // The jobs retry their stalled batches at about the same time, and each retry copies its batch again. One batch may always use the reserve.
  const hasSpare = processBytes.reserve === 0 || processMemory.spareBytes > processBytes.main + processBytes.reserve
  return hasSpare && roomOf(usage, "reserve") > 0 && isStalled(usage) ? "reserve" : undefined
}

const admitWaiting = (): void => {
  for (const usage of waitingJobs) {
    for (const admit of usage.waiting) {
      const pool = poolFor(usage)
      if (pool === undefined) break
      usage.waiting.delete(admit)
      // The job moves behind the other waiting jobs.
      waitingJobs.delete(usage)
      waitingJobs.add(usage)
      admit(pool)
    }
    if (usage.waiting.size === 0) waitingJobs.delete(usage)
  }
  if (waitingJobs.size > 0) stopCheck ??= systemTime.after(checkEveryMs, check)
  else {
    stopCheck?.()
    stopCheck = undefined
  }
}

const check = (): void => {
  stopCheck = undefined
  admitWaiting()
}

/** The memory that the reader of one partition holds. */
export class BatchRoom {
  /** The size of the next batch. */
  bytesMax = batchBytesMin
  private bytes = 0
  private bufferBytes = 0
  /** The buffers of a batch that this reader has given back. It reserves as much, so that it gives a batch back only once. */
  private givenBackBytes = 0
  private pool: Pool = "main"
  private enteredAtMs = 0
  private readonly usage: JobUsage

  constructor(
    job: object,
    private readonly sink: { readonly bytesMax: number }
  ) {
    this.usage = usageByJob.get(job) ?? {
      bytes: { main: 0, reserve: 0 },
      begunAtMsByReader: new Map(),
      waiting: new Set(),
      latestBufferBytes: 0,
      bufferBytes: 0,
      countedBytes: 0
    }
    usageByJob.set(job, this.usage)
  }

  /** Whether the reader may keep its reservation for the next batch. Otherwise it must call `leave` and wait for a new turn. */
  get mayStay(): boolean {
    const { enteredAtMs, pool, usage } = this
    const isTurnOver = performance.now() - enteredAtMs >= stayMsMax
    if (pool === "reserve") return !isTurnOver
    if (isTurnOver && (usage.waiting.size > 0 || !buffers.hasRoomFor(usage))) return false
    return this.hasRoomBesideOthers
  }

  private get hasRoomBesideOthers(): boolean {
    const { bytes, pool, usage } = this
    return usage.bytes[pool] === bytes || roomOf(usage, pool) + 2 * bytes > 0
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
        const shareBytes = pool === "reserve" ? 0 : Math.floor(batchShare * (roomOf(usage, pool) + 2 * this.bytes))
        this.bytesMax = Math.min(this.sink.bytesMax, Math.max(batchBytesMin, shareBytes))
        const readBytes = this.bytesMax + Math.max(storedBatchBytes, usage.latestBufferBytes, this.givenBackBytes)
        this.resize(Math.max(this.bytes, readBytes), readBytes)
        // `resume` runs a waiting reader at once. It would admit the next one from there, until the stack overflows.
        if (isWaiting) queueMicrotask(() => resume(Effect.void))
        else resume(Effect.void)
      }
      if (this.bytes > 0) return admit(this.pool)
      usage.waiting.add(admit)
      waitingJobs.add(usage)
      admitWaiting()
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
      const fits = bufferBytes <= this.bytes || (this.hasRoomBesideOthers && buffers.hasRoomFor(this.usage))
      this.givenBackBytes = fits ? 0 : bufferBytes
      if (this.givenBackBytes > 0) return false
    }
    this.resize(copiesOfRecords * recordBytes + bufferBytes, bufferBytes)
    noteAllocated(copiesOfRecords * recordBytes)
    admitWaiting()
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
    const countedBytes = Math.min(usage.bufferBytes, Math.max(usage.countedBytes, bufferBytes))
    buffers.add(usage, countedBytes - usage.countedBytes)
    usage.countedBytes = countedBytes
    usage.bytes[this.pool] += bytes - this.bytes
    processBytes[this.pool] += bytes - this.bytes
    this.bytes = bytes
    if (bytes === 0) usage.begunAtMsByReader.delete(this)
  }
}
