/**
 * The log of a coordinator: keyed records in a compacted shard. Each record holds the whole state of its key, so compaction is the
 * snapshot, and start and failover are one replay.
 *
 * Invariants
 * - The records of one `write` are stored together or not at all. The writes of a tick share a batch.
 * - `done` is called in the order of the writes, and never within `write`.
 * - No record's time is before the creation of its tenant, whichever clock said when that was. A log of only older records may be removed.
 */
import { type ReplayError, replayState } from "@effectmq/eventsource/replayState"
import { ShardWriter } from "@effectmq/topics/ShardWriter"
import type { Time } from "@effectmq/messaging/Time"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"

/** Without a value it removes its key. */
export type KeyedRecord = readonly [key: Buffer, value: Buffer | undefined]

export type Written = (error: StorageError | undefined) => void

interface Write {
  readonly records: ReadonlyArray<KeyedRecord>
  readonly done: Written
}

export class CoordinatorLog {
  private readonly writer: ShardWriter<Write>

  constructor(
    private readonly shard: Shard,
    time: Time,
    tenantCreatedAtMs: () => number | undefined = () => undefined
  ) {
    this.writer = new ShardWriter<Write>(
      shard,
      time,
      (builder, { records }) => {
        const atMs = Math.max(time.nowMs(), tenantCreatedAtMs() ?? 0)
        for (const [key, value] of records) builder.append(atMs, key, value)
      },
      (writes, _baseOffset, error) => {
        for (const { done } of writes) done(error)
      }
    )
  }

  /** Visits all records. Earlier releases stored names that were too long for their field, and such records are skipped. */
  replay(take: (record: RecordCursor) => void): Effect.Effect<void, ReplayError> {
    return replayState(this.shard, take)
  }

  /** No larger record can be stored. */
  get recordBytesMax(): number {
    return this.shard.appendBytesMax?.() ?? Number.POSITIVE_INFINITY
  }

  /** There must be at least one record. */
  write(records: ReadonlyArray<KeyedRecord>, done: Written): void {
    this.writer.append({ records, done })
  }

  /** Appends now what has gathered in this tick. */
  flush(): void {
    this.writer.flush()
  }
}
