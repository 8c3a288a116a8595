/**
 * Takes the snapshot of a partition's producers and transactions, and decides when one is due.
 */
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { batchLimitsOf } from "@effectmq/storage/batches/batchLimitsOf"
import { compacts, type Shard } from "@effectmq/storage/Shard"
import type { ProducerSnapshot } from "./ProducerRecords.js"
import { defaultProducerLimits } from "./ProducerSequences.js"
import { type ProducerTable, retriedMsMax } from "./ProducerTable.js"
import type { EncodedProducers } from "./ProducerState.js"

/** A snapshot must fit into one call between nodes, when its partition moves. */
export const snapshotBytesMax = 15 * 1024 * 1024
/** An object store rewrites the snapshot with each manifest, so batches are merged much earlier there. */
const sharedUnmergedBytesMax = 1024 * 1024

/** The largest snapshot that is stored in this shard. */
export const storedBytesMaxOf = (store: Shard): number => Math.min(snapshotBytesMax, batchLimitsOf(store).sharedBytesMax)

/** Works ahead of a snapshot, which would otherwise have to merge many batches and join many producers in one turn. */
export function* prepareSnapshot(table: ProducerTable, store: Shard): Generator<void> {
  if (table.unrecoveredOffset !== undefined) return
  const bytesMax = table.shard.snapshotSlot?.() === undefined ? 0.75 * storedBytesMaxOf(store) : sharedUnmergedBytesMax
  const { producersById } = table.sequences
  yield* producersById.mergeInSteps(table.settledOffset, bytesMax)
  yield* producersById.joinInSteps()
}

/** The most bytes of an open or aborted transaction, and of all that a batch holds beside the producers and transactions. */
const transactionBytesMax = 24
const otherBytesMax = 1024

/**
 * Describes only what is durable, so it stays right whatever becomes of the writes in flight. To stay within `bytesMax`, it merges the
 * batches of the longest silent producers, and then leaves such producers out. The producers keep at least half of `bytesMax`.
 */
export const takeSnapshot = (table: ProducerTable, bytesMax: number): ProducerSnapshot<EncodedProducers> => {
  const offset = table.settledOffset
  const { aborted, firstOpenOffset, startOffset } = table.transactions
  const all = Number.isFinite(firstOpenOffset) ? [...table.transactions.firstOffsetsByProducer] : []
  const open = all.filter(([, firstOffset]) => firstOffset < offset)
  const room = Math.max(bytesMax / 2, bytesMax - otherBytesMax - transactionBytesMax * (open.length + aborted.length))
  const producers = table.sequences.producersById.encoded(offset, { bytesMax: room })
  return { topicId: table.topicId, offset, producers, transactions: { startOffset, open, aborted, isComplete: true } }
}

/** Each snapshot in an object store costs a request, and compaction runs less often there. */
const sharedPauseMs = 60_000

/**
 * Whether a snapshot has to get ahead of compaction. Compaction keeps a producer's last batch at least until the batch's timestamp is as old
 * as the default expiry of producers. The timestamps of a backfill are that old from the start.
 */
const isDueBeforeCompaction = (table: ProducerTable, savedAtMs: number, nowMs: number): boolean =>
  compacts(table.retention.cleanup ?? "delete") &&
  table.unsavedTimestampMs + defaultProducerLimits.producerExpirationMs < nowMs + retriedMsMax &&
  (table.shard.snapshotSlot?.() === undefined || nowMs - savedAtMs >= sharedPauseMs)

export interface SavedTable {
  readonly table: ProducerTable
  /** Offset up to which the newest snapshot goes. */
  offset: number
  /** The time of the last snapshot that included the copy in a shared store. */
  savedAtMs: number
  /** The size of that copy. */
  copyBytes?: number
}

const bytesPerSnapshot = 64 * 1024 * 1024
/** What others may append to a partition before `maintain` writes a snapshot. */
const recordsPerSnapshot = 100_000
/** A larger copy in an object store delays the next snapshot that can wait, by one millisecond for each `copyBytesPerMs` beyond this size. */
const unpacedCopyBytesMax = 1.5 * 1024 * 1024
const copyBytesPerMs = 128

/** Whether the replay after a crash would be long, would need the tier, or would miss batches. */
export const isSnapshotDue = ({ copyBytes = 0, offset, savedAtMs, table }: SavedTable, nowMs: number): boolean => {
  const { shard } = table
  if (isDueBeforeCompaction(table, savedAtMs, nowMs) || table.bytesSinceSnapshot >= bytesPerSnapshot || table.isExpiring)
    return true
  if (offset < Math.max(shard.startOffset(), shard.tieredEndOffset?.() ?? 0)) return true
  if (Math.abs(nowMs - savedAtMs) < (copyBytes - unpacedCopyBytesMax) / copyBytesPerMs) return false
  if (shard.committedOffset() - offset >= recordsPerSnapshot) return true
  // Other protocols append too, so the table does not know how close a limit of size is.
  if (table.retention.retentionBytes !== undefined && Number.isFinite(table.unsavedTimestampMs)) return true
  // The slot is also empty after a move to another engine.
  const slot = shard.snapshotSlot?.()
  return slot !== undefined && (slot.isEmpty?.() ?? slot.read() === undefined)
}

const entriesKept = 1000

/**
 * An object store rewrites the snapshot with each manifest. It gets all open transactions and all producers that may
 * still retry, and only the newest aborted ranges and idle producers.
 */
export const abridge = (snapshot: ProducerSnapshot<EncodedProducers>, nowMs: number): ProducerSnapshot<EncodedProducers> => {
  const { producers, transactions } = snapshot
  const lastDropped = transactions?.aborted.at(-entriesKept - 1)
  return {
    ...snapshot,
    producers: producers.withoutStale(entriesKept, (seenMs) => nowMs - postponedMs(seenMs) - seenMs >= retriedMsMax),
    transactions:
      transactions === undefined || lastDropped === undefined
        ? transactions
        : { ...transactions, startOffset: lastDropped.lastOffset + 1, aborted: transactions.aborted.slice(-entriesKept) }
  }
}
