/**
 * What the write-ahead log holds in place of a large batch: where the batch is, and enough to recognize it. Integers are big-endian.
 *
 * | at | field       | type  | meaning                                                                      |
 * | -- | ----------- | ----- | ---------------------------------------------------------------------------- |
 * |  0 | segmentBase | int64 | base offset of the shard's segment file, whose generation is 0               |
 * |  8 | position    | int64 | of the batch in that file                                                    |
 * | 16 | endOffset   | int64 | one past the batch's last record                                             |
 * | 24 | head        | 21    | the batch's first bytes: base offset, length, leader epoch, magic, checksum  |
 * | 45 | isSynced    | uint8 | 1: the file is synced together with this frame                               |
 */
import { batchBaseOffset, batchLayout, batchSizeBytes, validateBatch } from "@effectmq/schemas/record/RecordBatch"

export interface BatchReference {
  readonly segmentBase: number
  readonly position: number
  readonly endOffset: number
  readonly head: Buffer
  readonly isSynced: boolean
}

const headAt = 24
const syncedAt = headAt + batchLayout.attributes
export const referenceSizeBytes = syncedAt + 1

export const headOf = (batch: Uint8Array): Buffer => Buffer.from(batch.subarray(0, batchLayout.attributes))

export const baseOffsetOf = ({ head }: BatchReference): number => batchBaseOffset(head)

export const endPositionOf = ({ head, position }: BatchReference): number => position + batchSizeBytes(head)

/** Whether these bytes are the batch, undamaged. */
export const isReferenced = ({ head }: BatchReference, bytes: Buffer): boolean =>
  head.equals(bytes.subarray(0, head.length)) && validateBatch(bytes, 0, bytes.length, "stored") === undefined

export const encodeReference = (reference: BatchReference): Buffer => {
  const bytes = Buffer.allocUnsafe(referenceSizeBytes)
  bytes.writeBigInt64BE(BigInt(reference.segmentBase), 0)
  bytes.writeBigInt64BE(BigInt(reference.position), 8)
  bytes.writeBigInt64BE(BigInt(reference.endOffset), 16)
  bytes.set(reference.head, headAt)
  bytes[syncedAt] = reference.isSynced ? 1 : 0
  return bytes
}

export const decodeReference = (bytes: Buffer): BatchReference => ({
  segmentBase: Number(bytes.readBigInt64BE(0)),
  position: Number(bytes.readBigInt64BE(8)),
  endOffset: Number(bytes.readBigInt64BE(16)),
  head: headOf(bytes.subarray(headAt)),
  isSynced: bytes[syncedAt] === 1
})
