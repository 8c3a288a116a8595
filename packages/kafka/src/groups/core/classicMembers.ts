/**
 * Classic members in a consumer group of KIP-848, so that a group can change its protocol one member at a time. The broker is their leader:
 * a join reconciles the member, a sync returns its assignment, and a heartbeat asks for a join when there is a next step.
 */
import type { ClassicGroup } from "./ClassicGroup.js"
import { metadataOf } from "./GroupMembers.js"
import {
  type GroupError,
  type JoinRequest,
  type JoinResult,
  joinRefused,
  type MemberIdentity,
  type MemberProtocol,
  noBytes,
  type SyncRequest,
  type SyncResult,
  syncRefused
} from "./GroupMessages.js"
import { isStorable, type StoredGroup } from "./GroupRecords.js"
import { limits as fixedLimits } from "../../limits.js"
import { type DecodingWork, encodeAssignment, keysOf, readAssignment, readSubscription } from "./ConsumerProtocol.js"
import type { Subscription } from "./GroupState.js"
import { Holdings, noHoldings } from "./Holdings.js"
import { type Refusal, refusal, sortedNames } from "./Heartbeat.js"
import { limitNames } from "./limitNames.js"
import { ModernGroup } from "./ModernGroup.js"
import { type GroupTopics, sortedKeys } from "./PartitionKey.js"

const protocolType = "consumer"
const tooManyElements = `more than ${fixedLimits.classicMemberElementsMax} topics and partitions`

type ClassicMember = Pick<
  JoinRequest,
  "clientHost" | "clientId" | "instanceId" | "protocols" | "rebalanceTimeoutMs" | "sessionTimeoutMs"
>

const parse = (member: ClassicMember, metadata: Buffer, work?: DecodingWork) => {
  const read = readSubscription(metadata, work)
  if (read === undefined || ![read.rackId ?? "", ...read.topics].every(isStorable)) return undefined
  const { clientHost, clientId, instanceId, protocols, rebalanceTimeoutMs, sessionTimeoutMs } = member
  const subscription: Subscription = {
    instanceId,
    rackId: read.rackId || undefined,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    sessionTimeoutMs,
    topicNames: sortedNames(read.topics),
    pattern: undefined,
    matchedNames: [],
    assignor: undefined,
    protocols
  }
  return { subscription, owned: read.ownedPartitions }
}

/** The first of `protocols` that all classic members know. */
const commonProtocol = ({ state }: ModernGroup, protocols: ReadonlyArray<MemberProtocol>): MemberProtocol | undefined => {
  const members = [...state.subscriptionsById.values()]
  return protocols.find(({ name }) => members.every((member) => member.protocols?.some((one) => one.name === name) ?? true))
}

const assignmentBytesOf = (group: ModernGroup, memberId: string, { protocols, topicNames }: Subscription): Buffer =>
  encodeAssignment(
    group.state.assignmentOf(memberId).assigned.keys,
    topicNames,
    group.topics,
    protocols?.[0]?.metadata ?? noBytes
  )

export const joinClassic = (group: ModernGroup, request: JoinRequest, nowMs: number, roomBytes: number): JoinResult => {
  const { instanceId, newMemberId, protocols } = request
  const refuse = (error: GroupError, limit?: string): JoinResult => ({ ...joinRefused(error, request.memberId), limit })
  const [first] = protocols
  const isCompatible = group.type === "consumer" && request.protocolType === protocolType && commonProtocol(group, protocols)
  const work: DecodingWork = { elements: 0 }
  const parsed = isCompatible && first !== undefined ? parse(request, first.metadata, work) : undefined
  if (work.isOverLimit === true) return refuse("groupMaxSizeReached", `a classic member lists ${tooManyElements}`)
  if (parsed === undefined) return refuse("inconsistentGroupProtocol")
  if (request.memberId === "" && instanceId === undefined && request.takesMemberId)
    return joinRefused("memberIdRequired", newMemberId)
  const memberId = request.memberId || newMemberId
  const problem = request.memberId !== "" && instanceId !== undefined ? group.identityProblem(request) : undefined
  const formerId = (instanceId === undefined ? undefined : group.state.idsByInstance.get(instanceId)) ?? memberId
  const refused = problem ?? group.admit(memberId, formerId, parsed.subscription, roomBytes)
  if (refused !== undefined) return refuse(refused.error, refused.error === "groupMaxSizeReached" ? refused.message : undefined)
  const epoch = group.advance(memberId, new Set(keysOf(parsed.owned, group.topics)), nowMs)?.epoch
  if (epoch === undefined) return refuse("groupMaxSizeReached", limitNames.partitions)
  group.expectStep(memberId, nowMs + request.rebalanceTimeoutMs)
  const leading = { leaderId: "", skipAssignment: false, members: [] }
  return { error: undefined, memberId, generation: epoch, protocolType, protocolName: first?.name, ...leading }
}

const memberOf = (group: ModernGroup, request: MemberIdentity & { readonly generation: number }): Subscription | GroupError => {
  const subscription = group.state.subscriptionsById.get(request.memberId)
  const error = group.identityProblem(request)?.error
  if (error !== undefined || subscription?.protocols === undefined) return error ?? "unknownMemberId"
  return request.generation === group.state.assignmentOf(request.memberId).epoch ? subscription : "illegalGeneration"
}

export const syncClassic = (group: ModernGroup, request: SyncRequest, nowMs: number): SyncResult => {
  const { memberId } = request
  const member = memberOf(group, request)
  if (typeof member === "string") return syncRefused(member)
  const protocolName = member.protocols?.[0]?.name
  if ((request.protocolType ?? protocolType) !== protocolType || (request.protocolName ?? protocolName) !== protocolName) {
    return syncRefused("inconsistentGroupProtocol")
  }
  const { epoch, revoking } = group.state.assignmentOf(memberId)
  if (group.epochs.assignmentEpoch > epoch && revoking.size === 0) return syncRefused("rebalanceInProgress")
  group.touch(memberId, nowMs)
  group.expectStep(memberId, undefined)
  return { error: undefined, protocolType, protocolName, assignment: assignmentBytesOf(group, memberId, member) }
}

export const heartbeatClassic = (
  group: ModernGroup,
  request: MemberIdentity & { readonly generation: number },
  nowMs: number
): GroupError | undefined => {
  const { memberId } = request
  const member = memberOf(group, request)
  if (typeof member === "string") return member
  group.touch(memberId, nowMs)
  const { assigned, epoch, revoking, target } = group.state.assignmentOf(memberId)
  const missing = target.filter((key) => !assigned.has(key))
  const canTakeAll = missing.length > 0 && !missing.some((key) => group.state.isHeld(key))
  if (epoch >= group.epochs.epoch && revoking.size === 0 && !canTakeAll) return undefined
  if (!group.isStepExpected(memberId)) group.expectStep(memberId, nowMs + member.rebalanceTimeoutMs)
  return "rebalanceInProgress"
}

/** Operators also remove members of the new protocol this way, and may name a static one without its id. */
export const leaveClassic = (group: ModernGroup, { instanceId, memberId: given }: MemberIdentity): GroupError | undefined => {
  if (group.type === "share") return "unknownMemberId"
  const memberId = given === "" && instanceId !== undefined ? (group.state.idsByInstance.get(instanceId) ?? "") : given
  const error = group.identityProblem({ memberId, instanceId })?.error
  if (error === undefined) group.remove(memberId)
  return error
}

/**
 * The members of a classic group with what they own. One that has not been in a generation yet joins again. The conversion must happen in one
 * turn, so a group that needs too much decoding is refused.
 */
export const upgrade = (
  classic: ClassicGroup,
  limits: { readonly membersPerGroupMax: number },
  topics: GroupTopics,
  nowMs: number,
  work: DecodingWork = { elements: 0 }
): ModernGroup | Refusal => {
  const cannot = (why: string) => refusal("groupIdNotFound", `the classic group cannot become a consumer group: ${why}`)
  if (classic.protocolType !== protocolType) return cannot(`its protocol type is ${classic.protocolType}`)
  const epoch = classic.generation
  const group = ModernGroup.begin(classic.groupId, { type: "consumer", epoch, assignmentEpoch: epoch }, limits, topics)
  for (const member of classic.members.all()) {
    if (member.isNew) continue
    const { memberId } = member
    const chosen = metadataOf(member, classic.protocolName)
    const first = member.protocols[0]?.metadata ?? noBytes
    const used = chosen.length > 0 ? chosen : first
    const parsed = used === first || readSubscription(first, work) ? parse(member, used, work) : undefined
    const assignment =
      member.assignment.length === 0 ? { assignedPartitions: [], userData: null } : readAssignment(member.assignment, work)
    if (work.elements > fixedLimits.upgradeElementsMax)
      return cannot(`its members list more than ${fixedLimits.upgradeElementsMax} topics and partitions; stop some of them first`)
    if (work.isOverLimit === true) return cannot(`member ${memberId} lists ${tooManyElements}; add members or stop it first`)
    if (parsed === undefined || assignment === undefined) return cannot(`member ${memberId} does not use the consumer's formats`)
    if ((assignment.userData?.length ?? 0) > 0) return cannot("its assignor sends user data")
    const target = sortedKeys(new Set(keysOf(assignment.assignedPartitions, topics)))
    const assigned = Holdings.since(epoch, target)
    group.emit({ kind: "subscription", memberId, value: parsed.subscription })
    group.emit({ kind: "assignment", memberId, value: { epoch, previousEpoch: epoch, assigned, revoking: noHoldings, target } })
    group.touch(memberId, nowMs)
  }
  return group
}

/** A group of classic members alone. It has no leader, so it rebalances as soon as it is restored. */
export const downgrade = (group: ModernGroup): StoredGroup => {
  const members = [...group.state.subscriptionsById]
  const protocolName = commonProtocol(group, members[0]?.[1].protocols ?? [])?.name
  return {
    protocolType,
    generation: members.reduce((newest, [memberId]) => Math.max(newest, group.state.assignmentOf(memberId).epoch), 0),
    protocolName,
    leaderId: undefined,
    members: members.map(([memberId, member]) => ({
      ...member,
      memberId,
      metadata: member.protocols?.find(({ name }) => name === protocolName)?.metadata ?? noBytes,
      assignment: assignmentBytesOf(group, memberId, member)
    }))
  }
}
