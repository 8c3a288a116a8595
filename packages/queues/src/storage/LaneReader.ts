/**
 * Reads the unsettled messages of a lane from its shard. A read of messages that are not committed yet waits for them.
 */
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { ReadResult, Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { SettledOffsets } from "../core/SettledOffsets.js"
import type { LaneStore, ReadCallback, StoredMessage } from "../LaneStore.js"
import { MessageReader } from "./MessageRecord.js"
import { isLaterPart, joinParts, partCountOf } from "./SplitMessage.js"

const readRetryMs = 1000

export interface ReadLane extends Pick<LaneStore, "name" | "committedOffset" | "endOffset" | "settle"> {
  readonly shard: Shard | undefined
  readonly settled: SettledOffsets
  readonly restoredGivenOut: number
  failuresAt(offset: number): number
}

export interface LaneReaderPorts {
  run(effect: Effect.Effect<void>): void
  after(delayMs: number, task: () => void): void
}

export class LaneReader {
  private reads: Array<{ readonly fromOffset: number; readonly bytesMax: number; readonly callback: ReadCallback }> = []

  constructor(
    private readonly lane: ReadLane,
    private readonly ports: LaneReaderPorts
  ) {}

  /** Repeats the reads that wait. Call it when the committed offset or the end has changed. */
  readAgain(): void {
    const { reads } = this
    if (reads.length === 0) return
    this.reads = []
    for (const { fromOffset, bytesMax, callback } of reads) this.read(fromOffset, bytesMax, callback)
  }

  read(fromOffset: number, bytesMax: number, callback: ReadCallback): void {
    const { shard } = this.lane
    if (shard === undefined || (fromOffset >= this.lane.committedOffset() && fromOffset < this.lane.endOffset())) {
      this.reads.push({ fromOffset, bytesMax, callback })
      return
    }
    if (fromOffset >= shard.committedOffset()) {
      this.ports.after(0, () => callback([], fromOffset))
      return
    }
    const start = Math.max(fromOffset, shard.startOffset())
    const reading = shard.read(start, { bytesMax }).pipe(
      Effect.flatMap((result) => this.decode(shard, result, start, callback)),
      Effect.catchTag("OffsetOutOfRange", () => Effect.sync(() => callback([], Math.max(shard.startOffset(), fromOffset + 1)))),
      Effect.catch((error: StorageError) =>
        Effect.andThen(
          Effect.logError("messages of a queue cannot be read; retrying", { shard: this.lane.name, error: error.message }),
          Effect.sync(() => this.ports.after(readRetryMs, () => this.read(fromOffset, bytesMax, callback)))
        )
      )
    )
    this.ports.run(reading)
  }

  /** A split message ends the read. */
  private decode(shard: Shard, { batches, nextOffset }: ReadResult, fromOffset: number, callback: ReadCallback) {
    const found: Array<StoredMessage> = []
    const cursor = new RecordCursor()
    const reader = new MessageReader()
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        const { offset } = cursor
        if (offset < fromOffset || this.lane.settled.isSettled(offset)) continue
        if (isLaterPart(cursor)) {
          this.lane.settled.settle(offset)
          continue
        }
        const failures = this.lane.failuresAt(offset)
        const wasGivenOut = offset < this.lane.restoredGivenOut
        const one = { message: reader.read(cursor), offset, arrivedAtMs: cursor.timestampMs, failures, wasGivenOut }
        if (reader.splitSize === 0) found.push(one)
        else if (found.length > 0 || offset >= this.lane.committedOffset()) return Effect.sync(() => callback(found, offset))
        else return this.join(shard, one, reader.splitSize, callback)
      }
    }
    return Effect.sync(() => callback(found, nextOffset))
  }

  private join(shard: Shard, first: StoredMessage, bodySize: number, callback: ReadCallback) {
    const { offset } = first
    return Effect.map(joinParts(shard, offset, first.message, bodySize), (message) => {
      if (message !== undefined) return callback([{ ...first, message }], offset + partCountOf(bodySize))
      this.lane.settle(offset, 0)
      callback([], offset + 1)
    })
  }
}
