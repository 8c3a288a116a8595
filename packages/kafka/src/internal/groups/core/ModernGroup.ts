/**
 * A group whose partitions the broker assigns: a consumer group of KIP-848 or a share group of KIP-932. Pure: time and topics are given,
 * and every change is an event (`takeEvents`) that must be durable before the answer is sent.
 *
 * Invariants
 * - In a consumer group no partition is assigned to a member while another may still own it.
 * - `tick` is to be called at `wakeMs`; calling it earlier changes nothing.
 */
import type { GroupError, GroupLimits, MemberIdentity } from "../../../groups/core/GroupMessages.js"
import { limits as fixedLimits } from "../../limits.js"
import { limitNames } from "./limitNames.js"
import { type Assignor, consumerAssignors, simple } from "./assignors.js"
import {
  type Assignment,
  type Epochs,
  type GroupEvent,
  GroupState,
  type ModernType,
  noHoldings,
  type Subscription,
  subscriptionBytes,
  unassigned
} from "./GroupState.js"
import {
  type HeartbeatRequest,
  type HeartbeatResult,
  isSameList,
  isSameSubscription,
  memberEpochs,
  type Refusal,
  readsTheSame,
  refusal,
  subscriptionAfter
} from "./Heartbeat.js"
import { type GroupTopic, type GroupTopics, type PartitionKey, topicIdOfKey } from "./PartitionKey.js"
import { isReconciled, reconcile, revokeAlso } from "./reconcile.js"

export type ModernState = "empty" | "assigning" | "reconciling" | "stable"

/** A group of more members, or more work, computes its targets once in `assignmentIntervalMs`, so that many joins cost one computation. */
const promptMembersMax = 100
const promptUnitsMax = 100_000
const assignmentIntervalMs = 1000
/** Work units, as of a connection's budget, for each partition and each topic of a member. */
const entryUnits = 4
const stepsPerUnit = 16

const partitionsIn = (topics: ReadonlyArray<GroupTopic | undefined>): number =>
  topics.reduce((sum, topic) => sum + (topic?.partitions ?? 0), 0)

/** The members of a share group can have the same partition. */
const distinctCountOf = (members: ReadonlyArray<{ readonly current: ReadonlyArray<PartitionKey> }>): number =>
  new Set(members.flatMap(({ current }) => current)).size

type ModernLimits = Pick<GroupLimits, "membersPerGroupMax" | "partitionsPerGroupMax">

const partitionsMaxOf = (limits: ModernLimits): number => limits.partitionsPerGroupMax ?? fixedLimits.groupPartitionsMax

const tooManyPartitions = (limits: ModernLimits): Refusal =>
  refusal(
    "groupMaxSizeReached",
    `the topics of the group would have more than ${partitionsMaxOf(limits)} partitions: see ${limitNames.partitions}`
  )

export class ModernGroup {
  wakeMs = Number.POSITIVE_INFINITY
  private readonly sessionDueById = new Map<string, number>()
  /** Until when a member must have revoked, or a classic one have joined or synced. */
  private readonly stepDueById = new Map<string, number>()
  private events: Array<GroupEvent> = []
  /** The subscribed topics as the targets know them, and the list that they were last compared with. */
  private assignedTopics: ReadonlyMap<string, GroupTopic | undefined> | undefined
  private comparedList: ReadonlyArray<GroupTopic> | undefined
  private assignedAtMs = Number.NEGATIVE_INFINITY
  private assignedUnits = 0
  private untakenUnits = 0

  /** `state` has its epochs. Its members have a session from now on. */
  constructor(
    readonly groupId: string,
    readonly state: GroupState,
    private readonly limits: ModernLimits,
    readonly topics: GroupTopics,
    nowMs: number
  ) {
    for (const [memberId, { rebalanceTimeoutMs }] of state.subscriptionsById) {
      this.touch(memberId, nowMs)
      if (state.assignmentOf(memberId).revoking.size > 0) this.expectStep(memberId, nowMs + rebalanceTimeoutMs)
    }
    for (const memberId of [...state.assignmentsById.keys()]) {
      if (!state.subscriptionsById.has(memberId)) this.emit({ kind: "assignment", memberId, value: undefined })
    }
  }

  static begin(groupId: string, epochs: Epochs, limits: ModernGroup["limits"], topics: GroupTopics): ModernGroup {
    const group = new ModernGroup(groupId, new GroupState(), limits, topics, 0)
    group.emit({ kind: "epochs", value: epochs })
    return group
  }

  get epochs(): Epochs {
    return this.state.epochs as Epochs
  }

  get type(): ModernType {
    return this.epochs.type
  }

  get size(): number {
    return this.state.subscriptionsById.size
  }

  standing(): ModernState {
    const { assignmentEpoch, epoch, type } = this.epochs
    if (this.size === 0) return "empty"
    if (type === "share") return "stable"
    if (epoch > assignmentEpoch) return "assigning"
    const ids = [...this.state.subscriptionsById.keys()]
    return ids.every((id) => isReconciled(this.state.assignmentOf(id), assignmentEpoch)) ? "stable" : "reconciling"
  }

  /** The one that most members ask for. */
  assignorName(): string {
    if (this.type === "share") return "simple"
    const members = [...this.state.subscriptionsById.values()]
    const votesFor = (name: string) => members.filter(({ assignor }) => assignor === name).length
    return [...consumerAssignors.keys()].reduce((best, name) => (votesFor(name) > votesFor(best) ? name : best))
  }

  topicNames(): ReadonlySet<string> {
    const names = new Set<string>()
    for (const { matchedNames, topicNames } of this.state.subscriptionsById.values()) {
      for (const name of topicNames) names.add(name)
      for (const name of matchedNames) names.add(name)
    }
    return names
  }

  takeEvents(): ReadonlyArray<GroupEvent> {
    const { events } = this
    if (events.length > 0) this.events = []
    return events
  }

  /** The work of the assignments since the last call. */
  takeWorkUnits(): number {
    const { untakenUnits } = this
    this.untakenUnits = 0
    return untakenUnits
  }

  /** `roomBytes`: what the group may still grow by. */
  heartbeat(request: HeartbeatRequest, nowMs: number, roomBytes: number): HeartbeatResult | Refusal {
    const { epoch, instanceId, memberId, owned } = request
    const { state } = this
    const formerId = (instanceId === undefined ? undefined : state.idsByInstance.get(instanceId)) ?? memberId
    const former = state.subscriptionsById.get(formerId)
    if (epoch !== memberEpochs.join) {
      const problem = this.identityProblem(request) ?? (epoch > 0 ? this.epochProblem(request) : undefined)
      if (problem !== undefined) return problem
      if (epoch < 0) return this.leave(request, nowMs)
    } else if (
      formerId !== memberId &&
      former?.protocols === undefined &&
      state.assignmentOf(formerId).epoch !== memberEpochs.away
    ) {
      return refusal("unreleasedInstanceId", `member ${formerId} still uses the instance id ${instanceId}`)
    }
    const subscription = subscriptionAfter(former, request)
    const before = state.assignmentOf(memberId)
    const problem = this.admit(memberId, formerId, subscription, roomBytes)
    if (problem !== undefined) return problem
    const after = this.advance(memberId, owned, nowMs)
    if (after === undefined) return tooManyPartitions(this.limits)
    if (after.revoking.size === 0) this.stepDueById.delete(memberId)
    else if (after.revoking !== before.revoking) this.expectStep(memberId, nowMs + subscription.rebalanceTimeoutMs)
    const isChanged = after.assigned !== before.assigned && !isSameList([...after.assigned.keys()], [...before.assigned.keys()])
    // A member that missed an answer names an old epoch, or sends all its fields again.
    const isTold = isChanged || request.isFull || epoch === memberEpochs.join || epoch !== before.epoch
    return { memberId, epoch: after.epoch, assigned: isTold ? [...after.assigned.keys()] : undefined }
  }

  /** Adds or updates a member. A static one takes the place and the partitions of `formerId`. */
  admit(memberId: string, formerId: string, subscription: Subscription, roomBytes: number): Refusal | undefined {
    const { state } = this
    const former = state.subscriptionsById.get(formerId)
    if (former !== undefined && formerId === memberId && isSameSubscription(former, subscription)) return undefined
    if (former === undefined && this.size >= this.limits.membersPerGroupMax) {
      return refusal("groupMaxSizeReached", `the group has ${this.size} members, which is the limit: see ${limitNames.members}`)
    }
    if (subscriptionBytes(memberId, subscription) - subscriptionBytes(formerId, former) > Math.max(roomBytes, 0)) {
      return refusal("groupMaxSizeReached", `the group has no memory left for this subscription: see ${limitNames.memory}`)
    }
    if (formerId !== memberId && state.subscriptionsById.has(memberId)) {
      return refusal("fencedInstanceId", `member ${memberId} is in the group under another instance id`)
    }
    if (former === undefined || !readsTheSame(former, subscription)) this.bump()
    if (formerId !== memberId) {
      const inherited = state.assignmentOf(formerId)
      this.drop(formerId)
      this.emit({ kind: "assignment", memberId, value: { ...inherited, epoch: 0, previousEpoch: 0 } })
    }
    this.emit({ kind: "subscription", memberId, value: subscription })
    return undefined
  }

  /** Renews a member's session, brings the targets up to date and moves the member towards its own. undefined: it was removed for the limit of partitions. */
  advance(memberId: string, owned: ReadonlySet<PartitionKey> | undefined, nowMs: number): Assignment | undefined {
    this.touch(memberId, nowMs)
    this.assign(nowMs)
    if (!this.state.subscriptionsById.has(memberId)) return undefined
    const before = this.state.assignmentOf(memberId)
    let after =
      this.type === "share"
        ? reconcile(before, this.epochs.assignmentEpoch, new Set(), () => false)
        : reconcile(before, this.epochs.assignmentEpoch, owned, (key) => this.state.isHeld(key))
    if (after.revoking.size > 0) {
      const { matchedNames = [], topicNames = [] } = this.state.subscriptionsById.get(memberId) ?? {}
      const topicIds = new Set([...topicNames, ...matchedNames].map((name) => this.topics.get(name)?.topicId))
      after = revokeAlso(after, (key) => !topicIds.has(topicIdOfKey(key)))
    }
    if (after !== before) this.emit({ kind: "assignment", memberId, value: after })
    return after
  }

  identityProblem({ instanceId, memberId }: MemberIdentity): Refusal | undefined {
    const expectedId = instanceId === undefined ? memberId : this.state.idsByInstance.get(instanceId)
    if (expectedId === undefined) return refusal("unknownMemberId", `no member has the instance id ${instanceId}`)
    if (expectedId !== memberId) return refusal("fencedInstanceId", `member ${expectedId} has the instance id ${instanceId} now`)
    return this.state.subscriptionsById.has(memberId) ? undefined : refusal("unknownMemberId", `${memberId} is not a member`)
  }

  /** Why these offsets may not be committed. An older epoch may commit the partitions that the member has held since (KIP-1251). */
  commitProblem(memberId: string, epoch: number, keys: () => ReadonlyArray<PartitionKey>): GroupError | undefined {
    if (this.type === "share") return "groupIdNotFound"
    if (epoch < 0 && this.size === 0) return undefined
    const subscription = this.state.subscriptionsById.get(memberId)
    if (subscription === undefined) return "unknownMemberId"
    const { assigned, epoch: current, revoking } = this.state.assignmentOf(memberId)
    const isHeldSince = (key: PartitionKey) => (assigned.get(key) ?? revoking.get(key) ?? Number.POSITIVE_INFINITY) <= epoch
    if (epoch === current) return undefined
    // Without offsets the request only asks whether the member is current.
    if (epoch < current && keys().length > 0 && keys().every(isHeldSince)) return undefined
    return subscription.protocols === undefined ? "staleMemberEpoch" : "illegalGeneration"
  }

  /** Why a member may not fetch offsets. A client that names no member may. */
  fetchProblem(memberId: string | undefined, epoch: number): GroupError | undefined {
    if (this.type === "share") return "groupIdNotFound"
    if (memberId === undefined && epoch < 0) return undefined
    const subscription = this.state.subscriptionsById.get(memberId ?? "")
    if (subscription === undefined) return "unknownMemberId"
    if (epoch === this.state.assignmentOf(memberId ?? "").epoch) return undefined
    return subscription.protocols === undefined ? "staleMemberEpoch" : "illegalGeneration"
  }

  remove(memberId: string): void {
    this.bump()
    this.drop(memberId)
  }

  /** Removes all that is stored of the group. */
  dissolve(): void {
    for (const memberId of [...this.state.subscriptionsById.keys()]) this.drop(memberId)
    this.emit({ kind: "epochs", value: undefined })
  }

  /** Removes the members that were silent, or slow to revoke, for too long. */
  tick(nowMs: number): void {
    if (nowMs < this.wakeMs) return
    this.wakeMs = Number.POSITIVE_INFINITY
    for (const [memberId, sessionDueMs] of [...this.sessionDueById]) {
      const dueMs = Math.min(sessionDueMs, this.stepDueById.get(memberId) ?? sessionDueMs)
      if (dueMs <= nowMs) this.remove(memberId)
      else this.wake(dueMs)
    }
  }

  touch(memberId: string, nowMs: number): void {
    this.sessionDueById.set(memberId, this.wake(nowMs + (this.state.subscriptionsById.get(memberId)?.sessionTimeoutMs ?? 0)))
  }

  /** undefined: nothing is expected of it. */
  expectStep(memberId: string, dueMs: number | undefined): void {
    if (dueMs === undefined) this.stepDueById.delete(memberId)
    else this.stepDueById.set(memberId, this.wake(dueMs))
  }

  isStepExpected(memberId: string): boolean {
    return this.stepDueById.has(memberId)
  }

  emit(event: GroupEvent): void {
    this.state.apply(event)
    this.events.push(event)
  }

  private epochProblem({ epoch, memberId, owned }: HeartbeatRequest): Refusal | undefined {
    const { assigned, epoch: current, previousEpoch } = this.state.assignmentOf(memberId)
    const hasMissedAnswer =
      epoch === previousEpoch && (this.type === "share" || (owned !== undefined && [...owned].every((key) => assigned.has(key))))
    if (epoch === current || (epoch < current && hasMissedAnswer)) return undefined
    return refusal(
      "fencedMemberEpoch",
      `the member's epoch is ${current}, not ${epoch}: it must drop its partitions and join again`
    )
  }

  private leave({ epoch, memberId }: HeartbeatRequest, nowMs: number): HeartbeatResult {
    if (epoch === memberEpochs.leave) this.remove(memberId)
    else {
      // A static member keeps its partitions until its session ends.
      const { assigned, target } = this.state.assignmentOf(memberId)
      const kept = new Map([...assigned.keys()].map((key) => [key, 0]))
      this.emit({ kind: "assignment", memberId, value: { ...unassigned, epoch, assigned: kept, revoking: noHoldings, target } })
      this.stepDueById.delete(memberId)
      this.touch(memberId, nowMs)
    }
    return { memberId, epoch, assigned: undefined }
  }

  private drop(memberId: string): void {
    this.emit({ kind: "subscription", memberId, value: undefined })
    this.emit({ kind: "assignment", memberId, value: undefined })
    this.sessionDueById.delete(memberId)
    this.stepDueById.delete(memberId)
  }

  private bump(): void {
    this.emit({ kind: "epochs", value: { ...this.epochs, epoch: this.epochs.epoch + 1 } })
  }

  private haveTopicsChanged(): boolean {
    if (this.assignedTopics === undefined) return true
    if (this.comparedList === this.topics.list()) return false
    for (const [name, before] of this.assignedTopics) {
      const topic = this.topics.get(name)
      if (topic?.topicId !== before?.topicId || topic?.partitions !== before?.partitions) return true
    }
    this.comparedList = this.topics.list()
    return false
  }

  /** After a restart the targets are computed again. The epoch only rises if that changes one. With too many partitions, the member that reads the most is removed instead. */
  private assign(nowMs: number): void {
    const isBumped = this.epochs.epoch > this.epochs.assignmentEpoch
    if (!isBumped && !this.haveTopicsChanged()) return
    const isLarge = this.size > promptMembersMax || this.assignedUnits > promptUnitsMax
    if (isLarge && nowMs - this.assignedAtMs < assignmentIntervalMs) return
    this.assignedAtMs = nowMs
    const topicsByName = new Map([...this.topicNames()].map((name) => [name, this.topics.get(name)]))
    const members = Array.from(this.state.subscriptionsById, ([memberId, { instanceId, matchedNames, topicNames }]) => ({
      memberId,
      instanceId,
      topics: [...new Set([...topicNames, ...matchedNames])].flatMap((name) => topicsByName.get(name) ?? []),
      current: this.state.assignmentOf(memberId).target
    }))
    const partitions = partitionsIn([...topicsByName.values()])
    const entries = members.reduce((sum, { topics }) => sum + topics.length, topicsByName.size)
    const assignor = this.type === "share" ? simple : (consumerAssignors.get(this.assignorName()) as Assignor)
    // A run makes progress only with more steps than the members have topics.
    const stepsMax = Math.max(fixedLimits.assignorStepsMax, 4 * entries)
    const budget = { stepsLeft: stepsMax }
    // A restart is no rebalance: the group keeps the partitions that it has, even if the limit has been lowered since.
    const isOverLimit = partitions > partitionsMaxOf(this.limits) && (isBumped || partitions > distinctCountOf(members))
    const targets = isOverLimit ? undefined : assignor(members, budget)
    const steps = stepsMax - budget.stepsLeft
    this.assignedUnits = entryUnits * (entries + (targets === undefined ? 0 : partitions)) + Math.ceil(steps / stepsPerUnit)
    this.untakenUnits += this.assignedUnits
    // What is unfinished counts as changed.
    this.assignedTopics = targets === undefined || budget.stepsLeft < 0 ? undefined : topicsByName
    if (targets === undefined) {
      const counts = members.map(({ topics }) => partitionsIn(topics))
      return this.remove(members[counts.lastIndexOf(counts.reduce((most, count) => Math.max(most, count)))].memberId)
    }
    const changed = members.flatMap(({ current, memberId }, at) => {
      const target = targets[at] ?? []
      return isSameList(current, target) ? [] : [{ memberId, target }]
    })
    if (!isBumped && changed.length === 0) return
    if (!isBumped) this.bump()
    for (const { memberId, target } of changed) {
      this.emit({ kind: "assignment", memberId, value: { ...this.state.assignmentOf(memberId), target } })
    }
    this.emit({ kind: "epochs", value: { ...this.epochs, assignmentEpoch: this.epochs.epoch } })
  }

  private wake(atMs: number): number {
    if (atMs < this.wakeMs) this.wakeMs = atMs
    return atMs
  }
}
