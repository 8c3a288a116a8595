/**
 * Takes the snapshot of a partition's producers and transactions, and decides when compaction calls for one.
 */
import { postponedMs } from "@effectmq/schemas/time/NodeClock"
import { compacts } from "@effectmq/storage/Shard"
import type { ProducerSnapshot } from "../producers/ProducerRecords.js"
import { defaultProducerLimits } from "../producers/ProducerSequences.js"
import { type ProducerTable, retriedMsMax } from "../producers/ProducerTable.js"
import type { EncodedProducers } from "./ProducerState.js"

/** The most bytes of an open or aborted transaction, and of all that a batch holds beside the producers and transactions. */
const transactionBytesMax = 24
const otherBytesMax = 1024

/**
 * Describes only what is durable, so it stays right whatever becomes of the writes in flight. It leaves out the longest silent producers
 * if it would otherwise exceed `bytesMax`, but they keep at least half of that.
 */
export const takeSnapshot = (
  table: ProducerTable,
  bytesMax: number,
  countMax = Number.POSITIVE_INFINITY
): ProducerSnapshot<EncodedProducers> => {
  const offset = table.settledOffset
  const { aborted, firstOpenOffset, startOffset } = table.transactions
  const all = Number.isFinite(firstOpenOffset) ? [...table.transactions.firstOffsetsByProducer] : []
  const open = all.filter(([, firstOffset]) => firstOffset < offset)
  const room = Math.max(bytesMax / 2, bytesMax - otherBytesMax - transactionBytesMax * (open.length + aborted.length))
  const producers = table.sequences.producersById.encoded(offset, { bytesMax: room, countMax })
  return { topicId: table.topicId, offset, producers, transactions: { startOffset, open, aborted, isComplete: true } }
}

/** Each snapshot in an object store costs a request, and compaction runs less often there. */
const sharedPauseMs = 60_000

/**
 * Whether a snapshot has to get ahead of compaction. Compaction keeps a producer's last batch at least until the batch's timestamp is as old
 * as the default expiry of producers. The timestamps of a backfill are that old from the start, and a replica that runs 0.8.0 or earlier
 * then keeps the batch for only one pass.
 */
export const isDueBeforeCompaction = (table: ProducerTable, savedAtMs: number, nowMs: number): boolean =>
  compacts(table.retention.cleanup ?? "delete") &&
  table.unsavedTimestampMs + defaultProducerLimits.producerExpirationMs < nowMs + retriedMsMax &&
  (table.shard.snapshotSlot?.() === undefined || nowMs - savedAtMs >= sharedPauseMs)

const entriesKept = 1000
const abridgedProducersMax = 10_000

/** An object store rewrites the snapshot with each manifest. It gets all open transactions, and only the newest aborted ranges and idle producers. */
export const takeAbridgedSnapshot = (table: ProducerTable, nowMs: number): ProducerSnapshot => {
  const snapshot = takeSnapshot(table, Number.POSITIVE_INFINITY, abridgedProducersMax)
  const { producers, transactions } = snapshot
  const lastDropped = transactions?.aborted.at(-entriesKept - 1)
  return {
    ...snapshot,
    producers: [...producers].filter(
      ({ seenMs }, at) => at >= producers.length - entriesKept || nowMs - postponedMs(seenMs) - seenMs < retriedMsMax
    ),
    transactions:
      transactions === undefined || lastDropped === undefined
        ? transactions
        : { ...transactions, startOffset: lastDropped.lastOffset + 1, aborted: transactions.aborted.slice(-entriesKept) }
  }
}
