/**
 * Keeps the rest of a read for the consumer's next request. One that asks for a few records at a time would else have the same batch read,
 * checked, unpacked and perhaps sent by another node for each request.
 *
 * Only committed records are kept, until nobody has asked for two seconds. When the memory is taken nothing more is kept, so many
 * consumers do not push each other out.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { AnswerOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import type { Time } from "@effectmq/runtime/clock/Time"

/** The records of one read. */
export class RecordRun {
  /** Stands on the record that `next` has moved to. */
  readonly cursor = new RecordCursor()
  private batchIndex = -1
  private unpackedBytes = 0
  /** Every pull asks for the size, and a read can have thousands of batches. */
  private readonly readBytes: number

  constructor(
    readonly read: AnswerOf<"Read">,
    /** Everything before it has been passed. */
    public nextOffset: number
  ) {
    this.readBytes = read.batches.reduce((sum, batch) => sum + batch.length, 0)
  }

  get isOver(): boolean {
    return this.nextOffset >= this.read.nextOffset
  }

  get sizeBytes(): number {
    return this.readBytes + this.unpackedBytes
  }

  next(): boolean {
    const { cursor, read } = this
    while (!this.isOver) {
      if (this.batchIndex >= 0 && cursor.next()) {
        if (cursor.offset < this.nextOffset) continue
        this.nextOffset = cursor.offset + 1
        return true
      }
      const batch = read.batches[++this.batchIndex]
      if (batch === undefined) this.nextOffset = read.nextOffset
      else {
        const plain = decompressBatch(batch)
        this.unpackedBytes = plain === batch ? 0 : plain.length
        cursor.reset(plain)
      }
    }
    return false
  }
}

/** Worth reading at once. */
export const runBytes = 512 * 1024

const keptBytesMax = 32 * 1024 * 1024
/** A small batch can be a view of a larger buffer. */
const viewBytes = 128 * 1024
const expiryMs = 1000

interface Kept {
  readonly run: RecordRun
  readonly countedBytes: number
  isOld: boolean
}

export class RecordRuns {
  private readonly keptByKey = new Map<string, Kept>()
  private readonly memory: Allowance
  private isExpiring = false

  constructor(
    private readonly time: Pick<Time, "after">,
    memory: Allowance = noBudget.of.recordRuns
  ) {
    this.memory = memory.upTo(() => keptBytesMax)
  }

  get hasRoom(): boolean {
    return runBytes <= this.memory.freeBytes
  }

  /** `reader` names the partition and who reads it. The run is the caller's until it is kept again. */
  take(reader: string, offset: number): RecordRun | undefined {
    return this.remove(`${offset} ${reader}`)
  }

  keep(reader: string, run: RecordRun): void {
    if (run.isOver) return
    const key = `${run.nextOffset} ${reader}`
    const countedBytes = Math.max(run.sizeBytes, viewBytes)
    if (this.keptByKey.has(key) || !this.memory.tryTake(countedBytes)) return
    this.keptByKey.set(key, { run, countedBytes, isOld: false })

    this.expireLater()
  }

  private remove(key: string): RecordRun | undefined {
    const kept = this.keptByKey.get(key)
    if (kept === undefined) return undefined
    this.keptByKey.delete(key)
    this.memory.release(kept.countedBytes)
    return kept.run
  }

  private expireLater(): void {
    if (this.isExpiring || this.keptByKey.size === 0) return
    this.isExpiring = true
    this.time.after(expiryMs, () => {
      this.isExpiring = false
      for (const [key, kept] of this.keptByKey) {
        if (kept.isOld) this.remove(key)
        else kept.isOld = true
      }
      this.expireLater()
    })
  }
}
