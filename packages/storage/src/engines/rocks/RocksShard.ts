/**
 * A shard of the RocksDB engine: batches in the database, and a tail in memory of those that came last.
 *
 * Invariants
 * - tailStart and startOffset <= committedOffset <= endOffset. The tail holds exactly the batches from tailStart on.
 * - `runs` say what is committed, in offset order; they change only between two writes of the database.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import type { Reserve } from "../../disk/DiskReserve.js"
import { withKeyTest } from "../../KeyPatterns.js"
import type { AppendCallback, Durability, ReadOptions, ReadResult, Shard, ShardOptions } from "../../Shard.js"
import { OffsetOutOfRange, StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { BaseShard } from "../../shards/BaseShard.js"
import { BatchTail } from "../../shards/BatchTail.js"
import { isDamageText } from "./RocksDatabase.js"
import type { Run } from "./RocksKeys.js"

/** A batch on its way into the database, and then in the tail. */
export class RocksEntry {
  constructor(
    readonly shard: RocksShard,
    readonly batch: Uint8Array,
    readonly durability: Durability,
    readonly baseOffset: number,
    readonly endOffset: number,
    public done: AppendCallback | undefined
  ) {}
}

/** What a shard needs of its engine. */
export interface RocksHost {
  readonly batchBytesMax: number
  readonly reserve: Reserve | undefined
  /** See `Shard.cleanings`. */
  readonly cleanings: { count: number }
  /** Why nothing can be appended now. */
  refusal(): StorageError | undefined
  isCongested(): boolean
  append(entry: RocksEntry): void
  /** The shard's start has moved: `done` is called once that is durable. */
  moved(shard: RocksShard, done: ((error: StorageError | undefined) => void) | undefined): void
  /** Batches from `fromOffset` on that end before `limitOffset`. */
  readStored(shard: RocksShard, fromOffset: number, limitOffset: number, options: ReadOptions): Promise<ReadResult>
  offsetForTimestamp(shard: RocksShard, timestampMs: number): Promise<number>
}

const toReadError = (cause: unknown): StorageError | OffsetOutOfRange => {
  if (cause instanceof OffsetOutOfRange || cause instanceof StorageError) return cause
  const { message } = cause as Error
  return definiteError({
    reason: isDamageText(message) ? "corrupt" : "io",
    message: `reading from RocksDB: ${message}`,
    cause
  })
}

export class RocksShard extends BaseShard implements Shard {
  readonly tail = new BatchTail()
  runs: Array<Run> = []
  bytes = 0
  tailStart = 0
  /** What lies before was left by a compaction. */
  cleanEnd = 0

  constructor(
    readonly host: RocksHost,
    id: ShardId,
    readonly number: number,
    options: ShardOptions
  ) {
    super(id, options, host.batchBytesMax)
  }

  compactedOffset(): number {
    return this.cleanEnd
  }

  cleanings(): { readonly count: number } {
    return this.host.cleanings
  }

  sizeBytes(): number {
    return this.bytes
  }

  roomBytes(): number {
    return this.host.reserve?.roomBytes ?? Number.POSITIVE_INFINITY
  }

  isCongested(): boolean {
    return this.host.isCongested()
  }

  protected refusal(): StorageError | undefined {
    return this.host.refusal()
  }

  protected store(batch: Uint8Array, baseOffset: number, done: AppendCallback): void {
    this.tail.push(batch)
    this.host.append(new RocksEntry(this, batch, this.options.durability, baseOffset, this.end, done))
  }

  read(fromOffset: number, given: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const options = withKeyTest(given)
    return Effect.suspend((): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> => {
      const refusal = this.readRefusal(fromOffset)
      if (refusal !== undefined) return Effect.fail(refusal)
      if (fromOffset >= this.tailStart && options.keyFilter === undefined) {
        return Effect.succeed(this.tail.read(fromOffset, this.committed, options))
      }
      return Effect.tryPromise({ try: () => this.#read(fromOffset, options), catch: toReadError })
    })
  }

  /** Goes through the database, then the tail, until there is something or nothing is left. */
  async #read(fromOffset: number, options: ReadOptions): Promise<ReadResult> {
    let offset = fromOffset
    for (;;) {
      const refusal = this.readRefusal(offset)
      if (refusal !== undefined) throw refusal
      if (offset >= this.committed) return { batches: [], nextOffset: offset }
      const result =
        offset >= this.tailStart
          ? this.tail.read(offset, this.committed, options)
          : await this.host.readStored(this, offset, this.tailStart, options)
      if (result.batches.length > 0 || result.nextOffset >= this.committed) return result
      offset = result.nextOffset
      await untilNextTurnOf("storage.rocks-shard")
    }
  }

  trim(offset: number): Effect.Effect<void, StorageError> {
    return awaitCallback<void, StorageError>((resume) => {
      this.moveStart(offset, (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
    })
  }

  /** Moves the start, in memory at once and in the database with the next write. */
  moveStart(offset: number, done?: (error: StorageError | undefined) => void): void {
    const to = Math.min(offset, this.committed)
    if (to <= this.start || this.removed) {
      done?.(undefined)
      return
    }
    this.start = to
    this.host.cleanings.count++
    if (to > this.tailStart) {
      this.tail.dropFirst(this.tail.indexOf(to))
      this.tailStart = this.tail.firstOffset(to)
    }
    this.host.moved(this, done)
  }

  /** Leaves to the database what the tail holds and is committed. */
  dropTail(): void {
    let count = 0
    while (count < this.tail.count && batchEndOffset(this.tail.at(count)) <= this.committed) count++
    this.tail.dropFirst(count)
    this.tailStart = this.tail.firstOffset(this.committed)
  }

  /** Lets go of the oldest batch of the tail where that is this one. */
  evict({ batch, endOffset }: RocksEntry): void {
    if (this.tail.count === 0 || this.tail.at(0) !== batch) return
    this.tail.dropFirst(1)
    this.tailStart = Math.max(this.tailStart, endOffset)
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.tryPromise({
      try: () => this.host.offsetForTimestamp(this, timestampMs),
      catch: (cause) => toReadError(cause) as StorageError
    })
  }

  /** Forgets what was given offsets and never stored. */
  rollBack(): void {
    this.tail.dropFrom(this.committed)
    this.end = this.committed
  }
}
