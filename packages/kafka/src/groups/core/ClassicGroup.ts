/**
 * A classic consumer group: its members join, one of them assigns, all get their part. Pure: time is given, answers and what is to be
 * stored are outputs (`takeOutputs`).
 *
 *     empty -> preparing: members join -> completing: the leader assigns -> stable
 *                ^--------- somebody comes, goes or wants something else ------'
 *
 * Invariants
 * - Every join and sync is answered once. Members get their part only when it is stored.
 * - Nobody is in a generation that did not join it, save static members, who keep their part while they are away.
 * - `tick` is to be called at `wakeMs`; calling it earlier changes nothing.
 */
import { LazyMap, LazySet } from "../../LazyCollections.js"
import {
  type Answer,
  type GroupError,
  type GroupOutput,
  type GroupState,
  type JoinRequest,
  type JoinResult,
  joinRefused,
  type MemberIdentity,
  noBytes,
  type StorePurpose,
  type SyncRequest,
  type SyncResult,
  syncRefused
} from "./GroupMessages.js"
import type { GroupLimits } from "../../options/GroupCoordinatorLimits.js"
import { entryBytes, memberBytes } from "./groupBytes.js"
import { GroupMembers, type Member, metadataOf, offersTheSame } from "./GroupMembers.js"
import type { StoredGroup } from "./GroupRecords.js"
import { joinResultFor, storedGroupOf } from "./GroupViews.js"
import { subscribedTopics, subscriptionCount } from "./Subscription.js"

/** Who joins for the first time cannot send heartbeats: it is taken for gone after this. */
const newMemberTimeoutMs = 300_000
/** Topic names that are decoded at once, of all members together. */
const subscriptionsMax = 250_000

export class ClassicGroup {
  state: GroupState = "empty"
  generation = 0
  protocolType: string | undefined
  protocolName: string | undefined
  /** When `tick` has something to do. */
  wakeMs = Number.POSITIVE_INFINITY
  readonly members = new GroupMembers()
  /** Ids that were given to who has not joined with them yet, and until when they count. */
  private readonly promisedIds = new LazyMap<string, number>()
  /** Members of this generation that have not asked for their part. */
  private readonly unsynced = new LazySet<string>()
  private syncDueMs = Number.POSITIVE_INFINITY
  private joinDueMs = Number.POSITIVE_INFINITY
  /** Of the delay of a group that was empty: what it may still grow by; undefined while it does not wait for that. */
  private delayLeftMs: number | undefined
  private cameDuringDelay = false
  private outputs: Array<GroupOutput> = []

  constructor(
    readonly groupId: string,
    private readonly limits: GroupLimits
  ) {}

  /** As it was stored; its members have a session from now on. */
  static restore(groupId: string, limits: GroupLimits, stored: StoredGroup, nowMs: number): ClassicGroup {
    const group = new ClassicGroup(groupId, limits)
    group.generation = stored.generation
    group.protocolType = stored.protocolType === "" ? undefined : stored.protocolType
    group.protocolName = stored.protocolName
    group.state = stored.members.length === 0 ? "empty" : "stable"
    for (const { assignment, metadata, ...member } of stored.members) {
      group.members.add({
        ...member,
        protocols: [{ name: stored.protocolName ?? "", metadata }],
        assignment,
        joining: undefined,
        syncing: undefined,
        isNew: false,
        expiresMs: group.wake(nowMs + member.sessionTimeoutMs)
      })
    }
    if (stored.leaderId !== undefined && group.members.get(stored.leaderId) !== undefined) {
      group.members.leaderId = stored.leaderId
    }
    // It was a consumer group until its last member of that protocol left.
    if (stored.leaderId === undefined && stored.members.length > 0) group.prepare(nowMs)
    return group
  }

  takeOutputs(): ReadonlyArray<GroupOutput> {
    const { outputs } = this
    if (outputs.length > 0) this.outputs = []
    return outputs
  }

  /** Nobody is in it or about to come. */
  get isDeserted(): boolean {
    return this.members.size === 0 && this.promisedIds.size === 0
  }

  /** The group is deleted: who was given an id and has not joined with it must ask again. */
  revokePromisedIds(): void {
    this.promisedIds.clear()
  }

  /** The group becomes one of another type: members that wait for an answer must ask again. */
  interrupt(nowMs: number): void {
    this.prepare(nowMs)
    for (const { joining, memberId } of this.members.all()) {
      if (joining !== undefined) this.joined(joining, joinRefused("rebalanceInProgress", memberId))
    }
  }

  /** Walks all members. */
  measureBytes(): number {
    let bytes = entryBytes + this.groupId.length + (this.protocolType?.length ?? 0)
    for (const memberId of this.promisedIds.keys()) bytes += entryBytes + memberId.length
    for (const { assignment, clientId, memberId, protocols } of this.members.all()) {
      bytes += memberBytes(memberId, clientId, protocols) + assignment.length
    }
    return bytes
  }

  /** Topics its members read, where that can be told. */
  topics(): ReadonlySet<string> | undefined {
    if (this.protocolType !== "consumer" || this.protocolName === undefined) return undefined
    const topics = new Set<string>()
    let left = subscriptionsMax
    for (const member of this.members.all()) {
      const metadata = metadataOf(member, this.protocolName)
      if ((left -= subscriptionCount(metadata)) < 0) return undefined
      for (const topic of subscribedTopics(metadata) ?? []) topics.add(topic)
    }
    return topics
  }

  join(request: JoinRequest, answer: Answer<JoinResult>, nowMs: number): void {
    const refuse = (error: GroupError, memberId = request.memberId) => this.joined(answer, joinRefused(error, memberId))
    const known = this.members.get(request.memberId)
    if (!this.hasRoomFor(request.memberId, known)) {
      if (known !== undefined) this.remove(known)
      return refuse("groupMaxSizeReached")
    }
    if (!this.canJoin(request)) return refuse("inconsistentGroupProtocol")
    if (request.memberId !== "") {
      if (this.promisedIds.delete(request.memberId)) this.addMember(request, request.memberId, answer, nowMs)
      else {
        const problem = this.identityProblem(request)
        if (problem !== undefined || known === undefined) return refuse(problem ?? "unknownMemberId")
        this.rejoin(known, request, answer, nowMs)
      }
    } else if (request.instanceId !== undefined) {
      const before = this.members.ofInstance(request.instanceId)
      if (before === undefined) this.addMember(request, request.newMemberId, answer, nowMs)
      else this.replace(before, request, answer, nowMs)
    } else if (request.takesMemberId) {
      this.promisedIds.set(request.newMemberId, this.wake(nowMs + request.sessionTimeoutMs))
      return refuse("memberIdRequired", request.newMemberId)
    } else {
      this.addMember(request, request.newMemberId, answer, nowMs)
    }
    this.completeJoinIfAll(nowMs)
  }

  sync(request: SyncRequest, answer: Answer<SyncResult>, nowMs: number): void {
    const refuse = (error: GroupError) => void this.outputs.push({ kind: "synced", answer, result: syncRefused(error) })
    const problem = this.identityProblem(request)
    const member = this.members.get(request.memberId)
    if (problem !== undefined || member === undefined) return refuse(problem ?? "unknownMemberId")
    if (request.generation !== this.generation) return refuse("illegalGeneration")
    const differs = (asked: string | undefined, is: string | undefined) => asked !== undefined && asked !== is
    if (differs(request.protocolType, this.protocolType) || differs(request.protocolName, this.protocolName)) {
      return refuse("inconsistentGroupProtocol")
    }
    if (this.state === "preparing") return refuse("rebalanceInProgress")
    this.unsynced.delete(member.memberId)
    if (this.state === "stable") {
      this.expect(member, nowMs)
      this.synced(member, answer)
      return
    }
    if (member.syncing !== undefined) this.refuseSync(member)
    member.syncing = answer
    if (this.members.leaderId !== member.memberId) return
    const assignments = new Map<string, Buffer>()
    for (const { memberId } of this.members.all()) assignments.set(memberId, request.assignments.get(memberId) ?? noBytes)
    this.store({ kind: "assignment", generation: this.generation, assignments }, assignments)
  }

  /** Answers undefined where all is well. */
  heartbeat(request: MemberIdentity & { readonly generation: number }, nowMs: number): GroupError | undefined {
    const problem = this.identityProblem(request)
    const member = this.members.get(request.memberId)
    if (problem !== undefined || member === undefined) return problem ?? "unknownMemberId"
    if (request.generation !== this.generation) return "illegalGeneration"
    this.expect(member, nowMs)
    return this.state === "preparing" ? "rebalanceInProgress" : undefined
  }

  leave({ instanceId, memberId }: MemberIdentity, nowMs: number): GroupError | undefined {
    if (this.promisedIds.delete(memberId)) {
      this.completeJoinIfAll(nowMs)
      return undefined
    }
    // An operator may name a static member without its id.
    const member = memberId === "" && instanceId !== undefined ? this.members.ofInstance(instanceId) : this.members.get(memberId)
    const problem = memberId === "" ? undefined : this.identityProblem({ memberId, instanceId })
    if (problem !== undefined || member === undefined) return problem ?? "unknownMemberId"
    this.removeAndRebalance(member, nowMs)
    return undefined
  }

  /** Nobody waits for the answer to its join any more: one that was never in a generation is not waited for. */
  abandon(memberId: string, nowMs: number): void {
    const member = this.members.get(memberId)
    if (member?.isNew === true && member.joining !== undefined) this.removeAndRebalance(member, nowMs)
  }

  /** Why somebody may not commit offsets now; a commit of a member says that it is alive. */
  commitProblem(request: MemberIdentity & { readonly generation: number }, nowMs: number): GroupError | undefined {
    if (request.generation < 0 && this.state === "empty") return undefined
    if (request.generation < 0 && request.memberId === "" && request.instanceId === undefined) return "unknownMemberId"
    const problem = this.identityProblem(request)
    const member = this.members.get(request.memberId)
    if (problem !== undefined || member === undefined) return problem ?? "unknownMemberId"
    if (request.generation !== this.generation) return "illegalGeneration"
    if (this.state === "completing") return "rebalanceInProgress"
    this.expect(member, nowMs)
    return undefined
  }

  /** What was to be stored is durable, or could not be stored. */
  stored(purpose: StorePurpose, isStored: boolean, nowMs: number): void {
    if (purpose.kind === "replacement") this.joined(purpose.answer, purpose.result)
    if (purpose.kind !== "assignment" || this.state !== "completing" || this.generation !== purpose.generation) return
    if (!isStored) return this.prepare(nowMs, "coordinatorNotAvailable")
    this.state = "stable"
    for (const member of this.members.all()) {
      member.assignment = purpose.assignments.get(member.memberId) ?? noBytes
      const { syncing } = member
      if (syncing === undefined) continue
      member.syncing = undefined
      this.expect(member, nowMs)
      this.synced(member, syncing)
    }
  }

  /** Lets go of who was silent for too long, and ends what waited long enough. */
  tick(nowMs: number): void {
    if (nowMs < this.wakeMs) return
    this.wakeMs = Number.POSITIVE_INFINITY
    for (const [memberId, untilMs] of this.promisedIds) if (untilMs <= nowMs) this.promisedIds.delete(memberId)
    for (const member of [...this.members.all()]) {
      if (member.expiresMs <= nowMs && (member.isNew || (member.joining === undefined && member.syncing === undefined))) {
        this.removeAndRebalance(member, nowMs)
      }
    }
    if (this.syncDueMs <= nowMs) this.syncOverdue(nowMs)
    if (this.state === "preparing") {
      if (this.joinDueMs <= nowMs) this.joinOverdue(nowMs)
      else this.completeJoinIfAll(nowMs)
    }
    this.wake(this.syncDueMs)
    this.wake(this.joinDueMs)
    for (const untilMs of this.promisedIds.values()) this.wake(untilMs)
    for (const { expiresMs, isNew, joining, syncing } of this.members.all()) {
      if (isNew || (joining === undefined && syncing === undefined)) this.wake(expiresMs)
    }
  }

  private canJoin({ protocolType, protocols }: JoinRequest): boolean {
    if (protocolType === "" || protocols.length === 0) return false
    return this.members.size === 0 || (this.protocolType === protocolType && this.members.shareOneOf(protocols))
  }

  /** Ids that were promised count too: they cost nothing to ask for. */
  private hasRoomFor(memberId: string, known: Member | undefined): boolean {
    const { membersPerGroupMax } = this.limits
    const taken = this.state === "preparing" ? this.members.joiningCount : this.members.size
    if (known !== undefined) return this.state !== "preparing" || known.joining !== undefined || taken < membersPerGroupMax
    return taken + this.promisedIds.size - Number(this.promisedIds.has(memberId)) < membersPerGroupMax
  }

  /** A static member's name must stand for the id that it comes with. */
  private identityProblem({ instanceId, memberId }: MemberIdentity): GroupError | undefined {
    if (instanceId !== undefined) {
      const member = this.members.ofInstance(instanceId)
      if (member === undefined) return "unknownMemberId"
      if (member.memberId !== memberId) return "fencedInstanceId"
    }
    return this.members.get(memberId) === undefined ? "unknownMemberId" : undefined
  }

  private addMember(request: JoinRequest, memberId: string, joining: Answer<JoinResult>, nowMs: number): void {
    const { clientHost, clientId, instanceId, protocols, rebalanceTimeoutMs, sessionTimeoutMs } = request
    if (this.members.size === 0) this.protocolType = request.protocolType
    this.members.add({
      memberId,
      instanceId,
      clientId,
      clientHost,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      protocols,
      assignment: noBytes,
      joining,
      syncing: undefined,
      isNew: true,
      expiresMs: this.wake(nowMs + newMemberTimeoutMs)
    })
    this.cameDuringDelay = true
    this.prepare(nowMs)
  }

  private rejoin(member: Member, request: JoinRequest, answer: Answer<JoinResult>, nowMs: number): void {
    const same = offersTheSame(member, request.protocols)
    const isLeader = this.members.leaderId === member.memberId
    // It did not hear the answer to its join, or has nothing new to say. A leader that joins again wants to assign anew.
    if (same && (this.state === "completing" || (this.state === "stable" && !isLeader))) {
      this.expect(member, nowMs)
      this.joined(answer, joinResultFor(this, member))
      return
    }
    this.update(member, request)
    this.waitForOthers(member, answer)
    this.prepare(nowMs)
  }

  /** A static member came back without its id. */
  private replace(member: Member, request: JoinRequest, answer: Answer<JoinResult>, nowMs: number): void {
    const leaderBefore = this.members.leaderId ?? ""
    const { joining, syncing } = member
    if (joining !== undefined) {
      this.members.setJoining(member, undefined)
      this.joined(joining, joinRefused("fencedInstanceId", member.memberId))
    }
    if (syncing !== undefined) this.refuseSync(member, "fencedInstanceId")
    if (this.unsynced.delete(member.memberId)) this.unsynced.add(request.newMemberId)
    this.members.rename(member, request.newMemberId)
    this.update(member, request)
    if (!member.isNew) this.expect(member, nowMs)
    if (this.state === "stable" && this.members.selectProtocol() === this.protocolName) {
      const isLeader = this.members.leaderId === member.memberId
      // One that cannot be told to skip its assignment must not find out that it leads.
      const result: JoinResult = request.canSkipAssignment
        ? { ...joinResultFor(this, member), skipAssignment: isLeader }
        : { ...joinResultFor(this, member), members: [], leaderId: leaderBefore }
      this.store({ kind: "replacement", answer, result })
      return
    }
    this.waitForOthers(member, answer)
    this.prepare(nowMs)
  }

  private update(member: Member, request: JoinRequest): void {
    this.members.offer(member, request.protocols)
    member.clientId = request.clientId
    member.clientHost = request.clientHost
    member.rebalanceTimeoutMs = request.rebalanceTimeoutMs
    member.sessionTimeoutMs = request.sessionTimeoutMs
  }

  private waitForOthers(member: Member, answer: Answer<JoinResult>): void {
    const before = this.members.setJoining(member, answer)
    // It asked before, and has given up on that answer.
    if (before !== undefined) this.joined(before, joinRefused("rebalanceInProgress", member.memberId))
  }

  /** Everybody has to join again. */
  private prepare(nowMs: number, error: GroupError = "rebalanceInProgress"): void {
    if (this.state === "preparing") return
    for (const member of this.members.all()) {
      if (member.syncing !== undefined) {
        this.refuseSync(member, error)
        this.expect(member, nowMs)
      }
    }
    this.unsynced.clear()
    this.syncDueMs = Number.POSITIVE_INFINITY
    const timeoutMs = this.members.rebalanceTimeoutMs()
    const delayMs = Math.min(this.limits.initialRebalanceDelayMs, timeoutMs)
    const waits = this.state === "empty" && delayMs > 0
    this.delayLeftMs = waits ? timeoutMs - delayMs : undefined
    this.cameDuringDelay = false
    this.joinDueMs = this.wake(nowMs + (waits ? delayMs : timeoutMs))
    this.state = "preparing"
  }

  private completeJoinIfAll(nowMs: number): void {
    if (this.state !== "preparing" || this.delayLeftMs !== undefined) return
    if (this.members.joiningCount === this.members.size && this.promisedIds.size === 0) this.completeJoin(nowMs)
  }

  private joinOverdue(nowMs: number): void {
    if (this.delayLeftMs !== undefined && this.delayLeftMs > 0 && this.cameDuringDelay) {
      const delayMs = Math.min(this.limits.initialRebalanceDelayMs, this.delayLeftMs)
      this.delayLeftMs -= delayMs
      this.cameDuringDelay = false
      this.joinDueMs = nowMs + delayMs
      return
    }
    this.completeJoin(nowMs)
  }

  private completeJoin(nowMs: number): void {
    this.delayLeftMs = undefined
    for (const member of [...this.members.all()]) {
      if (member.joining === undefined && member.instanceId === undefined) this.remove(member)
    }
    if (this.members.size > 0 && !this.members.electJoined()) {
      // Static members alone, all away: their sessions decide.
      this.joinDueMs = nowMs + this.members.rebalanceTimeoutMs()
      return
    }
    this.joinDueMs = Number.POSITIVE_INFINITY
    this.generation++
    this.unsynced.clear()
    if (this.members.size === 0) {
      this.state = "empty"
      this.protocolName = undefined
      this.store({ kind: "state" })
      return
    }
    this.state = "completing"
    this.protocolName = this.members.selectProtocol()
    this.syncDueMs = this.wake(nowMs + this.members.rebalanceTimeoutMs())
    for (const member of this.members.all()) {
      const answer = this.members.setJoining(member, undefined)
      if (answer !== undefined) this.joined(answer, joinResultFor(this, member))
      member.isNew = false
      this.expect(member, nowMs)
      this.unsynced.add(member.memberId)
    }
  }

  private syncOverdue(nowMs: number): void {
    this.syncDueMs = Number.POSITIVE_INFINITY
    if (this.unsynced.size === 0) return
    for (const memberId of [...this.unsynced]) {
      const member = this.members.get(memberId)
      if (member !== undefined) this.remove(member)
    }
    this.prepare(nowMs)
  }

  private removeAndRebalance(member: Member, nowMs: number): void {
    this.remove(member)
    if (this.state === "stable" || this.state === "completing") this.prepare(nowMs)
    this.completeJoinIfAll(nowMs)
  }

  private remove(member: Member): void {
    const { joining, syncing } = member
    this.members.remove(member)
    this.unsynced.delete(member.memberId)
    if (joining !== undefined) this.joined(joining, joinRefused("unknownMemberId", ""))
    if (syncing !== undefined) this.refuseSync(member, "unknownMemberId")
  }

  private refuseSync(member: Member, error: GroupError = "rebalanceInProgress"): void {
    const { syncing } = member
    member.syncing = undefined
    if (syncing !== undefined) this.outputs.push({ kind: "synced", answer: syncing, result: syncRefused(error) })
  }

  private synced({ assignment }: Member, answer: Answer<SyncResult>): void {
    const { protocolName, protocolType } = this
    this.outputs.push({ kind: "synced", answer, result: { error: undefined, protocolType, protocolName, assignment } })
  }

  private joined(answer: Answer<JoinResult>, result: JoinResult): void {
    this.outputs.push({ kind: "joined", answer, result })
  }

  private store(purpose: StorePurpose, assignments?: ReadonlyMap<string, Buffer>): void {
    this.outputs.push({ kind: "store", purpose, group: storedGroupOf(this, assignments) })
  }

  private expect(member: Member, nowMs: number): void {
    member.expiresMs = this.wake(nowMs + member.sessionTimeoutMs)
  }

  private wake(atMs: number): number {
    if (atMs < this.wakeMs) this.wakeMs = atMs
    return atMs
  }
}
