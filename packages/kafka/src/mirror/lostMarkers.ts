/**
 * Ends the transactions whose markers the source has compacted away before they were copied. Otherwise such a transaction would stay open
 * here, or would get the outcome of its producer's next one, which could show aborted records.
 *
 * Compaction removes a marker only after all records of its transaction. So an open transaction of which the source still has a record has
 * no marker in a gap. One of which it has none can be aborted at the gap whatever its outcome was, because its records are aborted or replaced.
 */
import {
  batchBaseOffset,
  batchEndOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
  batchRecordCount,
  readBatchHeader,
  setBaseOffset
} from "@effectmq/schemas/record/RecordBatch"
import { isAbortMarker, markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { denseBatches } from "@effectmq/storage/batches/denseBatches"

/** No producer is given this epoch, so it tells a mirror's own markers from the source's. */
const ownEpoch = 0x7fff

export const abortMarkerAt = (offset: number, producerId: number): Buffer => {
  const marker = markerBatch(
    { producerId, producerEpoch: ownEpoch, isCommit: false, coordinatorEpoch: 0 },
    Math.floor(agreedNowMs())
  )
  setBaseOffset(marker, offset)
  return marker
}

/** A replica of the source that has not compacted yet has another batch at its offset. */
export const isOwnMarker = (batch: Uint8Array): boolean =>
  batchIsControl(batch) && readBatchHeader(batch).producerEpoch === ownEpoch

/** Orders the producers by how soon they need a place in a gap. One whose next batch is a marker needs none, because that marker can end it. */
const byNeed = (producerIds: ReadonlyArray<number>, following: ReadonlyArray<Buffer>): Array<number> => {
  const ranksByProducer = new Map<number, number>()
  for (const [index, batch] of following.entries()) {
    const isControl = batchIsControl(batch)
    if ((isControl || batchRecordCount(batch) > 0) && !ranksByProducer.has(batchProducerId(batch)))
      ranksByProducer.set(batchProducerId(batch), isControl ? following.length + 1 : index)
  }
  const rankOf = (producerId: number) => ranksByProducer.get(producerId) ?? following.length
  return producerIds.toSorted((left, right) => rankOf(left) - rankOf(right))
}

/**
 * Puts abort markers into the gaps of dense batches, or in the place of the producer's next marker. Returns undefined if a transaction needs
 * one and there is no room for it.
 *
 * @param firstOffsetsByProducer the transactions that are open before these batches
 * @param hasRecords asks the source, later than the batches were fetched, whether it has a record of such a transaction
 */
export const withLostMarkers = async (
  batches: ReadonlyArray<Buffer>,
  firstOffsetsByProducer: ReadonlyMap<number, number>,
  hasRecords: (producerId: number, firstOffset: number) => Promise<boolean>
): Promise<ReadonlyArray<Buffer> | undefined> => {
  if (firstOffsetsByProducer.size === 0) return batches
  const undecided = new Map(firstOffsetsByProducer)
  let ended: Array<number> = []
  const result: Array<Buffer> = []
  for (const [at, batch] of batches.entries()) {
    const [offset, endOffset, producerId] = [batchBaseOffset(batch), batchEndOffset(batch), batchProducerId(batch)]
    const isEmpty = batchRecordCount(batch) === 0
    if (isEmpty && producerId < 0) {
      for (const [id, firstOffset] of undecided) if (!(await hasRecords(id, firstOffset))) ended.push(id)
      if (undecided.size > 0) ended = byNeed(ended, batches.slice(at))
      undecided.clear()
      const markers = ended.splice(0, endOffset - offset).map((id, index) => abortMarkerAt(offset + index, id))
      result.push(...denseBatches(markers, offset, endOffset))
    } else if (batchIsTransactional(batch) && ended.includes(producerId)) {
      if (batchIsControl(batch)) {
        ended.splice(ended.indexOf(producerId), 1)
        // A commit may be that of a later transaction.
        result.push(!isEmpty && isAbortMarker(batch) ? batch : abortMarkerAt(offset, producerId))
      } else if (isEmpty) result.push(batch)
      else return undefined
    } else {
      const wasOpen = batchIsTransactional(batch) && undecided.delete(producerId)
      // Kafka keeps the header of a producer's last marker, which no longer says how the transaction ended.
      result.push(wasOpen && isEmpty && batchIsControl(batch) ? abortMarkerAt(offset, producerId) : batch)
    }
  }
  return ended.length === 0 ? result : undefined
}
