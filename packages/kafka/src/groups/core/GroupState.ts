/**
 * The state of a group whose partitions the broker assigns, as a fold over its events.
 *
 * Each event replaces one key of the log, and events of different keys commute. So the compacted log is its own snapshot.
 */
import { entryBytes } from "./groupBytes.js"
import type { MemberProtocol } from "./GroupMessages.js"
import { HolderCounts } from "./HolderCounts.js"
import { type Holdings, noHoldings } from "./Holdings.js"
import type { PartitionKey } from "./PartitionKey.js"

export type ModernType = "consumer" | "share"

export interface Epochs {
  readonly type: ModernType
  /** Rises when members, their subscriptions or their topics change. */
  readonly epoch: number
  /** The epoch for which the targets were computed. */
  readonly assignmentEpoch: number
}

/** What a member has said of itself. */
export interface Subscription {
  readonly instanceId: string | undefined
  readonly rackId: string | undefined
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  readonly topicNames: ReadonlyArray<string>
  readonly pattern: string | undefined
  /** The topics that its pattern matches and that it may read. */
  readonly matchedNames: ReadonlyArray<string>
  readonly assignor: string | undefined
  /** Of a member that uses JoinGroup and SyncGroup. */
  readonly protocols: ReadonlyArray<MemberProtocol> | undefined
}

export interface Assignment {
  readonly epoch: number
  readonly previousEpoch: number
  readonly assigned: Holdings
  /** It was told to give these up, and has not confirmed that. */
  readonly revoking: Holdings
  /** Sorted. */
  readonly target: ReadonlyArray<PartitionKey>
}

/** An undefined value removes the key. */
export type GroupEvent =
  | { readonly kind: "epochs"; readonly value: Epochs | undefined }
  | { readonly kind: "subscription"; readonly memberId: string; readonly value: Subscription | undefined }
  | { readonly kind: "assignment"; readonly memberId: string; readonly value: Assignment | undefined }

export const unassigned: Assignment = { epoch: 0, previousEpoch: -1, assigned: noHoldings, revoking: noHoldings, target: [] }

/** The partitions that a member may still own, sorted. */
export const heldKeys = ({ assigned, revoking }: Assignment): ReadonlyArray<PartitionKey> => assigned.union(revoking).keys

const nameBytes = 32
const partitionBytes = 48

export const subscriptionBytes = (memberId: string, subscription: Subscription | undefined): number => {
  if (subscription === undefined) return 0
  const { clientId, instanceId = "", matchedNames, pattern = "", protocols = [], rackId = "", topicNames } = subscription
  let bytes = 4 * entryBytes + memberId.length + clientId.length + instanceId.length + rackId.length + pattern.length
  for (const names of [topicNames, matchedNames]) for (const name of names) bytes += nameBytes + name.length
  for (const { metadata, name } of protocols) bytes += entryBytes + name.length + metadata.length
  return bytes
}

const assignmentBytes = ({ assigned, revoking, target }: Assignment): number =>
  partitionBytes * (assigned.size + revoking.size) + 8 * target.length

export class GroupState {
  epochs: Epochs | undefined
  readonly subscriptionsById = new Map<string, Subscription>()
  readonly assignmentsById = new Map<string, Assignment>()
  readonly idsByInstance = new Map<string, string>()
  classicCount = 0
  sizeBytes = 0
  /** How many members hold a partition. In a consumer group that is one, unless only a part of a write reached the log. */
  private holders: HolderCounts | undefined = undefined

  assignmentOf(memberId: string): Assignment {
    return this.assignmentsById.get(memberId) ?? unassigned
  }

  /** The holders are counted from the first call on. A share group never asks. */
  isHeld(key: PartitionKey): boolean {
    if (this.holders === undefined) {
      this.holders = new HolderCounts()
      for (const assignment of this.assignmentsById.values()) this.holders.replace([], heldKeys(assignment))
    }
    return this.holders.has(key)
  }

  apply(event: GroupEvent): void {
    if (event.kind === "epochs") this.epochs = event.value
    else if (event.kind === "subscription") this.subscribe(event.memberId, event.value)
    else this.assign(event.memberId, event.value)
  }

  /** The event that gives the key of another its present value. */
  current(event: GroupEvent): GroupEvent {
    if (event.kind === "epochs") return { ...event, value: this.epochs }
    if (event.kind === "subscription") return { ...event, value: this.subscriptionsById.get(event.memberId) }
    return { ...event, value: this.assignmentsById.get(event.memberId) }
  }

  private subscribe(memberId: string, after: Subscription | undefined): void {
    const before = this.subscriptionsById.get(memberId)
    this.sizeBytes += subscriptionBytes(memberId, after) - subscriptionBytes(memberId, before)
    this.classicCount += Number(after?.protocols !== undefined) - Number(before?.protocols !== undefined)
    if (before?.instanceId !== undefined && this.idsByInstance.get(before.instanceId) === memberId) {
      this.idsByInstance.delete(before.instanceId)
    }
    if (after?.instanceId !== undefined) this.idsByInstance.set(after.instanceId, memberId)
    if (after === undefined) this.subscriptionsById.delete(memberId)
    else this.subscriptionsById.set(memberId, after)
  }

  private assign(memberId: string, after: Assignment | undefined): void {
    const [before, next] = [this.assignmentOf(memberId), after ?? unassigned]
    this.sizeBytes += assignmentBytes(next) - assignmentBytes(before)
    this.countHolders(before, next)
    if (after === undefined) this.assignmentsById.delete(memberId)
    else this.assignmentsById.set(memberId, after)
  }

  private countHolders(before: Assignment, after: Assignment): void {
    // A member that confirms a revocation keeps its assigned partitions, so they need no comparison.
    if (before.assigned === after.assigned) this.holders?.replace(before.revoking.keys, after.revoking.keys)
    else this.holders?.replace(heldKeys(before), heldKeys(after))
  }
}
