/** Reads the batches that an external Kafka cluster has returned for a fetch. */
import * as RecordBatch from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import { Outage } from "../../Connector.js"
import type { Fetched } from "@effectmq/kafka/client/RemoteTopic"

const abortMarker = 0

/** The whole batches of a fetch, each with whether a consumer of committed records sees it. */
export function* batchesOf({ aborted, batches }: Fetched): Generator<readonly [batch: Buffer, isVisible: boolean]> {
  const waiting = aborted.toSorted((left, right) => right.firstOffset - left.firstOffset)
  const abortedProducers = new Set<number>()
  for (let at = 0; at + RecordBatch.batchHeaderSizeBytes <= batches.length;) {
    const size = RecordBatch.batchSizeBytes(batches, at)
    if (at + size > batches.length) return
    const batch = batches.subarray(at, (at += size))
    if (RecordBatch.validateBatch(batch, 0, size, "stored") !== undefined)
      throw new Outage("a batch is damaged, or older than Kafka 0.11")
    while ((waiting.at(-1)?.firstOffset ?? Number.POSITIVE_INFINITY) < RecordBatch.batchEndOffset(batch)) {
      abortedProducers.add(waiting.pop()?.producerId as number)
    }
    const producerId = RecordBatch.batchProducerId(batch)
    if (RecordBatch.batchIsControl(batch)) {
      const marker = new RecordCursor(batch)
      if (marker.next() && marker.key?.readInt16BE(2) === abortMarker) abortedProducers.delete(producerId)
      yield [batch, false]
    } else yield [batch, !(RecordBatch.batchIsTransactional(batch) && abortedProducers.has(producerId))]
  }
}

export const cursorOf = async (batch: Buffer): Promise<RecordCursor> => new RecordCursor(await decompressBatchAsync(batch))
