/**
 * The one request of members whose partitions the broker assigns, and what it changes of their subscription.
 */
import type { GroupError, MemberIdentity } from "./GroupMessages.js"
import { isStorable } from "./GroupRecords.js"
import { consumerAssignors } from "./assignors.js"
import type { ModernType, Subscription } from "./GroupState.js"
import type { PartitionKey } from "./PartitionKey.js"

/** Epochs with a meaning of their own. `away`: a static member leaves, and will return. */
export const memberEpochs = { join: 0, leave: -1, away: -2 } as const

/** A field that is undefined has not changed since the last heartbeat. */
export interface HeartbeatRequest extends MemberIdentity {
  readonly type: ModernType
  readonly epoch: number
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  /** It has all fields, so the answer has the assignment. */
  readonly isFull: boolean
  readonly rackId?: string | undefined
  readonly rebalanceTimeoutMs?: number | undefined
  readonly topicNames?: ReadonlyArray<string> | undefined
  /** Empty: none any more. */
  readonly pattern?: string | undefined
  readonly matchedNames?: ReadonlyArray<string> | undefined
  readonly assignor?: string | undefined
  readonly owned?: ReadonlySet<PartitionKey> | undefined
}

export interface HeartbeatResult {
  readonly memberId: string
  readonly epoch: number
  /** Sorted. undefined: as before. */
  readonly assigned: ReadonlyArray<PartitionKey> | undefined
}

export interface Refusal {
  readonly error: GroupError
  readonly message: string
}

export const refusal = (error: GroupError, message: string): Refusal => ({ error, message })

const fieldProblem = (groupId: string, request: HeartbeatRequest): string | undefined => {
  const { clientId, epoch, instanceId, memberId, owned, pattern, rackId, rebalanceTimeoutMs, topicNames, type } = request
  const names = { "group id": groupId, "member id": memberId, "instance id": instanceId, "rack id": rackId }
  for (const [what, name] of Object.entries(names)) if (name?.trim() === "") return `the ${what} is empty`
  const areStorable = (texts: ReadonlyArray<string | undefined>) => texts.every((text = "") => isStorable(text))
  if (!areStorable([...Object.values(names), clientId, pattern]) || !areStorable(topicNames ?? [])) return "a name is too long"
  if (epoch < (type === "share" ? memberEpochs.leave : memberEpochs.away)) return `${epoch} is not a member epoch`
  if (epoch === memberEpochs.away && instanceId === undefined) return "only a static member can leave temporarily"
  if (epoch !== memberEpochs.join) return undefined
  if (type === "share") return (topicNames?.length ?? 0) === 0 ? "the first request must name topics" : undefined
  if (rebalanceTimeoutMs === undefined) return "the first request must have a rebalance timeout"
  if (owned?.size !== 0) return "the first request must have an empty list of partitions"
  return topicNames === undefined && pattern === undefined ? "the first request must name topics or a pattern" : undefined
}

/** What is wrong with the request, whatever the state of its group. */
export const heartbeatProblem = (groupId: string, request: HeartbeatRequest): Refusal | undefined => {
  const problem = fieldProblem(groupId, request)
  if (problem !== undefined) return refusal("invalidRequest", problem)
  if (request.assignor === undefined || consumerAssignors.has(request.assignor)) return undefined
  return refusal("unsupportedAssignor", `the assignors are ${[...consumerAssignors.keys()].join(" and ")}`)
}

export const sortedNames = (names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names.every((name, at) => at === 0 || names[at - 1] < name) ? names : [...new Set(names)].sort()

export const subscriptionAfter = (before: Subscription | undefined, request: HeartbeatRequest): Subscription => {
  const pattern = (request.pattern ?? before?.pattern) || undefined
  return {
    instanceId: request.instanceId ?? before?.instanceId,
    rackId: request.rackId ?? before?.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs ?? before?.rebalanceTimeoutMs ?? 0,
    sessionTimeoutMs: request.sessionTimeoutMs,
    topicNames: request.topicNames === undefined ? (before?.topicNames ?? []) : sortedNames(request.topicNames),
    pattern,
    matchedNames: pattern === undefined ? [] : (request.matchedNames ?? before?.matchedNames ?? []),
    assignor: request.assignor ?? before?.assignor,
    protocols: undefined
  }
}

export const isSameList = <A>(left: ReadonlyArray<A>, right: ReadonlyArray<A>): boolean =>
  left === right || (left.length === right.length && left.every((one, at) => one === right[at]))

/** Whether an assignor would treat both alike. */
export const readsTheSame = (left: Subscription, right: Subscription): boolean =>
  left.assignor === right.assignor &&
  left.pattern === right.pattern &&
  isSameList(left.topicNames, right.topicNames) &&
  isSameList(left.matchedNames, right.matchedNames)

const plainFields = [
  "instanceId",
  "rackId",
  "clientId",
  "clientHost",
  "rebalanceTimeoutMs",
  "sessionTimeoutMs",
  "protocols"
] as const

export const isSameSubscription = (left: Subscription, right: Subscription): boolean =>
  readsTheSame(left, right) && plainFields.every((field) => left[field] === right[field])
