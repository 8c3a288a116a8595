/**
 * A batch without records, as Kafka's compaction leaves them. Where the last records of a partition are gone it moves a consumer past
 * them, which would else never reach the end.
 */
import {
  batchHeaderSizeBytes,
  batchLayout,
  batchMagic,
  sealBatch,
  setBaseOffset,
  setPartitionLeaderEpoch
} from "@effectmq/schemas/record/RecordBatch"

export const emptyBatch = (offset: number): Buffer => {
  // No timestamps and no producer: all of them -1.
  const batch = Buffer.alloc(batchHeaderSizeBytes).fill(0xff, batchLayout.lastOffsetDelta + 4)
  setBaseOffset(batch, offset)
  setPartitionLeaderEpoch(batch, -1)
  batch[batchLayout.magic] = batchMagic
  sealBatch(batch, 0, batch.length, 0)
  return batch
}
