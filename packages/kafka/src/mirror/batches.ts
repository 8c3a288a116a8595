/**
 * Checks the batches that a source has returned, and compares them with local ones.
 */
import * as RecordBatch from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import { isOwnMarker } from "./lostMarkers.js"

const { batchBaseOffset, batchEndOffset, batchLayout, batchRecordCount } = RecordBatch

/** The whole batches of a fetch, whose last one may be cut off. Throws if one is invalid. */
export const wholeBatches = (records: Buffer): ReadonlyArray<Buffer> => {
  const batches: Array<Buffer> = []
  for (let at = 0, endOffset = 0; at + batchLayout.crc <= records.length;) {
    const baseOffset = batchBaseOffset(records, at)
    if (records[at + batchLayout.magic] !== RecordBatch.batchMagic)
      throw new Error(`the records at offset ${baseOffset} have a format from before Kafka 0.11`)
    const sizeBytes = Math.max(RecordBatch.batchSizeBytes(records, at), 0)
    if (at + sizeBytes > records.length) break
    const batch = records.subarray(at, at + sizeBytes)
    const isValid = RecordBatch.validateBatch(batch, 0, sizeBytes, "stored") === undefined
    if (!isValid || baseOffset < endOffset || batchEndOffset(batch) <= baseOffset || !Number.isSafeInteger(batchEndOffset(batch)))
      throw new Error(`the source's batch at offset ${baseOffset} is damaged`)
    // The source's MQTT subscribers have had these messages, but those of this cluster have not.
    if (RecordBatch.batchIsRouted(batch)) {
      batch[batchLayout.attributes] &= ~(RecordBatch.routedAttribute >> 8)
      RecordBatch.sealBatch(batch, 0, sizeBytes, batchRecordCount(batch))
    }
    batches.push(batch)
    endOffset = batchEndOffset(batch)
    at += sizeBytes
  }
  return batches
}

/** The checksum that a batch has at the source if `wholeBatches` has removed its attribute `routed`. */
export const checksumIfRouted = (batch: Buffer): number => {
  const original = Buffer.from(batch)
  original[batchLayout.attributes] |= RecordBatch.routedAttribute >> 8
  RecordBatch.sealBatch(original, 0, original.length, batchRecordCount(original))
  return RecordBatch.readBatchHeader(original).crc
}

const equalIn = (left: Uint8Array, right: Uint8Array, from: number, to?: number): boolean =>
  Buffer.compare(left.subarray(from, to), right.subarray(from, to)) === 0

/** The key, the value and the headers. */
const contentOf = (cursor: RecordCursor): Buffer => cursor.bytes.subarray(cursor.keyStart, cursor.end)

/** Compaction on either side may have removed records. It keeps a batch's offsets and its producer, and changes no record that it leaves. */
const relationOf = async (local: Uint8Array, remote: Uint8Array): Promise<"same" | "different" | "no common record"> => {
  if (batchBaseOffset(local) !== batchBaseOffset(remote) || batchEndOffset(local) !== batchEndOffset(remote)) return "different"
  if (equalIn(local, remote, batchLayout.crc)) return "same"
  if (!equalIn(local, remote, batchLayout.producerId, batchLayout.recordCount)) return "different"
  const [left, right] = [
    new RecordCursor(await decompressBatchAsync(local)),
    new RecordCursor(await decompressBatchAsync(remote))
  ]
  let hasCommonRecord = false
  for (let hasBoth = left.next() && right.next(); hasBoth;) {
    if (left.offset !== right.offset) hasBoth = (left.offset < right.offset ? left : right).next()
    else if (left.timestampMs !== right.timestampMs || !contentOf(left).equals(contentOf(right))) return "different"
    else {
      hasCommonRecord = true
      hasBoth = left.next() && right.next()
    }
  }
  return hasCommonRecord ? "same" : "no common record"
}

/**
 * Finds the first offset at which two runs of batches contradict each other, and the end of the last batch before it of which both have a
 * record. A batch that one side lacks or has emptied proves nothing.
 */
export const compareBatches = async (
  local: ReadonlyArray<Uint8Array>,
  remote: ReadonlyArray<Uint8Array>
): Promise<{ readonly commonEnd: number; readonly differsAt?: number }> => {
  const [left, right] = [local, remote].map((batches) =>
    batches.filter((batch) => batchRecordCount(batch) > 0 && !isOwnMarker(batch))
  )
  let commonEnd = 0
  for (let leftAt = 0, rightAt = 0; leftAt < left.length && rightAt < right.length;) {
    const [one, other] = [left[leftAt], right[rightAt]]
    if (batchEndOffset(one) <= batchBaseOffset(other)) leftAt++
    else if (batchEndOffset(other) <= batchBaseOffset(one)) rightAt++
    else {
      const relation = await relationOf(one, other)
      if (relation === "different") return { commonEnd, differsAt: Math.max(batchBaseOffset(one), batchBaseOffset(other)) }
      if (relation === "same") commonEnd = batchEndOffset(one)
      leftAt++
    }
  }
  return { commonEnd }
}
