/**
 * A group whose partitions the broker assigns: a consumer group of KIP-848 or a share group of KIP-932. Pure: time and topics are given,
 * and every change is an event (`takeEvents`) that must be durable before the answer is sent.
 *
 * Invariants
 * - In a consumer group no partition is assigned to a member while another may still own it.
 * - A large group computes its targets in steps (`continueAssignment`), and its members keep the old ones meanwhile. A run always ends, with
 *   the targets of the epoch in which it began. Nothing of it is stored before that.
 * - `tick` is to be called at `wakeMs`; calling it earlier changes nothing.
 */
import { objectIdOf } from "@effectmq/runtime/memory/ObjectIds"
import type { GroupError, MemberIdentity } from "./GroupMessages.js"
import type { GroupLimits } from "../../options/GroupCoordinatorLimits.js"
import { limits as fixedLimits } from "../../limits.js"
import { limitNames } from "./limitNames.js"
import { AssignmentRun, isSameTopic, type TopicsByName } from "./AssignmentRun.js"
import { type Assignor, consumerAssignors, simple } from "./assignors.js"
import {
  type Assignment,
  type Epochs,
  type GroupEvent,
  GroupState,
  type ModernType,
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
import { Holdings, noHoldings } from "./Holdings.js"
import { type GroupTopics, type PartitionKey, topicIdOfKey } from "./PartitionKey.js"
import { isReconciled, reconcile, revokeAlso } from "./reconcile.js"

export type ModernState = "empty" | "assigning" | "reconciling" | "stable"

/** A group of more members, or more work, computes its targets once in `assignmentIntervalMs`, so that many joins cost one computation. */
const promptMembersMax = 100
const promptUnitsMax = 100_000
const assignmentIntervalMs = 1000
/** A heartbeat compares at most this many topics with those of the targets. It leaves more of them to a run. */
const comparedTopicsMax = 10_000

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
  /** The subscribed topics as the targets know them, and the identity of the list that they were last compared with. */
  private assignedTopics: TopicsByName | undefined
  private comparedList = 0
  private run: AssignmentRun | undefined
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

  /** Whether `continueAssignment` is to be called. */
  get isAssigning(): boolean {
    return this.run !== undefined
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
    const namesMax = Math.max(fixedLimits.heartbeatElementsMin, partitionsMaxOf(this.limits))
    if ((request.topicNames?.length ?? 0) > namesMax)
      return refusal("groupMaxSizeReached", `the member names more than ${namesMax} topics: see ${limitNames.partitions}`)
    const subscription = subscriptionAfter(former, request)
    const before = state.assignmentOf(memberId)
    const problem = this.admit(memberId, formerId, subscription, roomBytes)
    if (problem !== undefined) return problem
    const after = this.advance(memberId, owned, nowMs)
    if (after === undefined) return tooManyPartitions(this.limits)
    if (after.revoking.size === 0) this.stepDueById.delete(memberId)
    else if (after.revoking !== before.revoking) this.expectStep(memberId, nowMs + subscription.rebalanceTimeoutMs)
    const isChanged = !isSameList(after.assigned.keys, before.assigned.keys)
    // A member that missed an answer names an old epoch, or sends all its fields again.
    const isTold = isChanged || request.isFull || epoch === memberEpochs.join || epoch !== before.epoch
    return { memberId, epoch: after.epoch, assigned: isTold ? after.assigned.keys : undefined }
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
      this.run?.rename(formerId, memberId)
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
    // A member that has just moved towards a current target has kept only subscribed topics.
    const isCurrent =
      after !== before &&
      this.epochs.epoch === this.epochs.assignmentEpoch &&
      this.comparedList === objectIdOf(this.topics.list())
    if (after.revoking.size > 0 && !isCurrent) {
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
    const isHeldSince = (key: PartitionKey) =>
      (assigned.sinceEpochOf(key) ?? revoking.sinceEpochOf(key) ?? Number.POSITIVE_INFINITY) <= epoch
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

  /** Takes the next step of the assignment. The last one sets the targets. */
  continueAssignment(nowMs: number): void {
    const { run } = this
    if (run?.outcome === undefined) run?.step()
    else this.endAssignment(run, nowMs)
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
      const kept = Holdings.since(0, assigned.keys)
      this.emit({ kind: "assignment", memberId, value: { ...unassigned, epoch, assigned: kept, revoking: noHoldings, target } })
      this.stepDueById.delete(memberId)
      this.touch(memberId, nowMs)
    }
    return { memberId, epoch, assigned: undefined }
  }

  private drop(memberId: string): void {
    this.emit({ kind: "subscription", memberId, value: undefined })
    this.emit({ kind: "assignment", memberId, value: undefined })
    this.run?.forget(memberId)
    this.sessionDueById.delete(memberId)
    this.stepDueById.delete(memberId)
  }

  private bump(): void {
    this.emit({ kind: "epochs", value: { ...this.epochs, epoch: this.epochs.epoch + 1 } })
  }

  private haveTopicsChanged(): boolean {
    if (this.assignedTopics === undefined) return true
    if (this.comparedList === objectIdOf(this.topics.list())) return false
    if (this.assignedTopics.size > comparedTopicsMax) return true
    for (const [name, before] of this.assignedTopics) if (!isSameTopic(before, this.topics.get(name))) return true
    this.comparedList = objectIdOf(this.topics.list())
    return false
  }

  /** After a restart the targets are computed again. The epoch only rises if that changes one. With too many partitions, the member that reads the most is removed instead. */
  private assign(nowMs: number): void {
    const { assignmentEpoch, epoch } = this.epochs
    if (this.run !== undefined || (epoch === assignmentEpoch && !this.haveTopicsChanged())) return
    const isLarge = this.size > promptMembersMax || this.assignedUnits > promptUnitsMax
    if (isLarge && nowMs - this.assignedAtMs < assignmentIntervalMs) return
    const run = new AssignmentRun(this.state, this.topics, {
      assignor: this.type === "share" ? simple : (consumerAssignors.get(this.assignorName()) as Assignor),
      epoch,
      isRebalance: epoch > assignmentEpoch,
      partitionsMax: partitionsMaxOf(this.limits),
      assignedTopics: epoch === assignmentEpoch ? this.assignedTopics : undefined
    })
    run.begin()
    if (run.outcome !== undefined) {
      this.untakenUnits += run.workUnits
      return this.endAssignment(run, nowMs)
    }
    this.run = run
    this.untakenUnits += fixedLimits.assignmentFirstStepUnits
    // Members get the assignment's epoch meanwhile, and to a client 0 means that it has not joined.
    if (assignmentEpoch === 0) this.emit({ kind: "epochs", value: { ...this.epochs, epoch: epoch + 1, assignmentEpoch: 1 } })
  }

  private endAssignment(run: AssignmentRun, nowMs: number): void {
    const { options, outcome } = run
    this.run = undefined
    this.comparedList = objectIdOf(run.list)
    if (outcome === "unchanged") return
    this.assignedAtMs = nowMs
    this.assignedUnits = run.workUnits
    // What is unfinished counts as changed.
    this.assignedTopics = outcome === "assigned" ? run.topicsByName : undefined
    if (outcome === "tooManyPartitions") {
      const memberId = run.largestReader()
      return memberId === undefined ? undefined : this.remove(memberId)
    }
    const changed = [...run.targets()].filter(
      ([memberId, target]) => !isSameList(this.state.assignmentOf(memberId).target, target)
    )
    const isBumped = options.epoch > this.epochs.assignmentEpoch
    if (!isBumped && changed.length === 0) return
    if (!isBumped) this.bump()
    for (const [memberId, target] of changed) {
      this.emit({ kind: "assignment", memberId, value: { ...this.state.assignmentOf(memberId), target } })
    }
    // The group epoch stays ahead by the changes since the snapshot.
    const assignmentEpoch = isBumped ? options.epoch : this.epochs.assignmentEpoch + 1
    this.emit({ kind: "epochs", value: { ...this.epochs, assignmentEpoch } })
  }

  private wake(atMs: number): number {
    if (atMs < this.wakeMs) this.wakeMs = atMs
    return atMs
  }
}
