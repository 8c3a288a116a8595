/**
 * Rebuilds the producer sequences and the transaction index of a partition from a snapshot and the log behind it.
 *
 * The log may have changed since the snapshot was taken:
 * - Retention or DeleteRecords may have removed batches behind the snapshot, and the tier that has them may be unreachable.
 * - Compaction may have removed a transaction that the snapshot lists as open, together with its marker.
 * - Compaction may have removed an aborted transaction that another replica still has. That replica can get this one's next snapshot.
 * - A topic that does not wait for its disk may have lost its last batches, and one in memory may have lost all of them.
 */
import {
  batchBaseOffset,
  batchEndOffset,
  batchIsTransactional,
  batchProducerId,
  batchRecordCount
} from "@effectmq/schemas/record/RecordBatch"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { TransactionIndex } from "@effectmq/storage/shards/TransactionIndex"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { ProducerSnapshot } from "./ProducerRecords.js"
import { type ProducerLimits, ProducerSequences } from "./ProducerSequences.js"
import type { EncodedProducers, ProducerState } from "./ProducerState.js"

type Failure = StorageError | OffsetOutOfRange

export interface Recovery {
  readonly shard: Shard
  readonly snapshot: Omit<ProducerSnapshot<ReadonlyArray<ProducerState> | EncodedProducers>, "topicId">
  /** The log may have been emptied and filled again since the snapshot. */
  readonly isVolatile: boolean
  readonly limits: ProducerLimits
  readonly nowMs: number
}

export interface Recovered {
  readonly sequences: ProducerSequences
  readonly transactions: TransactionIndex
  /** The offset up to which the log was read. */
  readonly endOffset: number
}

/** The most that a lost node can have stored without answering for it. */
const tailBytes = 32 * 1024 * 1024
/** Producers wait for the recovery, so a tier that takes longer for one read counts as unreachable. */
const tierReadMsMax = 3000
const slowTier = definiteError({ reason: "io", message: `the tier has not answered within ${tierReadMsMax} ms` })

/** An estimate of where the last `tailBytes` begin. */
export const tailOffset = (shard: Shard): number => {
  const count = shard.committedOffset() - shard.startOffset()
  return shard.committedOffset() - Math.ceil(count * Math.min(1, tailBytes / shard.sizeBytes()))
}

export const withoutHistory = (offset: number): Recovery["snapshot"] => ({
  offset,
  producers: [],
  transactions: { startOffset: offset, open: [], aborted: [] }
})

const localStartOf = (shard: Shard): number => shard.localStartOffset?.() ?? shard.startOffset()

/** The first offset that `recoverProducers` reads. */
const replayOffset = ({ isVolatile, shard, snapshot }: Recovery): number => {
  if (isVolatile) return shard.startOffset()
  return Math.max(shard.startOffset(), snapshot.offset > shard.committedOffset() ? tailOffset(shard) : snapshot.offset)
}

export const needsTier = (recovery: Recovery): boolean => replayOffset(recovery) < localStartOf(recovery.shard)

/**
 * A producer whose latest batches are lost, or are only in the tier, is forgotten. It may then continue with any sequence. If retention has
 * removed records behind the snapshot, it may do so too, but the batches in the snapshot are still recognised.
 */
const restoreSequences = ({ isVolatile, limits, shard, snapshot }: Recovery, from: number): Effect.Effect<ProducerSequences> => {
  const sequences = new ProducerSequences(limits)
  const hasGap = from > snapshot.offset
  const end = shard.committedOffset()
  const restore = (producer: ProducerState): void => {
    const batches = [...producer.batches]
    if (batches.some(({ lastOffset }) => lastOffset >= end) || (hasGap && batches.length === 0)) return
    sequences.restore({ ...producer, batches, firstSequence: hasGap ? -1 : producer.firstSequence })
  }
  const producers = hasGap && (isVolatile || from > shard.startOffset()) ? [] : snapshot.producers
  return Effect.as(visitInSteps("kafka.recover-producers", producers, restore), sequences)
}

/** The index as of `from`. Where it does not reach, readers look ahead in the log. */
const restoreIndex = ({ isVolatile, snapshot }: Recovery, from: number): TransactionIndex => {
  if (isVolatile || from > snapshot.offset) return new TransactionIndex(from)
  const { aborted = [], isComplete = false, open = [], startOffset = 0 } = snapshot.transactions ?? {}
  const index = new TransactionIndex(from === snapshot.offset ? startOffset : from)
  if (from === snapshot.offset) for (const range of aborted) index.addAborted(range)
  // Release 0.7.0 left out the aborted transactions that its own replica had compacted, and 0.8.0 passes such an index on. The topic's
  // cleanup policy may have changed since, so it does not tell which snapshots are affected.
  if (!isComplete) index.forgetBefore(from)
  const abortedLater = aborted.flatMap(({ firstOffset, lastOffset, producerId }) =>
    lastOffset >= from ? [[producerId, firstOffset] as const] : []
  )
  for (const [producerId, firstOffset] of [...open, ...abortedLater].sort(([, left], [, right]) => left - right)) {
    if (firstOffset < from) index.begin(producerId, firstOffset)
  }
  return index
}

/** The offset of the producer's first transactional batch from `from` on, if there is one. */
const firstBatchOf = (shard: Shard, producerId: number, from: number): Effect.Effect<number | undefined, Failure> =>
  Effect.gen(function* () {
    for (let position = Math.max(from, shard.startOffset()); position < shard.committedOffset();) {
      const { batches, nextOffset } = yield* shard.read(position, { bytesMax: 256 * 1024 })
      const found = batches.find((batch) => batchIsTransactional(batch) && batchProducerId(batch) === producerId)
      if (found !== undefined) return batchBaseOffset(found)
      position = nextOffset
    }
    return undefined
  })

/** Compaction removes a marker only after all batches of its transaction, so a transaction that is still open is one that has a batch left. */
const closeCompacted = (shard: Shard, { firstOffsetsByProducer }: TransactionIndex): Effect.Effect<void, Failure> =>
  Effect.gen(function* () {
    const open: Array<readonly [number, number]> = []
    for (const [producerId, firstOffset] of firstOffsetsByProducer) {
      const found = yield* firstBatchOf(shard, producerId, firstOffset)
      if (found !== undefined) open.push([producerId, found])
    }
    firstOffsetsByProducer.clear()
    for (const [producerId, offset] of open.sort(([, left], [, right]) => left - right))
      firstOffsetsByProducer.set(producerId, offset)
  })

/** A copy of a compacted shard has empty batches without a producer in place of the gaps. */
const fillsGap = (batch: Uint8Array): boolean => batchRecordCount(batch) === 0 && batchProducerId(batch) < 0

const replayFrom = (recovery: Recovery, from: number): Effect.Effect<Recovered, Failure> =>
  Effect.gen(function* () {
    const { nowMs, shard, snapshot } = recovery
    const sequences = yield* restoreSequences(recovery, from)
    const transactions = restoreIndex(recovery, from)
    const read: Shard["read"] = (offset, options) =>
      offset < localStartOf(shard)
        ? Effect.timeoutOrElse(shard.read(offset, options), { duration: tierReadMsMax, orElse: () => Effect.fail(slowTier) })
        : shard.read(offset, options)
    let endOffset = from
    let lastGapEnd: number | undefined
    const end = shard.committedOffset()
    yield* replayShard({ read, committedOffset: () => shard.committedOffset() }, from, (batch) => {
      if (batchBaseOffset(batch) > endOffset) lastGapEnd = batchBaseOffset(batch)
      endOffset = batchEndOffset(batch)
      if (fillsGap(batch)) lastGapEnd = endOffset
      transactions.take(batch)
      if (batchBaseOffset(batch) >= snapshot.offset) sequences.replay(batch, nowMs)
    })
    if (endOffset < end) lastGapEnd = end
    if (lastGapEnd !== undefined) {
      yield* closeCompacted(shard, transactions)
      // The index does not know which of the missing batches were aborted, so it must not claim to cover them.
      transactions.forgetBefore(lastGapEnd)
    }
    return { sequences, transactions, endOffset: Math.max(endOffset, end) }
  })

/** The first offset of a transaction that `recoverWithoutTier` may have missed. */
export const firstUnrecovered = (recovery: Recovery): number => {
  const from = replayOffset(recovery)
  return Math.min(from, restoreIndex(recovery, from).firstOpenOffset)
}

export const recoverProducers = (recovery: Recovery): Effect.Effect<Recovered, Failure> =>
  Effect.suspend(() => replayFrom(recovery, replayOffset(recovery)))

/** Skips the batches that only the tier has. Transactions that began before the local part of the log are missing from the result. */
export const recoverWithoutTier = (recovery: Recovery): Effect.Effect<Recovered, Failure> =>
  Effect.suspend(() => replayFrom(recovery, localStartOf(recovery.shard)))
