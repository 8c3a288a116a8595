/**
 * What the write-ahead log holds in place of a journal's entry whose large batches were staged in the segment files of their own shards.
 * Integers are big-endian.
 *
 * | bytes            | field                                                                                      |
 * | ---------------- | ------------------------------------------------------------------------------------------ |
 * | 4                | number of parts                                                                            |
 * | 4, 4, 46 a part  | where the part begins in the entry; the number of its shard; its `BatchReference`          |
 * | the rest         | the entry without those parts. It begins with the entry's own batch header                 |
 */
import { batchSizeBytes } from "@effectmq/schemas/record/RecordBatch"
import { type BatchReference, decodeReference, encodeReference, referenceSizeBytes } from "./BatchReference.js"

export interface SplitPart {
  readonly start: number
  readonly shardNumber: number
  readonly reference: BatchReference
}

const partSizeBytes = 8 + referenceSizeBytes

export const partEnd = ({ reference, start }: SplitPart): number => start + batchSizeBytes(reference.head)

/** `parts` are in the order of their starts. */
export const encodeSplit = (entry: Uint8Array, parts: ReadonlyArray<SplitPart>): Buffer => {
  const head = Buffer.allocUnsafe(4 + parts.length * partSizeBytes)
  const pieces: Array<Uint8Array> = [head]
  let [at, from] = [head.writeUInt32BE(parts.length), 0]
  for (const part of parts) {
    head.writeUInt32BE(part.start, at)
    head.writeUInt32BE(part.shardNumber, at + 4)
    head.set(encodeReference(part.reference), at + 8)
    at += partSizeBytes
    pieces.push(entry.subarray(from, part.start))
    from = partEnd(part)
  }
  return Buffer.concat([...pieces, entry.subarray(from)])
}

/** Where the byte at `position` of the entry is in the result of `encodeSplit`. It must not lie inside a part. */
export const positionInSplit = (position: number, parts: ReadonlyArray<SplitPart>): number =>
  parts.reduce((at, part) => at + partSizeBytes - (part.start < position ? partEnd(part) - part.start : 0), 4 + position)

export interface Split {
  readonly parts: ReadonlyArray<SplitPart>
  readonly rest: Buffer
}

export const decodeSplit = (payload: Buffer): Split => {
  const parts = Array.from({ length: payload.readUInt32BE(0) }, (_, index) => {
    const at = 4 + index * partSizeBytes
    const reference = decodeReference(payload.subarray(at + 8))
    return { start: payload.readUInt32BE(at), shardNumber: payload.readUInt32BE(at + 4), reference }
  })
  return { parts, rest: payload.subarray(4 + parts.length * partSizeBytes) }
}

/** Returns the entry with room for its parts, which the caller must fill in. */
export const unfoldSplit = ({ parts, rest }: Split): Buffer => {
  const entry = Buffer.allocUnsafe(batchSizeBytes(rest))
  let [at, from] = [0, 0]
  for (const part of parts) {
    from += rest.copy(entry, at, from, from + part.start - at)
    at = partEnd(part)
  }
  rest.copy(entry, at, from)
  return entry
}
