/**
 * Batches that were read from one shard, prepared to be appended to a copy of it at the same offsets.
 */
import {
  batchBaseOffset,
  batchEndOffset,
  batchHeaderSizeBytes,
  batchLayout,
  batchMagic,
  batchRecordCount,
  sealBatch,
  setBaseOffset
} from "@effectmq/schemas/record/RecordBatch"

/** Offsets that one batch can span. */
const spanMax = 2 ** 31 - 1

/** A batch without records that takes `count` offsets: where compaction or retention left nothing. */
const emptyBatch = (offset: number, count: number): Buffer => {
  const batch = Buffer.alloc(batchHeaderSizeBytes)
  batch[batchLayout.magic] = batchMagic
  batch.writeInt32BE(-1, batchLayout.partitionLeaderEpoch)
  batch.writeInt32BE(count - 1, batchLayout.lastOffsetDelta)
  for (const at of [batchLayout.baseTimestamp, batchLayout.maxTimestamp, batchLayout.producerId]) batch.writeBigInt64BE(-1n, at)
  batch.writeInt16BE(-1, batchLayout.producerEpoch)
  batch.writeInt32BE(-1, batchLayout.baseSequence)
  setBaseOffset(batch, offset)
  sealBatch(batch, 0, batch.length, 0)
  return batch
}

/** The batches, with empty ones where there are gaps, so that the offsets from `offset` on are dense. */
export const denseBatches = (batches: ReadonlyArray<Uint8Array>, offset: number, endOffset: number): Array<Buffer> => {
  const all: Array<Buffer> = []
  let next = offset
  const fill = (to: number) => {
    for (; next < to; next += Math.min(to - next, spanMax)) all.push(emptyBatch(next, Math.min(to - next, spanMax)))
  }
  for (const batch of batches) {
    if (batchEndOffset(batch) <= next) continue
    // The copy ends within a gap that the source has filled in the same way.
    if (batchRecordCount(batch) === 0 && batchBaseOffset(batch) < next) continue
    fill(batchBaseOffset(batch))
    // Its shard's own bytes must not be written to.
    all.push(Buffer.from(batch))
    next = batchEndOffset(batch)
  }
  fill(endOffset)
  return all
}
