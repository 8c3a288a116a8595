/**
 * One step of a member towards its target (KIP-848). It first gives up what is no longer its own, then moves to the target's epoch, and
 * gets each new partition once nobody else holds it.
 */
import type { Assignment } from "./GroupState.js"
import { Holdings, noHoldings } from "./Holdings.js"
import { type PartitionKey, risingTest } from "./PartitionKey.js"

export const isReconciled = ({ assigned, epoch, revoking, target }: Assignment, assignmentEpoch: number): boolean =>
  epoch === assignmentEpoch && revoking.size === 0 && assigned.size === target.length

/** A member that does not say what it owns may own all. */
const ownsAny = (owned: ReadonlySet<PartitionKey> | undefined, holdings: Holdings): boolean =>
  holdings.size > 0 && (owned === undefined || holdings.keys.some((key) => owned.has(key)))

/** The same object where nothing changes. */
export const reconcile = (
  before: Assignment,
  assignmentEpoch: number,
  owned: ReadonlySet<PartitionKey> | undefined,
  isHeld: (key: PartitionKey) => boolean
): Assignment => {
  if (isReconciled(before, assignmentEpoch) || ownsAny(owned, before.revoking)) return before
  const { target } = before
  const isTargeted = risingTest(target)
  const [kept, revoking] = before.assigned.split((key) => !isTargeted(key))
  if (ownsAny(owned, revoking)) return { ...before, assigned: kept, revoking }
  const [isKept, wasRevoking] = [risingTest(kept.keys), risingTest(before.revoking.keys)]
  const gained = kept.size === target.length ? [] : target.filter((key) => !isKept(key) && (!isHeld(key) || wasRevoking(key)))
  const assigned = kept.union(Holdings.since(assignmentEpoch, gained))
  const isSameEpoch = before.epoch === assignmentEpoch
  if (isSameEpoch && before.revoking.size + revoking.size === 0 && assigned.size === before.assigned.size) return before
  const previousEpoch = isSameEpoch ? before.previousEpoch : before.epoch
  return { epoch: assignmentEpoch, previousEpoch, assigned, revoking: noHoldings, target }
}

/** A member that is revoking does not move on, but is told at once to give up the topics that it no longer subscribes to. */
export const revokeAlso = (before: Assignment, isUnwanted: (key: PartitionKey) => boolean): Assignment => {
  const [assigned, unwanted] = before.assigned.split(isUnwanted)
  if (unwanted.size === 0) return before
  return { ...before, assigned, revoking: before.revoking.union(unwanted) }
}
