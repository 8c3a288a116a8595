/**
 * Reads a partition batch by batch, as a `read_committed` consumer sees it.
 */
import { streamTopicOf } from "@effectmq/messaging/core/StreamTopic"
import { streamKeyOf } from "@effectmq/messaging/StreamRecord"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { CommittedReader } from "@effectmq/storage/CommittedReader"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { attempt, type LogRecord, Outage, type Sink } from "./Connector.js"

export interface Read {
  readonly records: ReadonlyArray<LogRecord>
  readonly until: number
  readonly isFull: boolean
}

const readOptions = { bytesMax: 256 * 1024 }
const recordOverheadBytes = 128

export class BatchReader {
  private readonly committed: CommittedReader
  /** What was read and is not taken yet: a cursor before its next record, and the stored batches after it. */
  private cursor: RecordCursor | undefined = undefined
  private stored: Array<Uint8Array> = []
  private nextOffset = -1
  private position = -1

  constructor(
    private readonly shard: Shard,
    private readonly topic: () => Topic
  ) {
    this.committed = new CommittedReader(shard)
  }

  /** Waits until a read from there may give more. */
  more(from: number): Effect.Effect<void> {
    return Effect.async((resume) => {
      if (this.committed.hasMore(from) || (from === this.position && from < this.nextOffset)) return resume(Effect.void)
      const stop = this.shard.onCommitted(() => {
        stop()
        resume(Effect.void)
      })
      return Effect.sync(stop)
    })
  }

  /** Up to the limits, or else to the offset `end`. */
  read(from: number, { bytesMax, recordsMax }: Pick<Sink, "bytesMax" | "recordsMax">, end?: number): Effect.Effect<Read, Outage> {
    return Effect.gen(this, function* () {
      if (from !== this.position) [this.cursor, this.stored, this.nextOffset] = [undefined, [], from]
      this.position = -1
      const { mqttFilter, name } = this.topic()
      const { partition } = this.shard.id
      const records: Array<LogRecord> = []
      let bytes = 0
      for (;;) {
        const { cursor } = this
        while (cursor?.next() === true) {
          const { key, offset, timestampMs, value } = cursor
          if (offset < from) continue
          if (end !== undefined && offset >= end) return { records, until: end, isFull: true }
          const topic = mqttFilter === undefined ? name : streamTopicOf(mqttFilter, name, streamKeyOf({ key }))
          records.push({ topic, partition, offset, timestampMs, key, value, headers: cursor.headers() })
          bytes += cursor.end - cursor.start + recordOverheadBytes
          if (end !== undefined || (records.length < recordsMax && bytes < bytesMax)) continue
          this.position = offset + 1
          return { records, until: this.position, isFull: true }
        }
        this.cursor = undefined
        const batch = this.stored.shift()
        if (batch !== undefined) {
          const where = `offsets ${batchBaseOffset(batch)} to ${batchEndOffset(batch) - 1} of ${name}`
          const unpacked = Effect.mapError(
            attempt(() => decompressBatchAsync(batch)),
            ({ message }) => new Outage(`${where}: ${message}`)
          )
          this.cursor = new RecordCursor(yield* unpacked)
        } else if (this.nextOffset >= (end ?? Number.POSITIVE_INFINITY)) return { records, until: end as number, isFull: true }
        else if (!this.committed.hasMore(this.nextOffset)) {
          if (end !== undefined) return yield* Effect.fail(new Outage(`${name} has not yet committed up to offset ${end}`))
          this.position = this.nextOffset
          return { records, until: this.position, isFull: false }
        } else yield* this.fetch(name)
      }
    })
  }

  private fetch(name: string): Effect.Effect<unknown, Outage> {
    return this.committed.read(this.nextOffset, readOptions).pipe(
      Effect.tap(({ batches, nextOffset }) => {
        this.stored = [...batches]
        this.nextOffset = nextOffset
      }),
      Effect.mapError(
        (error) => new Outage(`${name} cannot be read: ${"offset" in error ? "retention was faster" : error.message}`)
      )
    )
  }
}
