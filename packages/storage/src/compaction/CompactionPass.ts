/**
 * One pass of compaction by Kafka's rules, for every engine. The engine first shows it the dirty batches (`note`), then asks what stays of
 * each batch from the shard's start up to `endOffset` (`filter`). Both go in offset order, one call at a time.
 *
 * Invariants
 * - The newest record of every key stays. So does a record without a key: other protocols than Kafka may write one.
 * - The pass that first keeps a tombstone removes the key's older records, and writes a delete horizon into the batch [KIP-534]. The
 *   tombstone goes from that time on, whatever its own timestamp: whoever has read an older value has the whole retention to reach it.
 * - Records of a transaction count from its commit on; those of an aborted one go. The pass ends before the first open transaction.
 *   A record beyond that replaces nothing yet: a `read_committed` reader would find its key missing.
 * - Keys of open transactions count towards the limit. Beyond it only the markers of those transactions are looked for, so a pass may end
 *   within a transaction whose outcome it knows, and one of any size is compacted in steps.
 * - A transaction's marker stays while any of its records does, and for at least one more pass. It is treated as a tombstone then.
 * - The batches that a producer may send again stay, if need be without records, because no snapshot of its sequence may cover them yet.
 *   They stay for a day after they were emptied. That time is the broker's and is stored in the header, so it holds for any timestamps.
 * - A batch that cannot be read stays, and so do the tombstones after it, whose keys it may hold.
 */
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { digestOf } from "@effectmq/schemas/digestOf"
import { BytesError } from "@effectmq/bytes/BytesError"
import { type BatchHeader, batchDeleteHorizonMs, batchEndOffset, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { decompressBatchAsync } from "../DecompressBatch.js"
import type { BatchCipher } from "../Shard.js"
import { KeyOffsets } from "./KeyOffsets.js"
import { type KeysMemory, processKeysMemory } from "./KeysMemory.js"
import { RetainedRecords, withoutRecords } from "./RetainedRecords.js"

export interface PassOptions {
  /** What lies before was left by an earlier pass. */
  readonly cleanEnd: number
  /** It must be read in the turn in which the pass is created. */
  readonly nowMs: number
  readonly tombstoneRetentionMs: number
  readonly keysMax?: number
  readonly memory?: KeysMemory
  readonly cipher?: BatchCipher | undefined
}

interface Transaction {
  readonly firstOffset: number
  readonly newestByKey: Map<string, number>
}

/** Entries in the heap, beyond those of one batch: keys of open transactions, aborted transactions and producers. The rest waits for the next pass. */
const keysMax = 1_000_000
/** A longer key is held as its SHA-512, which is longer than any that is held as it is. */
const keyBytesMax = 63
/** Kafka's `producer.id.expiration.ms`. */
const producerExpirationMs = 24 * 60 * 60 * 1000
/** An idempotent producer has at most this many batches in flight to one partition. */
const inFlightBatchesMax = 5
/** A horizon beyond the year 10000 is never. */
const horizonMsMax = 2 ** 48
/** Work between two turns of the event loop: each record counts its bytes and `recordWork`. Batches and hashed keys count more. */
const turnWork = 1024 * 1024
const recordWork = 512
const batchWork = 1024
const hashWork = 3072

/** Of the key of a control record: version, then 0 for an abort and 1 for a commit. */
const isAbort = (key: Uint8Array | undefined): boolean => key !== undefined && key.length >= 4 && key[3] === 0

const hasKey = ({ keyEnd, keyStart }: RecordCursor): boolean => keyEnd >= keyStart

/** Apache Kafka and releases up to 0.8.0 store no time in a batch that they empty. */
const emptiedAtMsOf = ({ baseTimestampMs, recordCount }: BatchHeader): number | undefined =>
  recordCount === 0 && baseTimestampMs >= 0 ? baseTimestampMs : undefined

type Key = Pick<RecordCursor, "bytes" | "keyStart" | "keyEnd">

const isHashed = ({ keyEnd, keyStart }: Key): boolean => keyEnd - keyStart > keyBytesMax

const hashedKey: Key = { bytes: Buffer.alloc(keyBytesMax + 1), keyStart: 0, keyEnd: keyBytesMax + 1 }

/** The result is valid until the next call. */
const heldKeyOf = (key: Key): Key => {
  if (!isHashed(key)) return key
  hashedKey.bytes.write(digestOf("sha512", key.bytes.subarray(key.keyStart, key.keyEnd), "binary"), "latin1")
  return hashedKey
}

const textOf = ({ bytes, keyEnd, keyStart }: Key): string => bytes.toString("latin1", keyStart, keyEnd)

export class CompactionPass {
  /** From when on all tombstones that `filter` has kept may go; undefined where none will. */
  tombstonesDueMs: number | undefined
  private readonly cursor = new RecordCursor()
  private readonly newestByKey = new KeyOffsets()
  private readonly lastBatchByProducer = new Map<number, number>()
  /** The offsets of up to four dirty batches before the last one, oldest first. A transaction that has ended sends no batch again. */
  private readonly earlierBatchesByProducer = new Map<number, Array<number>>()
  private readonly openByProducer = new Map<number, Transaction>()
  private readonly abortedByProducer = new Map<number, Array<{ readonly from: number; readonly to: number }>>()
  /** Producers of which a record stays whose marker is yet to come. */
  private readonly awaitingMarker = new Set<number>()
  /** Keys of the last records of producers' clean batches: releases before 0.6.0 left such a record even before its key's tombstone. */
  private readonly leftoverKeys = new Set<string>()
  private readonly horizonMs: number
  /** The time by which tombstones and producers expire. It is earlier than `nowMs` while the clock is in doubt. */
  private readonly passedMs: number
  private keepsTombstones: boolean
  private notedEnd: number
  /** Keys of open transactions, and aborted transactions. */
  private transactionEntries = 0
  /** Stays true when an abort frees keys: batches have been passed over since. */
  private hasKeysMax = false
  private work = 0
  private readonly memory: KeysMemory
  /** The part of `memory` that this pass holds. */
  private heldBytes = 0

  constructor(private readonly options: PassOptions) {
    this.memory = options.memory ?? processKeysMemory
    this.notedEnd = options.cleanEnd
    this.horizonMs = Math.floor(options.nowMs + options.tombstoneRetentionMs)
    this.passedMs = options.nowMs - postponedMs()
    this.keepsTombstones = this.horizonMs > horizonMsMax
  }

  /** `note` takes no more. */
  get isFull(): boolean {
    return this.hasKeysMax && this.openByProducer.size === 0
  }

  /** Up to where the shard is clean after this pass. `filter` leaves later batches as they are. */
  get endOffset(): number {
    const [oldestOpen] = this.openByProducer.values()
    return oldestOpen?.firstOffset ?? this.notedEnd
  }

  async note(stored: Uint8Array): Promise<void> {
    if (batchEndOffset(stored) <= this.notedEnd || this.isFull) return
    const { cipher } = this.options
    const batch = cipher === undefined ? stored : await cipher.decrypt(stored)
    if (!this.hasKeysMax) this.notedEnd = batchEndOffset(batch)
    const { baseOffset, control, producerId, transactional } = readBatchHeader(batch)
    if (control) {
      let hasAborted: boolean | undefined
      await this.walk(await this.decompress(batch), ({ key }) => {
        hasAborted ??= isAbort(key)
      })
      if (hasAborted !== undefined) await this.endTransaction(producerId, baseOffset, hasAborted)
      return
    }
    if (this.hasKeysMax) return
    if (producerId >= 0) this.noteProducer(producerId, baseOffset, transactional)
    let uncommitted: Map<string, number> | undefined
    if (transactional) {
      const open = this.openByProducer.get(producerId) ?? { firstOffset: baseOffset, newestByKey: new Map<string, number>() }
      this.openByProducer.set(producerId, open)
      uncommitted = open.newestByKey
    }
    const sizeBefore = uncommitted?.size ?? 0
    await this.walk(await this.decompress(batch), (record) => {
      if (!hasKey(record)) return
      const key = heldKeyOf(record)
      if (uncommitted === undefined) this.newestByKey.raise(key.bytes, key.keyStart, key.keyEnd, record.offset)
      else uncommitted.set(textOf(key), record.offset)
    })
    this.transactionEntries += (uncommitted?.size ?? 0) - sizeBefore
    const { size, sizeBytes } = this.newestByKey
    this.hold(sizeBytes)
    const inHeap = this.lastBatchByProducer.size + this.earlierBatchesByProducer.size + this.transactionEntries
    this.hasKeysMax =
      inHeap > keysMax || this.memory.isFullFor(sizeBytes) || size + inHeap > (this.options.keysMax ?? Number.POSITIVE_INFINITY)
  }

  private noteProducer(producerId: number, baseOffset: number, isTransactional: boolean): void {
    const previous = this.lastBatchByProducer.get(producerId)
    this.lastBatchByProducer.set(producerId, baseOffset)
    if (previous === undefined || isTransactional) return
    const earlier = this.earlierBatchesByProducer.get(producerId)
    if (earlier === undefined) this.earlierBatchesByProducer.set(producerId, [previous])
    else if (earlier.push(previous) === inFlightBatchesMax) earlier.shift()
  }

  /** What stays of a batch: itself where nothing changes, undefined where nothing stays. */
  filter(stored: Uint8Array): Promise<Uint8Array | undefined> {
    if (batchEndOffset(stored) > this.endOffset) return Promise.resolve(stored)
    const { cipher } = this.options
    return cipher === undefined ? this.filterPlain(stored) : this.filterEncrypted(stored, cipher)
  }

  private async filterEncrypted(stored: Uint8Array, cipher: BatchCipher): Promise<Uint8Array | undefined> {
    const batch = await cipher.decrypt(stored)
    const kept = await this.filterPlain(batch)
    return kept === batch ? stored : kept && cipher.encrypt(kept)
  }

  private async filterPlain(batch: Uint8Array): Promise<Uint8Array | undefined> {
    const header = readBatchHeader(batch)
    const { control, producerId, transactional } = header
    if (control) return this.awaitingMarker.delete(producerId) ? batch : this.filterRecords(batch, header)
    let kept = this.isAborted(header) ? undefined : await this.filterRecords(batch, header)
    if (kept === undefined && this.isNeededForSequence(header))
      kept = emptiedAtMsOf(header) === undefined ? withoutRecords(batch, this.options.nowMs) : batch
    if (transactional && kept !== undefined) this.awaitingMarker.add(producerId)
    return kept
  }

  private async filterRecords(
    batch: Uint8Array,
    { control, producerId, recordCount }: BatchHeader
  ): Promise<Uint8Array | undefined> {
    const plain = await this.decompress(batch)
    const retained = new RetainedRecords(batch, plain ?? batch)
    const storedHorizonMs = batchDeleteHorizonMs(batch)
    const horizonMs = storedHorizonMs ?? this.horizonMs
    const isExpired = !this.keepsTombstones && horizonMs <= this.passedMs && !(control && storedHorizonMs === undefined)
    const endOffset = batchEndOffset(batch)
    const isClean = endOffset <= this.options.cleanEnd
    const { endOffset: passEnd, leftoverKeys } = this
    let tombstones = 0
    let coversLeftover = false
    const isReadable = await this.walk(plain, (record) => {
      if (!hasKey(record)) return retained.add(record)
      const key = heldKeyOf(record)
      const newest = control ? -1 : this.newestByKey.get(key.bytes, key.keyStart, key.keyEnd)
      if (newest > record.offset) return newest < passEnd ? undefined : retained.add(record)
      if (!control && record.valueEnd >= record.valueStart) {
        if (isClean && producerId >= 0 && record.offset === endOffset - 1 && leftoverKeys.size < keysMax)
          leftoverKeys.add(textOf(key))
      } else if (isClean && storedHorizonMs === undefined && (leftoverKeys.has(textOf(key)) || leftoverKeys.size >= keysMax)) {
        coversLeftover = true
      } else if (isExpired) return
      else tombstones++
      retained.add(record)
    })
    if (!isReadable) {
      this.keepsTombstones = true
      return batch
    }
    if (retained.count === 0) return undefined
    const hasHorizon = storedHorizonMs !== undefined || (!coversLeftover && retained.canTake(horizonMs))
    const expires = tombstones > 0 && hasHorizon && !this.keepsTombstones
    if (expires) this.tombstonesDueMs = Math.max(this.tombstonesDueMs ?? 0, horizonMs)
    if (expires && storedHorizonMs === undefined) return retained.toBatch(horizonMs)
    return retained.count === recordCount ? batch : retained.toBatch(undefined)
  }

  /** The pass has not counted a producer's clean batches. Each may be one of its last, unless enough dirty batches follow. */
  private isNeededForSequence(header: BatchHeader): boolean {
    const { baseOffset, maxTimestampMs, producerId, transactional } = header
    if (producerId < 0) return false
    const expiredMs = this.passedMs - producerExpirationMs
    const isRecent = (emptiedAtMsOf(header) ?? this.options.nowMs) > expiredMs
    const last = this.lastBatchByProducer.get(producerId)
    // The snapshot of producers is scheduled by the batch's timestamp, which a client can set to a future time.
    if (last === undefined) return isRecent || maxTimestampMs > expiredMs
    if (last === baseOffset) return true
    if (transactional || !isRecent) return false
    const earlier = this.earlierBatchesByProducer.get(producerId) ?? []
    return earlier.length < inFlightBatchesMax - 1 || baseOffset >= earlier[0]
  }

  /** Gives the memory of the keys to other passes. It must be called however the pass has ended. */
  close(): void {
    this.hold(0)
  }

  private hold(bytes: number): void {
    this.memory.usedBytes += bytes - this.heldBytes
    this.heldBytes = bytes
  }

  private async endTransaction(producerId: number, offset: number, hasAborted: boolean): Promise<void> {
    const open = this.openByProducer.get(producerId)
    if (open === undefined) return
    this.openByProducer.delete(producerId)
    this.transactionEntries -= open.newestByKey.size
    if (!hasAborted) {
      for (const [key, newest] of open.newestByKey) {
        this.newestByKey.raise(Buffer.from(key, "latin1"), 0, key.length, newest)
        this.work += recordWork
        if (this.work >= turnWork) await this.nextTurn()
      }
      this.hold(this.newestByKey.sizeBytes)
      return
    }
    const ranges = this.abortedByProducer.get(producerId) ?? []
    this.abortedByProducer.set(producerId, ranges)
    ranges.push({ from: open.firstOffset, to: offset })
    this.transactionEntries++
  }

  private isAborted({ baseOffset, producerId, transactional }: BatchHeader): boolean {
    const ranges = transactional ? this.abortedByProducer.get(producerId) : undefined
    if (ranges === undefined) return false
    // One producer may have aborted very many. Its ranges are in order.
    let low = 0
    for (let high = ranges.length; low < high;) {
      const middle = (low + high) >>> 1
      if (ranges[middle].to <= baseOffset) low = middle + 1
      else high = middle
    }
    return low < ranges.length && ranges[low].from <= baseOffset
  }

  private decompress(batch: Uint8Array): Promise<Uint8Array | undefined> {
    return decompressBatchAsync(batch).catch((error) => {
      if (!(error instanceof BytesError)) throw error
      return undefined
    })
  }

  private nextTurn(): Promise<void> {
    this.work = 0
    return untilNextTurnOf("storage.compaction-pass")
  }

  /** False where the records cannot be read. */
  private async walk(plain: Uint8Array | undefined, visit: (record: RecordCursor) => void): Promise<boolean> {
    if (plain === undefined) return false
    const { cursor } = this
    this.work += batchWork
    try {
      for (cursor.reset(plain); cursor.next();) {
        visit(cursor)
        this.work += recordWork + cursor.end - cursor.start + (isHashed(cursor) ? hashWork : 0)
        if (this.work >= turnWork) await this.nextTurn()
      }
      return true
    } catch (error) {
      if (!(error instanceof BytesError)) throw error
      return false
    }
  }
}
