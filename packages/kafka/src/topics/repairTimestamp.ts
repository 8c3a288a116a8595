/**
 * Sarama leaves a batch's greatest timestamp at -1, and counts on the broker to fill it in. Retention goes by that field: as it comes,
 * the batch would be from 1970.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import {
  batchBaseTimestampMs,
  batchMaxTimestampMs,
  batchRecordCount,
  sealBatch,
  setMaxTimestamp,
  validateBatch
} from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"

/** -1 if no record has a time, or they cannot be read. */
const newestRecordMs = (batch: Buffer): number => {
  let newestMs = -1
  try {
    forEachRecord(decompressBatch(batch), ({ timestampMs }) => {
      newestMs = Math.max(newestMs, timestampMs)
    })
    return newestMs
  } catch (error) {
    if (error instanceof BytesError) return -1
    throw error
  }
}

/** Records without a time are kept from `nowMs` on. A damaged batch stays as it is, for the shard to refuse. */
export const repairTimestamp = (batch: Buffer, nowMs: number): void => {
  if (batchMaxTimestampMs(batch) >= Math.max(0, batchBaseTimestampMs(batch)) || validateBatch(batch) !== undefined) return
  const newestMs = newestRecordMs(batch)
  setMaxTimestamp(batch, newestMs < 0 ? nowMs : newestMs)
  sealBatch(batch, 0, batch.length, batchRecordCount(batch))
}
