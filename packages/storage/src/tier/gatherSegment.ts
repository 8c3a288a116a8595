/**
 * Reads batches of a shard into the segment that becomes one object of a tier.
 */
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import type { Shard } from "../Shard.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { SegmentBuilder } from "../objects/Segment.js"

export interface Gathering {
  readonly from: number
  /** Default: the shard's committed offset. */
  readonly to?: number | undefined
  /** No further read begins once the segment has this size. */
  readonly bytesMax: number
  readonly convert?: ((batch: Uint8Array) => Uint8Array) | undefined
}

const readBytes = 1024 * 1024

export const gatherSegment = (
  shard: Shard,
  { bytesMax, convert, from, to = Number.POSITIVE_INFINITY }: Gathering
): Effect.Effect<SegmentBuilder, StorageError | OffsetOutOfRange> =>
  Effect.gen(function* () {
    const builder = new SegmentBuilder()
    let offset = from
    while (builder.sizeBytes < bytesMax && offset < Math.min(to, shard.committedOffset())) {
      const [begunAt, sizeBefore] = [performance.now(), builder.sizeBytes]
      const { batches, nextOffset } = yield* shard.read(offset, { bytesMax: readBytes })
      for (const batch of batches) {
        const baseOffset = batchBaseOffset(batch)
        if (baseOffset < to && (baseOffset >= from || builder.sizeBytes === 0)) builder.add(convert?.(batch) ?? batch)
      }
      offset = nextOffset
      // Writers come first: a fifth of the time is enough for a hundred MiB a second.
      if (builder.sizeBytes - sizeBefore > readBytes / 2) yield* Effect.sleep(4 * (performance.now() - begunAt))
    }
    return builder
  })
