/**
 * A partition's index of transactions in the snapshot of its producers, and back.
 */
import { batchBaseOffset, batchIsTransactional, batchProducerId, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { TransactionIndex } from "@effectmq/storage/TransactionIndex"
import * as Effect from "effect/Effect"
import type { ProducerSnapshot } from "../../producers/ProducerRecords.js"

/** As of `offset`; undefined where there is nothing to say. */
export const storedIndexOf = (index: TransactionIndex, offset: number): ProducerSnapshot["transactions"] => {
  const { aborted, firstOffsetsByProducer, startOffset } = index
  const open = [...firstOffsetsByProducer].filter(([, firstOffset]) => firstOffset < offset)
  return startOffset === 0 && open.length === 0 && aborted.length === 0 ? undefined : { startOffset, open, aborted }
}

/** Of a snapshot whose offset is in the shard. The batches from there on are still to be taken in. */
export const restoreIndex = (
  shard: Shard,
  { offset, transactions }: ProducerSnapshot
): Effect.Effect<TransactionIndex, StorageError | OffsetOutOfRange> =>
  Effect.gen(function* () {
    const index = new TransactionIndex(transactions?.startOffset ?? 0)
    for (const range of transactions?.aborted ?? []) index.addAborted(range)
    for (const [producerId, firstOffset] of transactions?.open ?? []) {
      const [first] = firstOffset < shard.startOffset() ? [] : (yield* shard.read(firstOffset, { bytesMax: 1 })).batches
      const isIntact =
        first !== undefined &&
        batchBaseOffset(first) === firstOffset &&
        batchIsTransactional(first) &&
        batchProducerId(first) === producerId &&
        batchRecordCount(first) > 0
      if (isIntact) index.begin(producerId, firstOffset)
      // It may have ended since, and compaction may have taken its marker too. Readers look ahead for what is left of it.
      else index.forgetBefore(offset)
    }
    return index
  })
