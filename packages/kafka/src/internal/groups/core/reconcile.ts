/**
 * One step of a member towards its target (KIP-848). It first gives up what is no longer its own, then moves to the target's epoch, and
 * gets each new partition once nobody else holds it.
 */
import { type Assignment, type Holdings, noHoldings } from "./GroupState.js"
import { isAmong, type PartitionKey } from "./PartitionKey.js"

export const isReconciled = ({ assigned, epoch, revoking, target }: Assignment, assignmentEpoch: number): boolean =>
  epoch === assignmentEpoch && revoking.size === 0 && assigned.size === target.length

/** A member that does not say what it owns may own all. */
const ownsAny = (owned: ReadonlySet<PartitionKey> | undefined, holdings: Holdings): boolean =>
  holdings.size > 0 && (owned === undefined || [...holdings.keys()].some((key) => owned.has(key)))

/** Divides a member's partitions into those that it keeps and those that it loses. The map is copied only if it loses some. */
const split = (holdings: Holdings, isLost: (key: PartitionKey) => boolean): readonly [kept: Holdings, lost: Holdings] => {
  if (![...holdings.keys()].some(isLost)) return [holdings, noHoldings]
  const [kept, lost] = [new Map<PartitionKey, number>(), new Map<PartitionKey, number>()]
  holdings.forEach((sinceEpoch, key) => void (isLost(key) ? lost : kept).set(key, sinceEpoch))
  return [kept, lost]
}

const withKeys = (holdings: Holdings, keys: ReadonlyArray<PartitionKey>, sinceEpoch: number): Holdings => {
  const all = new Map(holdings)
  for (const key of keys) all.set(key, sinceEpoch)
  return all
}

/** The same object where nothing changes. */
export const reconcile = (
  before: Assignment,
  assignmentEpoch: number,
  owned: ReadonlySet<PartitionKey> | undefined,
  isHeld: (key: PartitionKey) => boolean
): Assignment => {
  if (isReconciled(before, assignmentEpoch) || ownsAny(owned, before.revoking)) return before
  const { target } = before
  const [kept, revoking] = split(before.assigned, (key) => !isAmong(target, key))
  if (ownsAny(owned, revoking)) return { ...before, assigned: kept, revoking }
  const gained =
    kept.size === target.length ? [] : target.filter((key) => !kept.has(key) && (!isHeld(key) || before.revoking.has(key)))
  const assigned = gained.length === 0 ? kept : withKeys(kept, gained, assignmentEpoch)
  const isSameEpoch = before.epoch === assignmentEpoch
  if (isSameEpoch && before.revoking.size + revoking.size === 0 && assigned.size === before.assigned.size) return before
  const previousEpoch = isSameEpoch ? before.previousEpoch : before.epoch
  return { epoch: assignmentEpoch, previousEpoch, assigned, revoking: noHoldings, target }
}

/** A member that is revoking does not move on, but is told at once to give up the topics that it no longer subscribes to. */
export const revokeAlso = (before: Assignment, isUnwanted: (key: PartitionKey) => boolean): Assignment => {
  const [assigned, unwanted] = split(before.assigned, isUnwanted)
  if (unwanted.size === 0) return before
  return { ...before, assigned, revoking: new Map([...before.revoking, ...unwanted]) }
}
