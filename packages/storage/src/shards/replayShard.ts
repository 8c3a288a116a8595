/**
 * Reads all that a shard has committed, from `fromOffset` on, in order: what was folded into a state before is folded again.
 *
 * `visit` gets whole batches, and where the read began: a batch may begin before that, and of its records only those from there on are meant.
 */
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import type { ReadOptions, Shard } from "../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"

const options: ReadOptions = { bytesMax: 1024 * 1024 }

export const replayShard = (
  shard: Pick<Shard, "read" | "committedOffset">,
  fromOffset: number,
  visit: (batch: Uint8Array, fromOffset: number) => void,
  /** A shorter replay never pauses. */
  unpausedBytes = 256 * 1024
): Effect.Effect<void, StorageError | OffsetOutOfRange> =>
  Effect.gen(function* () {
    const pause = makePause("storage.replay-shard")
    let position = fromOffset
    let bytes = 0
    while (position < shard.committedOffset()) {
      const { batches, nextOffset } = yield* shard.read(position, options)
      for (const batch of batches) {
        if (bytes > unpausedBytes) yield* pause
        visit(batch, position)
        bytes += batch.length
      }
      position = nextOffset
    }
  })

/** A replay of fewer bytes never pauses. */
const unpausedRecordBytes = 256 * 1024
const recordsPerLook = 512

/** The same record by record, from the shard's start. It also pauses within a batch, which may have tens of thousands of records. */
export const replayRecords = Effect.fnUntraced(function* (
  shard: Pick<Shard, "read" | "startOffset" | "committedOffset">,
  visit: (record: RecordCursor) => void
) {
  const pause = makePause("storage.replay-shard")
  let bytes = 0
  for (let position = shard.startOffset(); position < shard.committedOffset();) {
    const { batches, nextOffset } = yield* shard.read(position, options)
    for (const batch of batches) {
      bytes += batch.length
      for (let cursor = new RecordCursor(batch), count = 0; cursor.next(); count++) {
        if (count % recordsPerLook === 0 && bytes > unpausedRecordBytes) yield* pause
        if (cursor.offset >= position) visit(cursor)
      }
    }
    position = nextOffset
  }
})
