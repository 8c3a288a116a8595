/**
 * A shard whose older part lies in the tier. All that is appended goes to the local shard first; a copy of what is closed is made later, and
 * after that the local part may go.
 *
 * Invariants
 * - The runs are in offset order, without a gap that records lie in. The last ends at the start of the local shard or later.
 * - What is in both is read locally.
 */
import * as Effect from "effect/Effect"
import { passBorrowing } from "../batches/BorrowedRead.js"
import { withKeyTest } from "../KeyPatterns.js"
import type { AppendCallback, ReadOptions, ReadResult, Shard, ShardOptions, StoredOptions } from "../Shard.js"
import { appendStored } from "../shards/appendStored.js"
import { OffsetOutOfRange, type StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"
import { type Run, runBytes } from "../objects/Run.js"
import type { ShardReader } from "../objects/ShardReader.js"
import { toReadError, toStorageError } from "../objectStores/StoreCalls.js"
import type { Cleanings, WrapperCleanings } from "../shards/WrapperCleanings.js"

/** What a shard needs of its engine. */
export interface TierHost {
  readonly reader: ShardReader
  readonly now: () => number
  readonly cleanings: WrapperCleanings
  /** Removes objects, and makes the start durable. */
  trimmed(shard: TieredShard, gone: ReadonlyArray<Run>): Effect.Effect<void, StorageError>
}

export class TieredShard implements Shard {
  #runs: ReadonlyArray<Run> = []
  #trimmedTo = 0
  removed = false
  /** Appended since the last copy; at first what the local shard has, which may be more. */
  pendingBytes: number
  pendingSinceMs: number
  /** Whether the local engine was told to leave retention by age to the tier. */
  isRetainedHere = false
  /** When retention by age is looked at again. */
  retainAtMs = 0
  /** Caches `tieredTimestampMsMax`, which can only rise when the local part is trimmed. */
  private newestTiered = { localStart: 0, timestampMs: -1 }

  constructor(
    private readonly host: TierHost,
    readonly local: Shard,
    public options: ShardOptions
  ) {
    this.pendingBytes = local.sizeBytes()
    this.pendingSinceMs = host.now()
  }

  get id() {
    return this.local.id
  }

  get runs(): ReadonlyArray<Run> {
    return this.#runs
  }

  /** The start depends on `runs` and `trimmedTo`, so each change of them counts as a cleaning. */
  set runs(runs: ReadonlyArray<Run>) {
    this.#runs = runs
    this.host.cleanings.count++
  }

  /** Where a trim has moved the start to, in the middle of a run. */
  get trimmedTo(): number {
    return this.#trimmedTo
  }

  set trimmedTo(offset: number) {
    this.#trimmedTo = offset
    this.host.cleanings.count++
  }

  compactedOffset(): number {
    return this.local.compactedOffset?.() ?? this.local.committedOffset()
  }

  cleanings(): Cleanings | undefined {
    return this.host.cleanings.over(this.local)
  }

  /** One past the last offset that the tier has; 0: it has nothing. */
  tieredEndOffset(): number {
    return this.runs.at(-1)?.endOffset ?? 0
  }

  holdRetention(keptFrom: () => number): void {
    this.local.holdRetention?.(keptFrom)
  }

  tieredTimestampMsMax(): number {
    const localStart = this.local.startOffset()
    if (this.newestTiered.localStart !== localStart) {
      const timestampMs = this.runs.reduce(
        (max, run) => (run.firstOffset < localStart ? Math.max(max, run.maxTimestampMs) : max),
        -1
      )
      this.newestTiered = { localStart, timestampMs }
    }
    return this.newestTiered.timestampMs
  }

  localStartOffset(): number {
    return Math.max(this.local.startOffset(), this.trimmedTo)
  }

  startOffset(): number {
    const first = this.runs[0]?.firstOffset ?? Number.POSITIVE_INFINITY
    return Math.max(Math.min(first, this.local.startOffset()), this.trimmedTo)
  }

  committedOffset(): number {
    return this.local.committedOffset()
  }

  endOffset(): number {
    return this.local.endOffset()
  }

  sizeBytes(): number {
    if (this.startOffset() >= this.committedOffset()) return 0
    // The local shard also counts what was trimmed in the middle of a segment.
    if (this.runs.length === 0) return this.local.sizeBytes()
    return this.runs.reduce((bytes, run) => bytes + runBytes(run), Math.min(this.pendingBytes, this.local.sizeBytes()))
  }

  roomBytes(): number {
    return this.local.roomBytes?.() ?? Number.POSITIVE_INFINITY
  }

  isCongested(): boolean {
    return this.local.isCongested?.() === true
  }

  copiesBatches(): boolean {
    return this.local.copiesBatches?.() === true
  }

  appendBytesMax(): number | undefined {
    return this.local.appendBytesMax?.()
  }

  append(batch: Uint8Array, done: AppendCallback): number {
    this.pendingBytes += batch.length
    return this.local.append(batch, done)
  }

  appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    this.pendingBytes += batch.length
    return appendStored(this.local, batch, done, options)
  }

  onCommitted(listener: (committedOffset: number) => void): () => void {
    return this.local.onCommitted(listener)
  }

  read(fromOffset: number, given: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const options = passBorrowing(withKeyTest(given), TieredShard.prototype.read, this.local)
    return Effect.suspend(() => {
      if (fromOffset < this.local.startOffset()) {
        return Effect.tryPromise({ try: () => this.readTier(fromOffset, options), catch: toReadError })
      }
      // The local part may go while it is read.
      return Effect.catchIf(
        this.local.read(fromOffset, options),
        (error) => error._tag === "OffsetOutOfRange" && fromOffset < this.local.startOffset() && fromOffset >= this.startOffset(),
        () => this.read(fromOffset, given)
      )
    })
  }

  private async readTier(fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    for (let offset = fromOffset; ;) {
      if (this.removed) throw definiteError({ reason: "closed", message: "the shard was removed" })
      if (offset < this.startOffset() || !Number.isInteger(offset)) {
        const [startOffset, committedOffset] = [this.startOffset(), this.committedOffset()]
        throw new OffsetOutOfRange({ offset: fromOffset, startOffset, committedOffset })
      }
      const limit = this.tieredEndOffset()
      if (offset >= limit) return Effect.runPromise(this.local.read(Math.max(offset, this.local.startOffset()), options))
      const { runs } = this
      try {
        const result = await this.host.reader.read(this, offset, limit, options)
        if (result.batches.length > 0) return result
        offset = result.nextOffset
      } catch (error) {
        // Retention has removed the object while it was read.
        if (runs === this.runs) throw error
      }
    }
  }

  trim(offset: number): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const to = Math.min(offset, this.committedOffset())
      if (to <= this.startOffset() || this.removed) return Effect.void
      const gone = this.runs.filter(({ endOffset }) => endOffset <= to)
      this.runs = this.runs.slice(gone.length)
      this.trimmedTo = this.runs.length === 0 ? 0 : to
      return Effect.andThen(this.local.trim(to), this.host.trimmed(this, gone))
    })
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const limit = this.local.startOffset()
      if (this.startOffset() < limit) {
        const found = yield* Effect.tryPromise({
          try: () => this.host.reader.offsetForTimestamp(this, timestampMs, this.tieredEndOffset()),
          catch: (cause) => toStorageError("finding an offset", cause)
        })
        if (found !== undefined && found < limit) return Math.max(found, this.startOffset())
      }
      return yield* this.local.offsetForTimestamp(timestampMs)
    })
  }
}
