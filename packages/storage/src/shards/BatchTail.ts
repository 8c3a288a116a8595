/**
 * A run of batches in memory, in offset order: what the memory engine keeps, and what the file engine has not yet written behind.
 */
import { batchBaseOffset, batchCompression, batchEndOffset, batchMaxTimestampMs } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { copyLent } from "../batches/LentBatch.js"
import type { ReadOptions, ReadResult } from "../Shard.js"
import type { RetainedRun } from "./Retention.js"

/** A read with a key filter looks through this many bytes. They can hold thousands of keys, and the filter takes microseconds for each. */
const filterBytesMax = 256 * 1024

export type KeyFilter = (key: Uint8Array) => boolean

/** True where a record's key passes, and where the keys cannot be read. */
export const batchPasses = (batch: Uint8Array, filter: KeyFilter, cursor: RecordCursor): boolean => {
  if (batchCompression(batch) !== "none") return true
  try {
    cursor.reset(batch)
    while (cursor.next()) {
      const key = cursor.key
      if (key !== undefined && filter(key)) return true
    }
    return false
  } catch {
    return true
  }
}

/** The first record of a batch that is not older; the batch's first offset where its records cannot be read. */
export const offsetInBatch = (batch: Uint8Array, timestampMs: number): number => {
  if (batchCompression(batch) !== "none") return batchBaseOffset(batch)
  const cursor = new RecordCursor(batch)
  try {
    while (cursor.next()) if (cursor.timestampMs >= timestampMs) return cursor.offset
  } catch {
    return batchBaseOffset(batch)
  }
  return batchEndOffset(batch)
}

const nothing = new Uint8Array(0)

export class BatchTail {
  sizeBytes = 0
  #batches: Array<Uint8Array> = []
  #head = 0

  /** `total` is kept at the sum of the sizes of all tails that share it. */
  constructor(private total?: { sizeBytes: number }) {}

  /** The batches are not given back to their lenders, because a write may still be reading them. */
  close(): void {
    this.replace([])
    this.total = undefined
  }

  #grow(bytes: number): void {
    this.sizeBytes += bytes
    if (this.total !== undefined) this.total.sizeBytes += bytes
  }

  get count(): number {
    return this.#batches.length - this.#head
  }

  /** The batch at `index`, 0 being the oldest. */
  at(index: number): Uint8Array {
    return this.#batches[this.#head + index]
  }

  /** Offset of the oldest record; `otherwise` where there is none. */
  firstOffset(otherwise: number): number {
    return this.count === 0 ? otherwise : batchBaseOffset(this.at(0))
  }

  push(batch: Uint8Array): void {
    // The first push to an empty array would reserve room for 17 batches, in each of very many quiet shards.
    if (this.#batches.length === 0) this.#batches = [batch]
    else this.#batches.push(batch)
    this.#grow(batch.length)
  }

  /** Index of the first batch that ends past `offset`; `count` where there is none. */
  indexOf(offset: number): number {
    let low = 0
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      if (batchEndOffset(this.at(middle)) > offset) high = middle
      else low = middle + 1
    }
    return low
  }

  /** Drops the oldest `count` batches. */
  dropFirst(count: number): void {
    for (let index = 0; index < count; index++) {
      this.#grow(-this.at(index).length)
      // The array holds on to its front for a while; a thousand large batches there would be a gibibyte.
      this.#batches[this.#head + index] = nothing
    }
    this.#head += count
    if (this.#head === this.#batches.length) {
      this.#batches = []
      this.#head = 0
    } else if (this.#head > 1024 && this.#head * 2 > this.#batches.length) {
      this.#batches = this.#batches.slice(this.#head)
      this.#head = 0
    }
  }

  /** Drops what begins at `offset` or later. */
  dropFrom(offset: number): void {
    while (this.count > 0 && batchBaseOffset(this.#batches[this.#batches.length - 1]) >= offset) {
      this.#grow(-(this.#batches.pop() as Uint8Array).length)
    }
  }

  /** Puts an equal copy in place of a batch. */
  substitute(index: number, copy: Uint8Array): void {
    this.#batches[this.#head + index] = copy
  }

  /** Puts another run in place of all. */
  replace(batches: Array<Uint8Array>): void {
    this.#batches = batches
    this.#head = 0
    this.#grow(-this.sizeBytes)
    for (const batch of batches) this.#grow(batch.length)
  }

  /** The batches that end at `limitOffset` or before, for retention and compaction. */
  *runs(limitOffset: number): Iterable<RetainedRun> {
    for (let index = 0; index < this.count; index++) {
      const batch = this.at(index)
      const endOffset = batchEndOffset(batch)
      if (endOffset > limitOffset) return
      yield { endOffset, sizeBytes: batch.length, maxTimestampMs: batchMaxTimestampMs(batch) }
    }
  }

  /**
   * Batches from `fromOffset` on that end at `limitOffset` or before. With a filter it may stop early without having found any. Lent batches
   * are copied, so that their memory can still be given back.
   */
  read(fromOffset: number, limitOffset: number, options: ReadOptions): ReadResult {
    const { bytesMax, keyFilter } = options
    const { batches, nextOffset } =
      keyFilter === undefined
        ? this.#select(fromOffset, limitOffset, bytesMax)
        : this.#selectPassing(fromOffset, limitOffset, bytesMax, keyFilter)
    return { batches: copyLent(batches), nextOffset }
  }

  /** It reads the offsets of only a few batches, because the header of each would be a miss of the processor's cache. */
  #select(fromOffset: number, limitOffset: number, bytesMax: number): ReadResult {
    const [first, limit] = [this.indexOf(fromOffset), this.indexOf(limitOffset)]
    if (first >= limit) return { batches: [], nextOffset: limitOffset }
    let end = first + 1
    let bytes = this.at(first).length
    while (end < limit && bytes + this.at(end).length <= bytesMax) bytes += this.at(end++).length
    const isFull = end < limit || bytes >= bytesMax
    const batches = this.#batches.slice(this.#head + first, this.#head + end)
    return { batches, nextOffset: isFull ? batchEndOffset(this.at(end - 1)) : limitOffset }
  }

  #selectPassing(fromOffset: number, limitOffset: number, bytesMax: number, filter: KeyFilter): ReadResult {
    const batches: Array<Uint8Array> = []
    const cursor = new RecordCursor()
    let bytes = 0
    let seenBytes = 0
    let nextOffset = fromOffset
    for (let index = this.indexOf(fromOffset); index < this.count; index++) {
      const batch = this.at(index)
      const endOffset = batchEndOffset(batch)
      if (endOffset > limitOffset) break
      seenBytes += batch.length
      if (!batchPasses(batch, filter, cursor)) {
        nextOffset = endOffset
        if (seenBytes > filterBytesMax) return { batches, nextOffset }
        continue
      }
      if (batches.length > 0 && bytes + batch.length > bytesMax) return { batches, nextOffset }
      batches.push(batch)
      bytes += batch.length
      nextOffset = endOffset
      if (bytes >= bytesMax) return { batches, nextOffset }
    }
    return { batches, nextOffset: limitOffset }
  }

  /** First offset before `limitOffset` whose record is not older; undefined where there is none. */
  offsetForTimestamp(timestampMs: number, limitOffset: number): number | undefined {
    for (let index = 0; index < this.count; index++) {
      const batch = this.at(index)
      if (batchEndOffset(batch) > limitOffset) return undefined
      if (batchMaxTimestampMs(batch) < timestampMs) continue
      const offset = offsetInBatch(batch, timestampMs)
      if (offset < batchEndOffset(batch)) return offset
    }
    return undefined
  }
}
