/**
 * The aborted ranges that a Fetch names for the batches that it returns.
 *
 * A consumer drops a producer's batches from the first offset of a range up to the abort marker. Once compaction has removed that marker, naming
 * the range would make the consumer drop the producer's committed batches too. Each replica compacts at its own time and the index moves between
 * replicas, so the batches that were read decide whether a range still applies.
 */
import { batchBaseOffset, batchIsControl, batchIsTransactional, batchProducerId } from "@effectmq/schemas/record/RecordBatch"
import type { ReadResult } from "@effectmq/storage/Shard"
import type { AbortedRange, TransactionIndex } from "@effectmq/storage/shards/TransactionIndex"

export const abortedInFetch = (
  index: TransactionIndex,
  fromOffset: number,
  { batches, nextOffset }: ReadResult
): ReadResult & { readonly aborted: ReadonlyArray<AbortedRange> } => {
  const ranges = index.abortedIn(fromOffset, nextOffset)
  if (ranges.length === 0) return { batches, nextOffset, aborted: ranges }
  const markerOffsets = new Set(batches.filter((batch) => batchIsControl(batch)).map((batch) => batchBaseOffset(batch)))
  const hasMarker = ({ lastOffset }: AbortedRange) => lastOffset >= nextOffset || markerOffsets.has(lastOffset)
  const aborted = ranges.filter(hasMarker).sort((left, right) => left.firstOffset - right.firstOffset)
  if (aborted.length === ranges.length) return { batches, nextOffset, aborted }
  // A read that overlaps with compaction could still have batches of a range whose marker is gone.
  const isAborted = (batch: Uint8Array) =>
    batchIsTransactional(batch) &&
    !batchIsControl(batch) &&
    index.outcomeOf(batchProducerId(batch), batchBaseOffset(batch)) === "aborted"
  return { batches: batches.filter((batch) => !isAborted(batch)), nextOffset, aborted }
}
