/**
 * The control batch that ends a producer's transaction in a shard, as Kafka writes it. It has one record.
 *
 * | part  | layout                                        |
 * | ----- | --------------------------------------------- |
 * | key   | int16 version 0, int16 type: 0 abort, 1 commit |
 * | value | int16 version 0, int32 epoch of the coordinator |
 */
import { controlAttribute, transactionalAttribute } from "./RecordBatch.js"
import { RecordBatchBuilder } from "./RecordBatchBuilder.js"
import { RecordCursor } from "./RecordCursor.js"

export interface TransactionMarker {
  readonly producerId: number
  readonly producerEpoch: number
  readonly isCommit: boolean
  readonly coordinatorEpoch: number
}

const builder = new RecordBatchBuilder({ sizeBytes: 256 })

export const markerBatch = (marker: TransactionMarker, timestampMs: number): Buffer => {
  const { coordinatorEpoch, isCommit, producerEpoch, producerId } = marker
  const value = Buffer.alloc(6)
  value.writeInt32BE(coordinatorEpoch, 2)
  builder.append(timestampMs, Uint8Array.of(0, 0, 0, isCommit ? 1 : 0), value)
  return builder.finish({ producerId, producerEpoch, attributes: transactionalAttribute | controlAttribute })
}

/** Of a control batch. */
export const isAbortMarker = (batch: Uint8Array): boolean => {
  const cursor = new RecordCursor(batch)
  return cursor.next() && cursor.key?.[3] === 0
}
