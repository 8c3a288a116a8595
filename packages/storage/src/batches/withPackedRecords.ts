/**
 * Builds a batch from the header of another and the same number of records, which are already in the given compression.
 */
import {
  batchHeaderSizeBytes,
  batchLayout,
  batchRecordCount,
  type Compression,
  sealBatch
} from "@effectmq/schemas/record/RecordBatch"

const codecNumbers: ReadonlyArray<Compression> = ["none", "gzip", "snappy", "lz4", "zstd"]

export const withPackedRecords = (batch: Uint8Array, packed: Buffer, compression: Compression): Buffer => {
  const changed = Buffer.concat([batch.subarray(0, batchHeaderSizeBytes), packed])
  changed[batchLayout.attributes + 1] = (changed[batchLayout.attributes + 1] & ~7) | codecNumbers.indexOf(compression)
  sealBatch(changed, 0, changed.length, batchRecordCount(batch))
  return changed
}
