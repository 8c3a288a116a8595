/**
 * The acknowledgements of a request, as runs of offsets with one outcome each.
 */
import type { Settlement } from "@effectmq/queues/core/Leases"
import { array, int32, int64, int8, uuid } from "../../codec/Field.js"

export const acknowledgedTopics = array({
  topicId: uuid,
  partitions: array({
    partitionIndex: int32,
    acknowledgementBatches: array({ firstOffset: int64, lastOffset: int64, acknowledgeTypes: array(int8) })
  })
})

export interface AcknowledgementBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  /** One for all, or one for each offset. */
  readonly acknowledgeTypes: ReadonlyArray<number>
}

/** By the protocol's numbers: gap, accept, release, reject, renew. */
const outcomes = ["settle", "settle", "release", "settle", "renew"] as const

/** A text: what is wrong with them. */
export const settlementsOf = (
  batches: ReadonlyArray<AcknowledgementBatch>,
  mayRenew: boolean
): ReadonlyArray<Settlement> | string => {
  const settlements: Array<Settlement> = []
  for (const { acknowledgeTypes: types, firstOffset, lastOffset } of batches) {
    if (firstOffset < (settlements.at(-1)?.to ?? 0) || lastOffset < firstOffset)
      return "offsets must ascend, and batches must not overlap"
    if (types.length !== 1 && types.length !== lastOffset - firstOffset + 1) return "a batch has one type, or one for each offset"
    for (const [at, type] of types.entries()) {
      const outcome = outcomes[type]
      if (outcome === undefined || (outcome === "renew" && !mayRenew))
        return `invalid acknowledgement type ${type} for this request`
      const from = firstOffset + at
      settlements.push({ from, to: types.length === 1 ? lastOffset + 1 : from + 1, outcome })
    }
  }
  return settlements
}
