/**
 * Tells the lives of a log in memory apart. The mark of a position is the checksum of the batch before it: a copy of the log has the
 * same one, and a log that was emptied and filled again has another.
 */
import { batchBaseOffset, batchEndOffset, batchLayout } from "@effectmq/schemas/record/RecordBatch"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { type Outage, outageOf } from "./Connector.js"

/** No batch is before the position. */
const noMark = -1

export const marksOf = (shard: Shard) => {
  let last = { from: 0, until: 0, mark: noMark }
  return (position: number): Effect.Effect<number, Outage> =>
    Effect.suspend(() => {
      if (position <= shard.startOffset() || position > shard.committedOffset()) return Effect.succeed(noMark)
      if (position > last.from && position <= last.until) return Effect.succeed(last.mark)
      return shard.read(position - 1, { bytesMax: 1 }).pipe(
        Effect.map(({ batches: [batch] }) => {
          if (batch === undefined) return noMark
          const mark = new DataView(batch.buffer, batch.byteOffset).getUint32(batchLayout.crc)
          last = { from: batchBaseOffset(batch), until: batchEndOffset(batch), mark }
          return mark
        }),
        Effect.catchAll((error) => ("offset" in error ? Effect.succeed(noMark) : Effect.fail(outageOf(error))))
      )
    })
}
