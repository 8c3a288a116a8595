/**
 * The primary's copy of a shard, as an owner on another node reads it. The newest batches are read from the owner's memory.
 */
import type { Call, RemoteShardState } from "@effectmq/schemas/journal/RemoteShards"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { batchTest, withKeyTest } from "@effectmq/storage/KeyPatterns"
import type { ReadOptions, ReadResult } from "@effectmq/storage/Shard"
import { OffsetOutOfRange, type StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { ShardCopy } from "../owner/JournalShard.js"

export interface Answer {
  readonly value: unknown
  readonly batches: ReadonlyArray<Uint8Array>
}

const readBytesMax = 8 * 1024 * 1024

export class RemoteCopy implements ShardCopy {
  /** Without a gap up to the committed offset. */
  readonly recent: Array<Uint8Array> = []
  /** Compaction may have removed records of the recent batches, so they are not read any more. */
  mayBeCompacted = false

  constructor(
    public state: RemoteShardState,
    private readonly call: (call: Call) => Effect.Effect<Answer, StorageError>
  ) {}

  startOffset(): number {
    return this.state.start
  }

  committedOffset(): number {
    return this.state.committed
  }

  localStartOffset(): number {
    return this.state.localStart
  }

  tieredTimestampMsMax(): number {
    return this.state.tieredTimestampMsMax ?? -1
  }

  tieredEndOffset(): number {
    return this.state.tieredEnd
  }

  sizeBytes(): number {
    return this.state.sizeBytes
  }

  read(offset: number, options: ReadOptions): Effect.Effect<ReadResult, StorageError | OffsetOutOfRange> {
    const { recent, state } = this
    const { bytesMax, keyFilter, keyPatterns } = options
    const knownFrom = recent[0] === undefined || this.mayBeCompacted ? state.committed : batchBaseOffset(recent[0])
    if (offset >= Math.max(knownFrom, state.start)) return Effect.succeed(this.readRecent(offset, withKeyTest(options)))
    const asked = this.call({ of: "read", key: state.key, offset, bytesMax: Math.min(bytesMax, readBytesMax), keyPatterns })
    return Effect.flatMap(asked, ({ batches, value }) => {
      if (typeof value === "number") return Effect.succeed({ batches: batches.filter(batchTest(keyFilter)), nextOffset: value })
      this.state = { ...this.state, start: (value as RemoteShardState).start }
      return Effect.fail(new OffsetOutOfRange({ offset, startOffset: this.state.start, committedOffset: this.state.committed }))
    })
  }

  offsetForTimestamp(timestampMs: number): Effect.Effect<number, StorageError> {
    return Effect.map(this.call({ of: "find", key: this.state.key, timestampMs }), ({ value }) => value as number)
  }

  private readRecent(offset: number, { bytesMax, keyFilter }: ReadOptions): ReadResult {
    const { recent } = this
    let first = 0
    for (let last = recent.length; first < last;) {
      const middle = (first + last) >>> 1
      if (batchEndOffset(recent[middle] as Uint8Array) <= offset) first = middle + 1
      else last = middle
    }
    const batches: Array<Uint8Array> = []
    const passes = batchTest(keyFilter)
    let nextOffset = offset
    for (let at = first, bytes = 0; at < recent.length; at++) {
      const batch = recent[at] as Uint8Array
      if (passes(batch)) {
        bytes += batch.length
        if (bytes > bytesMax && batches.length > 0) break
        batches.push(batch)
      }
      nextOffset = batchEndOffset(batch)
    }
    return { batches, nextOffset }
  }
}
