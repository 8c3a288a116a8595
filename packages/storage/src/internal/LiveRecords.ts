/**
 * What compaction leaves of a shard: first it is shown the batches in offset order, then it says of each what stays.
 *
 * Invariants
 * - The newest record of every key stays, except a tombstone that all have had time to see. What has no key stays.
 * - Records of a transaction count from its commit on; those of one that was aborted go. From `limitOffset` on, where the first
 *   transaction begins that has not ended, nothing goes: whoever compacts stops before it.
 * - The marker that ends a transaction stays while any of its records does: after a move, another engine decides on them anew.
 * - Of the last batch that is shown of each producer at least one record stays: a restart learns from it which batches the producer has
 *   sent. What an earlier compaction has left need not be shown again; by then whoever keeps an account of producers has seen it.
 * - A batch that cannot be read stays as it is. A compressed one is written uncompressed where something of it goes.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import {
  batchBaseOffset,
  batchCompression,
  batchEndOffset,
  batchIsControl,
  batchMaxTimestampMs,
  readBatchHeader
} from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "../DecompressBatch.js"
import { compactBatch } from "./CompactBatch.js"

interface Transaction {
  readonly firstOffset: number
  readonly newestByKey: Map<string, number>
}

interface Range {
  readonly from: number
  readonly to: number
}

/** Of the key of a control record: version, then 0 for an abort and 1 for a commit. */
const isAbort = (key: Uint8Array | undefined): boolean => key !== undefined && key.length >= 4 && key[3] === 0

const later = (newest: Map<string, number>, key: string, offset: number): void => {
  if (offset > (newest.get(key) ?? -1)) newest.set(key, offset)
}

export class LiveRecords {
  private readonly cursor = new RecordCursor()
  private readonly newestByKey = new Map<string, number>()
  private readonly lastBatchByProducer = new Map<number, number>()
  private readonly openByProducer = new Map<number, Transaction>()
  private readonly abortedByProducer = new Map<number, Array<Range>>()
  /** Producers of which a record stays whose marker is yet to come. */
  private readonly awaitingMarker = new Set<number>()

  /** About how many keys are held in memory. */
  get keyCount(): number {
    return this.newestByKey.size
  }

  /** Where the first transaction begins whose end was not shown. */
  get limitOffset(): number {
    let limit = Number.POSITIVE_INFINITY
    for (const { firstOffset } of this.openByProducer.values()) limit = Math.min(limit, firstOffset)
    return limit
  }

  /** Shows the batch that begins at `at`. `isDecided`: an earlier compaction has left it, so its transaction was committed. */
  note(bytes: Buffer, at: number, isDecided = false): void {
    const { producerId, transactional, control, baseOffset } = readBatchHeader(bytes, at)
    if (producerId >= 0) this.lastBatchByProducer.set(producerId, baseOffset)
    if (control) {
      this.endTransaction(producerId, bytes, at)
      return
    }
    let newest = this.newestByKey
    if (transactional && !isDecided) {
      const open = this.openByProducer.get(producerId) ?? { firstOffset: baseOffset, newestByKey: new Map<string, number>() }
      this.openByProducer.set(producerId, open)
      newest = open.newestByKey
    }
    const { cursor } = this
    readable(() => {
      this.stand(bytes, at)
      while (cursor.next()) if (cursor.keyEnd >= cursor.keyStart) later(newest, keyOf(cursor), cursor.offset)
    })
  }

  /** What stays of the batch that begins at `at` and ends at `end`: its own bytes where all of it does, undefined where nothing does. */
  left(bytes: Buffer, at: number, end: number, tombstonesBeforeMs: number): Buffer | undefined {
    const whole = bytes.subarray(at, end)
    const { producerId, transactional, baseOffset } = readBatchHeader(bytes, at)
    const isLast = this.lastBatchByProducer.get(producerId) === baseOffset
    if (batchIsControl(bytes, at)) {
      const isNeeded = this.awaitingMarker.delete(producerId)
      return isNeeded || isLast || batchMaxTimestampMs(bytes, at) >= tombstonesBeforeMs ? whole : undefined
    }
    const lastOffset = isLast ? batchEndOffset(bytes, at) - 1 : -1
    const isAborted = transactional && this.isAborted(producerId, baseOffset)
    if (isAborted && !isLast) return undefined
    const stays = (record: RecordCursor) =>
      record.offset === lastOffset || (!isAborted && this.isLive(record, tombstonesBeforeMs))
    const kept = readable(() => {
      if (batchCompression(bytes, at) === "none") return compactBatch(bytes, at, this.cursor, stays)
      const plain = decompressBatch(whole) as Buffer
      const left = compactBatch(plain, 0, this.cursor, stays)
      return left?.length === plain.length ? whole : left
    }, whole)
    if (transactional && kept !== undefined) this.awaitingMarker.add(producerId)
    return kept
  }

  private stand(bytes: Buffer, at: number): void {
    if (batchCompression(bytes, at) === "none") this.cursor.reset(bytes, at)
    else this.cursor.reset(decompressBatch(bytes.subarray(at)))
  }

  private endTransaction(producerId: number, bytes: Buffer, at: number): void {
    const open = this.openByProducer.get(producerId)
    if (open === undefined) return
    this.openByProducer.delete(producerId)
    const { cursor } = this
    const hasAborted = readable(() => cursor.reset(bytes, at).next() && isAbort(cursor.key)) === true
    if (!hasAborted) {
      for (const [key, offset] of open.newestByKey) later(this.newestByKey, key, offset)
      return
    }
    const ranges = this.abortedByProducer.get(producerId) ?? []
    this.abortedByProducer.set(producerId, ranges)
    ranges.push({ from: open.firstOffset, to: batchBaseOffset(bytes, at) })
  }

  private isAborted(producerId: number, offset: number): boolean {
    return this.abortedByProducer.get(producerId)?.some(({ from, to }) => offset >= from && offset < to) === true
  }

  private isLive(record: RecordCursor, tombstonesBeforeMs: number): boolean {
    if (record.keyEnd < record.keyStart) return true
    const newest = this.newestByKey.get(keyOf(record))
    if (newest !== undefined && newest > record.offset) return false
    return record.valueEnd >= record.valueStart || record.timestampMs >= tombstonesBeforeMs
  }
}

const keyOf = ({ bytes, keyStart, keyEnd }: RecordCursor): string => bytes.toString("latin1", keyStart, keyEnd)

/** What cannot be read record by record is left alone. */
const readable = <A>(run: () => A, otherwise?: A): A | undefined => {
  try {
    return run()
  } catch (error) {
    if (error instanceof BytesError) return otherwise
    throw error
  }
}
