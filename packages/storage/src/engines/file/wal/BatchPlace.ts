/**
 * Predicts where a large batch will lie in its shard's segment files once all batches before it are written behind.
 */
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { type BatchReference, endPositionOf } from "./BatchReference.js"
import type { FileShard } from "../FileShard.js"

export interface BatchPlace {
  readonly segmentBase: number
  readonly position: number
}

/** A batch that is in a journal's entry, and has not been appended to its shard yet. */
export interface ExpectedBatch {
  readonly baseOffset: number
  readonly endOffset: number
  readonly sizeBytes: number
}

export interface PlaceQuery {
  readonly shard: FileShard
  readonly baseOffset: number
  /** The batches from the shard's end on, without a gap. Those before `baseOffset` count. */
  readonly expected: ReadonlyArray<ExpectedBatch>
  readonly segmentBytes: number
  readonly largeBatchBytes: number
}

/** `lastReferences` has the last reference into each of the shard's files. A new file begins with the first large batch past `segmentBytes`. */
export const placeOf = (query: PlaceQuery, lastReferences: ReadonlyArray<BatchReference>): BatchPlace => {
  const { baseOffset, largeBatchBytes, segmentBytes, shard } = query
  const { tail } = shard
  const first = tail.firstOffset(shard.end)
  const last = shard.segments.at(-1)
  const growing = last?.sealed === false && !last.hasGap && last.endOffset === first ? last : undefined
  let from = { segmentBase: first, position: 0, offset: first }
  if (growing !== undefined && growing.sizeBytes < segmentBytes) {
    from = { segmentBase: growing.baseOffset, position: growing.sizeBytes, offset: first }
  }
  for (const before of lastReferences) {
    const isReached = before.segmentBase >= first || before.segmentBase === growing?.baseOffset
    if (!isReached || before.endOffset <= from.offset) continue
    from = { segmentBase: before.segmentBase, position: endPositionOf(before), offset: before.endOffset }
  }
  let { position, segmentBase } = from
  const pass = (offset: number, sizeBytes: number): void => {
    if (sizeBytes >= largeBatchBytes && position >= segmentBytes) [segmentBase, position] = [offset, 0]
    position += sizeBytes
  }
  for (let index = tail.indexOf(from.offset); index < tail.count && batchBaseOffset(tail.at(index)) < baseOffset; index++) {
    pass(batchBaseOffset(tail.at(index)), tail.at(index).length)
  }
  for (const batch of query.expected) if (batch.baseOffset < baseOffset) pass(batch.baseOffset, batch.sizeBytes)
  return position < segmentBytes ? { segmentBase, position } : { segmentBase: baseOffset, position: 0 }
}
