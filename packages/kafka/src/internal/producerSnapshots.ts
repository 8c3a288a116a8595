/**
 * Takes the snapshot of a partition's producers and transactions.
 */
import { postponedMs } from "@effectmq/schemas/time/NodeClock"
import type { ProducerSnapshot } from "../producers/ProducerRecords.js"
import { type ProducerTable, retriedMsMax } from "../producers/ProducerTable.js"

/** Describes only what is durable, so it stays right whatever becomes of the writes in flight. */
export const takeSnapshot = (table: ProducerTable): ProducerSnapshot => {
  const offset = table.settledOffset
  const producers = [...table.sequences.states()].map((producer) => ({
    ...producer,
    batches: producer.batches.filter(({ lastOffset }) => lastOffset < offset)
  }))
  const { aborted, firstOffsetsByProducer, startOffset } = table.transactions
  const open = [...firstOffsetsByProducer].filter(([, firstOffset]) => firstOffset < offset)
  const isEmpty = startOffset === 0 && open.length === 0 && aborted.length === 0
  return { topicId: table.topicId, offset, producers, transactions: isEmpty ? undefined : { startOffset, open, aborted } }
}

const entriesKept = 1000

/** An object store rewrites the snapshot with each manifest. It gets all open transactions, and only the newest aborted ranges and idle producers. */
export const abridgeSnapshot = (snapshot: ProducerSnapshot, nowMs: number): ProducerSnapshot => {
  const { producers, transactions } = snapshot
  const lastDropped = transactions?.aborted.at(-entriesKept - 1)
  return {
    ...snapshot,
    producers: producers.filter(
      ({ seenMs }, at) => at >= producers.length - entriesKept || nowMs - postponedMs(seenMs) - seenMs < retriedMsMax
    ),
    transactions:
      transactions === undefined || lastDropped === undefined
        ? transactions
        : { ...transactions, startOffset: lastDropped.lastOffset + 1, aborted: transactions.aborted.slice(-entriesKept) }
  }
}
