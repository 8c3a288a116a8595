/**
 * The source ids of the latest messages that one destination has stored: a partition, a stream, or one priority of a queue.
 *
 * A writer claims the id of each message that is not a repeat, calls `begin` right before it appends their batch, and `end` with the
 * outcome. `DeduplicatingShard` does all that for a writer that does not need to know offsets in advance.
 *
 * Invariants
 * - The ids of a batch are durable no later than the batch, together with its checksum and its lowest possible offset.
 * - An id counts as stored only if the append has succeeded, or `recover` has found the batch in the shard. So a failed write never
 *   makes its retry look like a repeat.
 */
import { batchDeleteHorizonMs, batchEndOffset, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { NumberedBatches } from "./NumberedBatches.js"
import type { SourceBatch } from "./SourceBatch.js"
import { countOf, idsOf, isAllNumbered, type PackedIds, packIds, pushId, SourceIdSet } from "./SourceIdSet.js"
import type { SourceId } from "./SourceId.js"
import type { Written } from "../tables/StateTable.js"

/** What a destination needs of its `SourceTable`. */
export interface SourceStore {
  readonly numbered?: NumberedBatches
  /** Whether a write now is durable no later than a following append to a shard of this engine. */
  precedes(engineName: string): boolean
  nextNumber(): number
  /** undefined removes the batch. */
  write(destination: string, number: number, batch: SourceBatch | undefined, done?: Written): void
  flush(): void
  /** The destination has grown by this weight, or has shrunk. */
  resized(change: number): void
  /** Evicts old ids if a limit is exceeded. */
  keepWithinLimits(destination: DestinationSources): void
}

/** An append whose ids have been handed to the table. */
export interface SourcedAppend {
  readonly number: number
  readonly batch: SourceBatch
  /** Whether the records may be appended now. */
  isReady: boolean
}

/** The ids of a stored batch, without the numbered ones. `offset` is the offset that follows the batch. */
export type StoredSources = Readonly<Omit<SourceBatch, "state" | "blocks">>

/** In memory, a batch costs about as much as this many ids. */
const batchWeight = 2
const volatileIdsMax = 1024
/** Other writers can append between `begin` and the batch, but only for as long as one commit takes. */
const searchedBytesMax = 64 * 1024 * 1024

const weightOf = (batch: SourceBatch): number => countOf(batch) + batchWeight

/** The offset that follows the first batch with this checksum, or undefined if there is none. */
const findBatch = (shard: Shard, fromOffset: number, crc: number): Effect.Effect<number | undefined, StorageError> =>
  Effect.gen(function* () {
    let offset = Math.max(fromOffset, shard.startOffset())
    for (let bytes = 0; offset < shard.committedOffset() && bytes < searchedBytesMax;) {
      const { batches, nextOffset } = yield* shard.read(offset, { bytesMax: 256 * 1024 })
      const found = batches.find((batch) => readBatchHeader(batch).crc === crc)
      if (found !== undefined) return batchEndOffset(found)
      for (const { length } of batches) bytes += length
      offset = nextOffset
    }
    return undefined
  }).pipe(Effect.catchTag("OffsetOutOfRange", () => Effect.succeed(undefined)))

/**
 * Whether other records have taken the offsets of a batch that was stored. Compaction and damage leave no evidence either way.
 * A batch before the start of the shard counts as kept, because only the end of a shard can be lost.
 */
const fateOf = (shard: Shard, { crc, offset }: SourceBatch): Effect.Effect<"kept" | "overwritten" | "unknown", StorageError> =>
  Effect.gen(function* () {
    if (offset <= Math.max(shard.startOffset(), shard.localStartOffset?.() ?? 0)) return "kept"
    const [found] = (yield* shard.read(offset - 1, { bytesMax: 1 })).batches
    if (found === undefined) return "unknown"
    const header = readBatchHeader(found)
    if (batchEndOffset(found) !== offset) return header.baseOffset < offset ? "overwritten" : "unknown"
    if (header.crc === crc) return "kept"
    const isCompacted = header.recordCount <= header.lastOffsetDelta || batchDeleteHorizonMs(found) !== undefined
    return isCompacted ? "unknown" : "overwritten"
  }).pipe(
    Effect.catch((error) =>
      error._tag === "OffsetOutOfRange" || error.reason === "corrupt" ? Effect.succeed("unknown" as const) : error
    )
  )

export class DestinationSources {
  /** Oldest first. */
  readonly batchesByNumber = new Map<number, SourceBatch>()
  /** The number of ids, plus `batchWeight` for each batch. */
  weight = 0
  private readonly storedIds = new SourceIdSet()
  private readonly claimedIds = new SourceIdSet()
  /** The repeats that wait for the outcome of a claimed id's append. */
  private waitersById: Map<SourceId, Array<Written>> | undefined
  private volatile: SourceBatch | undefined
  private volatileCount = 0
  /** Stored batches that the table still shows as doubtful. Numbered ids are usually released so soon that their mark is never written. */
  private unmarked: Map<number, SourceBatch> | undefined
  /** It exists only once a mirror has asked for ids. */
  private storedByEnd: Map<number, SourceBatch> | undefined

  constructor(
    readonly name: string,
    private readonly store: SourceStore
  ) {}

  get hasDoubts(): boolean {
    for (const { state } of this.batchesByNumber.values()) if (state === "doubtful") return true
    return false
  }

  /** Whether a message with this id is stored, or is being stored. */
  isRepeat(sourceId: SourceId): boolean {
    return this.storedIds.has(sourceId) || this.claimedIds.has(sourceId)
  }

  isStored(sourceId: SourceId): boolean {
    return this.storedIds.has(sourceId)
  }

  /** For a repeat: calls `done` with the outcome of the first copy, at once if that is stored already. */
  whenStored(sourceId: SourceId, done: Written): void {
    if (!this.claimedIds.has(sourceId)) return done(undefined)
    this.waitersById ??= new Map()
    const waiters = this.waitersById.get(sourceId)
    if (waiters === undefined) this.waitersById.set(sourceId, [done])
    else waiters.push(done)
  }

  /** The message is about to be stored. `begin`, `prepare` or `release` must follow. The id is added to `claimed`, if that is given. */
  claim(sourceId: SourceId, claimed?: PackedIds): void {
    if (claimed !== undefined) pushId(claimed, sourceId)
    // A copied id can be claimed, and then counts only if this append succeeds.
    this.storedIds.delete(sourceId)
    this.claimedIds.add(sourceId)
  }

  /** Ends the claims, and passes the outcome to the repeats that wait. */
  release(claimed: ReadonlyArray<SourceId> | PackedIds, error: StorageError | undefined): void {
    const ids = "length" in claimed ? packIds(claimed) : claimed
    this.claimedIds.deleteAll(ids)
    if (this.waitersById === undefined || this.waitersById.size === 0) return
    for (const sourceId of idsOf(ids)) {
      const waiters = this.waitersById.get(sourceId)
      this.waitersById.delete(sourceId)
      // A waiter may append again, which must not happen in the middle of the caller's work.
      if (waiters !== undefined) for (const waiter of waiters) queueMicrotask(() => waiter(error))
    }
  }

  /** For a message that does not outlive the process. */
  remember(sourceId: SourceId): void {
    if (this.volatile === undefined || this.volatileCount >= volatileIdsMax) {
      this.volatile = { state: "volatile", offset: 0, crc: 0, ...packIds([sourceId]) }
      this.volatileCount = 1
      this.put(this.store.nextNumber(), this.volatile)
    } else {
      pushId(this.volatile, sourceId)
      this.volatileCount++
      this.resize(1)
    }
    this.storedIds.add(sourceId)
    this.store.keepWithinLimits(this)
  }

  /**
   * Writes the ids of `records`, which will be appended to a shard of the given engine at or after `fromOffset`. Unless the result is ready
   * at once, `ready` is called later, with an error if the records must not be appended. In every case `end` must follow.
   */
  begin(sourceIds: Array<SourceId>, records: Uint8Array, fromOffset: number, engineName: string, ready: Written): SourcedAppend {
    const append = this.prepare(packIds(sourceIds), records, fromOffset, engineName, ready)
    this.store.flush()
    return append
  }

  /** Like `begin`, but the caller flushes the table before any append to the engine. This lets several destinations share one write. */
  prepare(ids: PackedIds, records: Uint8Array, fromOffset: number, engineName: string, ready: Written): SourcedAppend {
    const { blocks, sourceIds } = ids
    const batch: SourceBatch = { state: "writing", offset: fromOffset, crc: readBatchHeader(records).crc, sourceIds, blocks }
    const append: SourcedAppend = { number: this.store.nextNumber(), batch, isReady: this.store.precedes(engineName) }
    const written: Written = (error) => {
      append.isReady = error === undefined
      if (batch.state === "writing") ready(error)
    }
    this.put(append.number, batch)
    this.store.write(this.name, append.number, batch, append.isReady ? undefined : written)
    return append
  }

  /** `endOffset`: the offset that follows the batch, if it was stored. */
  end({ batch, number }: SourcedAppend, error: StorageError | undefined, endOffset: number): void {
    if (error === undefined) this.confirm(number, batch, endOffset)
    else {
      batch.state = "doubtful"
      if (error.isOutcomeUnknown !== true) this.remove(number)
    }
    this.release(batch, error)
  }

  /** The stored batches whose end offsets are in this inclusive range. It takes one step for each offset. */
  storedBetween(firstEnd: number, lastEnd: number): ReadonlyArray<StoredSources> {
    if (this.storedByEnd === undefined) {
      this.storedByEnd = new Map()
      for (const batch of this.batchesByNumber.values()) if (batch.state === "stored") this.storedByEnd.set(batch.offset, batch)
    }
    const found: Array<StoredSources> = []
    for (let offset = firstEnd; offset <= lastEnd; offset++) {
      const batch = this.storedByEnd.get(offset)
      if (batch !== undefined) found.push(batch)
    }
    return found
  }

  /** Stores the ids of batches that a mirror has copied into the shard. The batches must be committed. */
  adopt(copied: ReadonlyArray<StoredSources>): void {
    for (const { crc, offset, sourceIds } of copied) {
      const batch: SourceBatch = { state: "stored", offset, crc, sourceIds }
      const number = this.store.nextNumber()
      this.put(number, batch)
      this.store.write(this.name, number, batch)
    }
    this.store.keepWithinLimits(this)
    this.store.flush()
  }

  /** To be called before records are removed from the shard, where `recover` would no longer find them. */
  flush(): void {
    this.writeMarks()
    this.store.flush()
  }

  /** Saves the next owner from searching the shard for the latest batches. */
  writeMarks(): void {
    for (const [number, batch] of this.unmarked ?? []) this.store.write(this.name, number, batch)
    this.unmarked = undefined
  }

  /**
   * Decides the appends whose outcome is unknown, and forgets the batches that the shard has lost. To be run when the shard has been opened,
   * before the next message is claimed. `hasOtherWriters`: writers without source ids may have appended since the shard was opened.
   */
  recover(shard: Shard, hasOtherWriters = false): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      // A shard in another engine, or with a weaker durability, can lose its end although the ids are durable.
      const committedOffset = shard.committedOffset()
      for (const [number, { offset, state }] of this.batchesByNumber) {
        if (state === "stored" && offset > committedOffset) this.remove(number)
      }
      if (hasOtherWriters) yield* this.removeOverwritten(shard)
      // Two batches can have the same bytes, so each search begins after the batch before. A compacted table is replayed in another order.
      let endOffset = 0
      for (const [number, batch] of this.hasDoubts ? [...this.batchesByNumber].sort(([left], [right]) => left - right) : []) {
        if (batch.state === "doubtful") {
          const found = yield* findBatch(shard, Math.max(batch.offset, endOffset), batch.crc)
          const isStillDoubtful = batch.state === "doubtful" && this.batchesByNumber.has(number)
          if (isStillDoubtful && found !== undefined) this.confirm(number, batch, found)
          else if (isStillDoubtful) this.remove(number)
        }
        if (batch.state === "stored") endOffset = batch.offset
      }
      this.flush()
    })
  }

  /** A shard loses only its end, so the search goes backwards and stops at the first batch that is known to be kept. */
  private removeOverwritten(shard: Shard): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const stored = [...this.batchesByNumber].filter(([, { state }]) => state === "stored")
      for (const [number, batch] of stored.sort(([left], [right]) => right - left)) {
        const fate = yield* fateOf(shard, batch)
        if (fate === "kept") return
        if (fate === "overwritten") this.remove(number)
      }
    })
  }

  /** Removes the oldest batches until the rest weigh no more than this. */
  shrinkTo(weightMax: number): void {
    for (const number of this.batchesByNumber.keys()) {
      if (this.weight <= weightMax) return
      this.remove(number)
    }
  }

  /** Changes only the memory. undefined removes the batch. */
  put(number: number, batch: SourceBatch | undefined): void {
    const before = this.batchesByNumber.get(number)
    if (batch === undefined) this.batchesByNumber.delete(number)
    else this.batchesByNumber.set(number, batch)
    this.store.numbered?.put(this, number, batch)
    if (before !== undefined && before !== batch && (before.state === "stored" || before.state === "volatile")) {
      this.storedIds.deleteAll(before)
      if (before === this.volatile) this.volatile = undefined
      if (this.storedByEnd?.get(before.offset) === before) this.storedByEnd.delete(before.offset)
    }
    if (batch?.state === "stored") {
      this.storedIds.addAll(batch)
      this.storedByEnd?.set(batch.offset, batch)
    }
    if (batch !== before) this.resize((batch === undefined ? 0 : weightOf(batch)) - (before === undefined ? 0 : weightOf(before)))
  }

  private confirm(number: number, batch: SourceBatch, endOffset: number): void {
    batch.state = "stored"
    batch.offset = endOffset
    // The batch is missing if the destination was removed, or the batch was evicted, during the append.
    if (!this.batchesByNumber.has(number)) return
    this.put(number, batch)
    if (isAllNumbered(batch)) this.unmarked = (this.unmarked ?? new Map()).set(number, batch)
    else this.store.write(this.name, number, batch)
    this.store.keepWithinLimits(this)
  }

  remove(number: number): void {
    const batch = this.batchesByNumber.get(number)
    if (batch === undefined) return
    this.put(number, undefined)
    this.unmarked?.delete(number)
    if (batch.state !== "volatile") this.store.write(this.name, number, undefined)
  }

  private resize(change: number): void {
    this.weight += change
    this.store.resized(change)
  }
}
