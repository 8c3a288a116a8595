/**
 * One step of a member towards its target (KIP-848). It first gives up what is no longer its own, then moves to the target's epoch, and
 * gets each new partition once nobody else holds it.
 */
import { type Assignment, type Holdings, noHoldings } from "./GroupState.js"
import type { PartitionKey } from "./PartitionKey.js"

export const isReconciled = ({ assigned, epoch, revoking, target }: Assignment, assignmentEpoch: number): boolean =>
  epoch === assignmentEpoch && revoking.size === 0 && assigned.size === target.length

/** A member that does not say what it owns may own all. */
const ownsAny = (owned: ReadonlySet<PartitionKey> | undefined, holdings: Holdings): boolean =>
  holdings.size > 0 && (owned === undefined || [...holdings.keys()].some((key) => owned.has(key)))

/** The same object where nothing changes. */
export const reconcile = (
  before: Assignment,
  assignmentEpoch: number,
  owned: ReadonlySet<PartitionKey> | undefined,
  isHeld: (key: PartitionKey) => boolean
): Assignment => {
  if (isReconciled(before, assignmentEpoch) || ownsAny(owned, before.revoking)) return before
  const target = new Set(before.target)
  const assigned = new Map([...before.assigned].filter(([key]) => target.has(key)))
  const revoking = new Map([...before.assigned].filter(([key]) => !target.has(key)))
  if (ownsAny(owned, revoking)) return { ...before, assigned, revoking }
  for (const key of target) {
    if (!assigned.has(key) && (before.revoking.has(key) || !isHeld(key))) assigned.set(key, assignmentEpoch)
  }
  const isSameEpoch = before.epoch === assignmentEpoch
  if (isSameEpoch && before.revoking.size + revoking.size === 0 && assigned.size === before.assigned.size) return before
  const previousEpoch = isSameEpoch ? before.previousEpoch : before.epoch
  return { epoch: assignmentEpoch, previousEpoch, assigned, revoking: noHoldings, target: before.target }
}

/** A member that is revoking does not move on, but is told at once to give up the topics that it no longer subscribes to. */
export const revokeAlso = (before: Assignment, isUnwanted: (key: PartitionKey) => boolean): Assignment => {
  const unwanted = [...before.assigned].filter(([key]) => isUnwanted(key))
  if (unwanted.length === 0) return before
  const assigned = new Map([...before.assigned].filter(([key]) => !isUnwanted(key)))
  return { ...before, assigned, revoking: new Map([...before.revoking, ...unwanted]) }
}
