/**
 * Sets what the broker decides of a batch's header: the kind of its timestamps, the greatest of them, and that it has no delete horizon.
 * Retention and searches go by the greatest timestamp, which Sarama leaves at -1 and any client may get wrong.
 */
import {
  batchLayout,
  batchMaxTimestampMs,
  batchRecordCount,
  deleteHorizonAttribute,
  sealBatch,
  setMaxTimestamp,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"

const appendTimeBit = 0x08
const attributesAt = batchLayout.attributes + 1

/** A damaged batch stays as it is, for the shard to refuse. */
export const stampBatch = (batch: Buffer, maxTimestampMs: number, hasAppendTime: boolean): void => {
  const attributes = (batch[attributesAt] & ~(appendTimeBit | deleteHorizonAttribute)) | (hasAppendTime ? appendTimeBit : 0)
  if (attributes === batch[attributesAt] && maxTimestampMs === batchMaxTimestampMs(batch)) return
  if (validateBatch(batch) !== undefined) return
  batch[attributesAt] = attributes
  setMaxTimestamp(batch, maxTimestampMs)
  sealBatch(batch, 0, batch.length, batchRecordCount(batch))
}
