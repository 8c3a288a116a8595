/**
 * Coordinates the consumer groups of a tenant. It checks each request against the limits and gives it to its classic or modern group.
 * `GroupRuntime` stores the results in the compacted topic `__consumer_offsets`, and answers follow when they are durable.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { Written } from "./CoordinatorLog.js"
import { heartbeatClassic, leaveClassic } from "./core/classicMembers.js"
import { type HeartbeatRequest, type HeartbeatResult, heartbeatProblem, type Refusal, refusal } from "./core/Heartbeat.js"
import { type GroupTopics, noTopics, partitionKey } from "./core/PartitionKey.js"
import { defaultGroupLimits, type GroupCoordinatorLimits } from "../options/GroupCoordinatorLimits.js"
import { limitNames } from "./core/limitNames.js"
import {
  type Answer,
  type GroupError,
  type JoinRequest,
  type JoinResult,
  joinRefused,
  type MemberIdentity,
  type SyncRequest,
  type SyncResult,
  syncRefused
} from "./core/GroupMessages.js"
import type { OffsetPlace } from "./core/GroupOffsets.js"
import { type CommittedOffset, isStorable } from "./core/GroupRecords.js"
import type { Group, OffsetCommit } from "./Group.js"
import { GroupRuntime, type RunningGroup } from "./GroupRuntime.js"

const noRoomForGroup = refusal("coordinatorNotAvailable", `the tenant has no room for another group: see ${limitNames.groups}`)

export class GroupCoordinator {
  private constructor(
    private readonly runtime: GroupRuntime,
    private readonly topics: GroupTopics
  ) {}

  static open(
    shard: Shard,
    time: Time,
    limits: GroupCoordinatorLimits = defaultGroupLimits,
    topics: GroupTopics = noTopics
  ): Effect.Effect<GroupCoordinator, StorageError | OffsetOutOfRange> {
    return Effect.map(GroupRuntime.open(shard, time, limits, topics), (runtime) => new GroupCoordinator(runtime, topics))
  }

  get memoryBytes(): number {
    return this.runtime.memory.usedBytes
  }

  get size(): number {
    return this.runtime.size
  }

  configure(limits: GroupCoordinatorLimits): void {
    this.runtime.configure(limits)
  }

  group(groupId: string): Group | undefined {
    return this.runtime.find(groupId)
  }

  groups(): IterableIterator<Group> {
    return this.runtime.groups()
  }

  join(groupId: string, request: JoinRequest, answer: Answer<JoinResult>): void {
    const { sessionTimeoutMsMax, sessionTimeoutMsMin } = this.runtime.limits
    const { memberId, sessionTimeoutMs } = request
    if (groupId === "" || !isStorable(groupId)) return answer(joinRefused("invalidGroupId", memberId))
    const { clientId, instanceId = "", newMemberId, protocols, protocolType } = request
    const names = [clientId, instanceId, newMemberId, protocolType, ...protocols.map(({ name }) => name)]
    if (!names.every(isStorable)) return answer(joinRefused("invalidRequest", memberId))
    if (sessionTimeoutMs < sessionTimeoutMsMin || sessionTimeoutMs > sessionTimeoutMsMax) {
      return answer(joinRefused("invalidSessionTimeout", memberId))
    }
    const group = this.runtime.find(groupId) ?? (request.memberId === "" ? this.runtime.beginWithin(groupId) : undefined)
    if (group === undefined && memberId !== "") return answer(joinRefused("unknownMemberId", memberId))
    if (group === undefined) return answer({ ...joinRefused("coordinatorNotAvailable", memberId), limit: limitNames.groups })
    if (this.runtime.modern.join(group, request, answer)) return
    if (this.runtime.memory.allowsJoin(group, request)) group.classic.join(request, answer, this.runtime.uptimeMs())
    else answer({ ...joinRefused("groupMaxSizeReached", memberId), limit: limitNames.memory })
    this.runtime.settle(group)
  }

  sync(groupId: string, request: SyncRequest, answer: Answer<SyncResult>): void {
    const group = this.runtime.find(groupId)
    if (group === undefined) return answer(syncRefused("unknownMemberId"))
    if (group.modern !== undefined) return this.runtime.modern.sync(group, group.modern, request, answer)
    if (!this.runtime.memory.allowsSync(group, request, this.runtime.recordBytesMax))
      return answer(syncRefused("groupMaxSizeReached"))
    group.classic.sync(request, answer, this.runtime.uptimeMs())
    this.runtime.settle(group)
  }

  heartbeat(groupId: string, request: MemberIdentity & { readonly generation: number }): GroupError | undefined {
    const group = this.runtime.find(groupId)
    if (group === undefined) return "unknownMemberId"
    if (group.modern === undefined) return group.classic.heartbeat(request, this.runtime.uptimeMs())
    const error = heartbeatClassic(group.modern, request, this.runtime.uptimeMs())
    this.runtime.arm(group)
    return error
  }

  /** Of a member of a consumer group (KIP-848) or a share group. */
  modernHeartbeat(groupId: string, request: HeartbeatRequest, answer: Answer<HeartbeatResult | Refusal>): void {
    const problem = heartbeatProblem(groupId, request)
    if (problem !== undefined) return answer(problem)
    const known = this.runtime.find(groupId)
    if (known === undefined && request.epoch !== 0) return answer(refusal("groupIdNotFound", "there is no such group"))
    const group = known ?? this.runtime.beginWithin(groupId)
    if (group === undefined) return answer(noRoomForGroup)
    this.runtime.modern.heartbeat(group, request, answer)
    if (known === undefined) this.runtime.endIfUnused(group)
  }

  /** What became of each of them. */
  leave(groupId: string, members: ReadonlyArray<MemberIdentity>): ReadonlyArray<GroupError | undefined> {
    const group = this.runtime.find(groupId)
    if (group === undefined) return members.map(() => "unknownMemberId")
    const errors = members.map((one) =>
      group.modern ? leaveClassic(group.modern, one) : group.classic.leave(one, this.runtime.uptimeMs())
    )
    this.runtime.settle(group)
    return errors
  }

  /** Calls back when all that the group has written until now is durable, or was refused. */
  whenWritten(groupId: string, callback: () => void): void {
    this.runtime.whenWritten(groupId, callback)
  }

  /** The client went away before its join was answered. */
  abandon(groupId: string, memberId: string): void {
    const group = this.runtime.find(groupId)
    if (group === undefined) return
    group.classic.abandon(memberId, this.runtime.uptimeMs())
    this.runtime.settle(group)
  }

  /** Why the commit is refused; undefined: `done` is called when it is durable, or could not be stored. */
  commit(
    groupId: string,
    request: MemberIdentity & { readonly generation: number },
    commits: ReadonlyArray<OffsetCommit>,
    done: Written
  ): GroupError | undefined {
    const problem = this.commitProblem(groupId, request, commits, false)
    if (problem === undefined) this.storeOffsets(groupId, commits, done)
    return problem
  }

  /** Why these offsets may not be committed. A transaction need not name a member, and may commit during a rebalance. */
  commitProblem(
    groupId: string,
    request: MemberIdentity & { readonly generation: number },
    commits: ReadonlyArray<OffsetCommit>,
    isTransactional: boolean
  ): GroupError | undefined {
    if (!isStorable(groupId)) return "invalidGroupId"
    const known = this.runtime.find(groupId)
    if (known === undefined && request.generation >= 0) return "illegalGeneration"
    const group = known ?? this.runtime.beginWithin(groupId)
    if (group === undefined) return "coordinatorNotAvailable"
    const keys = () => commits.map(({ partition, topic }) => partitionKey(this.topics.get(topic)?.topicId ?? -1, partition))
    const problem = group.modern
      ? group.modern.commitProblem(request.memberId, request.generation, keys)
      : group.classic.commitProblem(request, this.runtime.uptimeMs())
    const isNameless = request.generation < 0 && request.memberId === "" && request.instanceId === undefined
    const isExcused = isTransactional && (problem === "rebalanceInProgress" || (isNameless && problem === "unknownMemberId"))
    if (problem !== undefined && !isExcused)
      return isTransactional && problem === "staleMemberEpoch" ? "illegalGeneration" : problem
    if (this.runtime.memory.allowsCommit(group, commits)) return undefined
    if (known === undefined) this.runtime.endIfUnused(group)
    return "invalidCommitOffsetSize"
  }

  /** Stores offsets that were checked before, also those of a transaction that has committed: nothing is refused any more. */
  storeOffsets(groupId: string, commits: ReadonlyArray<OffsetCommit>, done: Written): void {
    this.runtime.storeOffsets(groupId, commits, done)
  }

  hasRoomFor(group: Group, commits: ReadonlyArray<OffsetCommit>): boolean {
    return this.runtime.memory.allowsCommit(group as RunningGroup, commits)
  }

  /** An empty share group, where there is no group of that id and there is room for it. */
  beginShareGroup(groupId: string): Group | undefined {
    const group = this.runtime.has(groupId) || !isStorable(groupId) ? undefined : this.runtime.beginWithin(groupId)
    if (group !== undefined) this.runtime.modern.beginShare(group)
    return group
  }

  /** Deletes an empty group with all its offsets. */
  remove(groupId: string, done: Written): "groupIdNotFound" | "nonEmptyGroup" | undefined {
    const group = this.runtime.find(groupId)
    if (group === undefined) return "groupIdNotFound"
    this.runtime.finishCommits(group)
    if (group.classic.state !== "empty" || (group.modern?.size ?? 0) > 0) return "nonEmptyGroup"
    group.classic.revokePromisedIds()
    this.runtime.dissolve(group)
    this.removeOffsets(group, group.offsets.places(), (error) => {
      if (error === undefined) this.runtime.endIfUnused(group)
      done(error)
    })
    return undefined
  }

  /** Deletes offsets of a group, as far as none of its members reads their topic. */
  removeOffsets(group: Group, places: ReadonlyArray<OffsetPlace>, done: Written): void {
    this.runtime.removeOffsets(group as RunningGroup, places, done)
  }

  /** The topic is gone: one that is made later under its name is another. */
  forgetTopics(isGone: (topic: string, committed: CommittedOffset) => boolean, groups: Iterable<Group> = this.groups()): void {
    for (const group of groups) {
      const places = group.offsets.places(isGone)
      if (places.length > 0) this.removeOffsets(group, places, () => {})
      // Nobody is given them meanwhile. If the removal is lost, the next start does it again.
      for (const { partition, topic } of places) group.offsets.delete(topic, partition)
    }
  }

  /** The same for all offsets of these topics, however many groups have some. */
  forgetTopicsNamed(names: ReadonlySet<string>): void {
    this.runtime.forgetTopicsNamed(names)
  }

  /** Called every few seconds: offsets that are too old go, and groups of which nothing is left. */
  maintain(): void {
    this.runtime.maintain()
  }

  /** Nobody is answered from now on; what has gathered is appended. The last thing before the engine closes. */
  close(): void {
    this.runtime.close()
  }
}
