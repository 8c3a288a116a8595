/**
 * The log of a coordinator: keyed records in a compacted shard. Each record holds the whole state of its key, so compaction is the
 * snapshot, and start and failover are one replay.
 *
 * Invariants
 * - The records of one `write` are stored together or not at all. The writes of a tick share a batch.
 * - A write of very many records, or of a very large one, is encoded in steps. Later writes wait behind it.
 * - `done` is called in the order of the writes, and never within `write`.
 * - No record's time is before the creation of its tenant, whichever clock said when that was. A log of only older records may be removed.
 */
import { type ReplayError, replayState } from "@effectmq/eventsource/tables/replayState"
import { ShardWriter } from "@effectmq/topics/ShardWriter"
import type { Time } from "@effectmq/runtime/clock/Time"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { finishAtOnce, runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { asLent } from "@effectmq/storage/batches/FrameMemory"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Effect from "effect/Effect"

/** Without a value it removes its key. */
export type KeyedRecord = readonly [key: Buffer, value: Buffer | undefined]

/** A function stands for records that take long to encode. It is called in a later turn, so it may only read values that never change. */
export type Records = ReadonlyArray<KeyedRecord> | (() => ReadonlyArray<KeyedRecord>)

export type Written = (error: StorageError | undefined) => void

interface Write<R extends Records = ReadonlyArray<KeyedRecord>> {
  readonly records: R
  readonly done: Written
}

const recordsAtOnceMax = 10_000
const recordsPerStep = 256

export class CoordinatorLog {
  private readonly writer: ShardWriter<Write>
  /** The large write that is being encoded. */
  private encoding: Generator<void> | undefined
  private readonly waiting: Array<Write<Records>> = []

  constructor(
    private readonly shard: Shard,
    private readonly time: Time,
    private readonly tenantCreatedAtMs: () => number | undefined = () => undefined
  ) {
    this.writer = new ShardWriter<Write>(
      shard,
      time,
      (builder, { records }) => {
        const atMs = this.timestampMs()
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
  write(records: Records, done: Written): void {
    if (this.encoding !== undefined) this.waiting.push({ records, done })
    else if (typeof records === "function") {
      const resume = (task: () => void) => inTurnWithRoom("kafka.coordinator-log", task, this.time)
      runInSteps({ isDue: () => true, resume }, (this.encoding = this.encodeAndWrite(records, done)))
    } else if (records.length <= recordsAtOnceMax) this.writer.append({ records, done })
    else runInSteps("kafka.coordinator-log", (this.encoding = this.writeInSteps({ records, done })))
  }

  /** Appends now what has gathered in this tick. */
  flush(): void {
    while (this.encoding !== undefined) finishAtOnce(this.encoding)
    this.writer.flush()
  }

  private timestampMs(): number {
    return Math.max(this.time.nowMs(), this.tenantCreatedAtMs() ?? 0)
  }

  private *encodeAndWrite(encode: () => ReadonlyArray<KeyedRecord>, done: Written): Generator<void> {
    // After a socket's callback, the first pause ends in the same turn of the event loop.
    yield
    yield
    const records = encode()
    yield
    yield* this.writeInSteps({ records, done })
  }

  private *writeInSteps({ done, records }: Write): Generator<void> {
    this.writer.flush()
    const [builder, atMs] = [new RecordBatchBuilder(), this.timestampMs()]
    for (const [key, value] of records) {
      builder.append(atMs, key, value)
      if (builder.count % recordsPerStep === 0) yield
    }
    this.shard.append(asLent(builder.finish(), this.shard), (error) => done(error))
    this.encoding = undefined
    for (const write of this.waiting.splice(0)) this.write(write.records, write.done)
  }
}
