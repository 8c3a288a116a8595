/**
 * Looks after the consumer groups of a tenant: gives each request to its group, stores what must last in the compacted topic
 * `__consumer_offsets`, and answers when that is durable.
 *
 * Invariants
 * - What is shown of offsets is durable. They change when their record has committed, in the order of the log.
 * - One timer a group, and none for a group that waits for nothing.
 * - Groups are bounded in number. One that nobody is in goes when its offsets are too old, or were deleted.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { runInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { CoordinatorLog, type KeyedRecord, type Records } from "./CoordinatorLog.js"
import { GroupMemory } from "./GroupMemory.js"
import { heartbeatClassic, leaveClassic } from "./core/classicMembers.js"
import { type HeartbeatRequest, type HeartbeatResult, heartbeatProblem, type Refusal, refusal } from "./core/Heartbeat.js"
import { ModernGroup } from "./core/ModernGroup.js"
import { type GroupTopics, noTopics, partitionKey } from "./core/PartitionKey.js"
import { CommitApplier } from "./offsets/CommitApplier.js"
import { DeletedTopicOffsets } from "./offsets/DeletedTopicOffsets.js"
import { expiredOffsets, isDeserted } from "./offsets/expiry.js"
import { defaultGroupLimits, type GroupCoordinatorLimits } from "../options/GroupCoordinatorLimits.js"
import { type ReplayedGroup, replayGroups } from "./GroupReplay.js"
import { limitNames } from "./core/limitNames.js"
import { type ConvertibleGroup, ModernGroups } from "./ModernGroups.js"
import { OffsetRemoval } from "./offsets/OffsetRemoval.js"
import { ClassicGroup } from "./core/ClassicGroup.js"
import {
  type Answer,
  type GroupError,
  type GroupOutput,
  type JoinRequest,
  type JoinResult,
  joinRefused,
  type MemberIdentity,
  type SyncRequest,
  type SyncResult,
  syncRefused
} from "./core/GroupMessages.js"
import { GroupOffsets, type OffsetPlace } from "./core/GroupOffsets.js"
import { type CommittedOffset, encodeGroup, encodeOffset, groupKey, isStorable, offsetKey } from "./core/GroupRecords.js"

export interface OffsetCommit extends OffsetPlace {
  readonly committed: CommittedOffset
  /** The result of `offsetRecord`, if the caller has made it ahead. `committed.topicId` must then be the current id of the topic. */
  readonly record?: KeyedRecord | undefined
}

export const offsetRecord = (groupId: string, { committed, partition, topic }: OffsetCommit): KeyedRecord => [
  offsetKey(groupId, topic, partition),
  encodeOffset(committed)
]

/** A group, with what is known of it beside its members. */
export interface Group {
  /** Empty while there is `modern`. */
  readonly classic: ClassicGroup
  /** Set where the broker assigns the partitions. */
  readonly modern?: ModernGroup | undefined
  readonly offsets: GroupOffsets
}

interface Kept extends ConvertibleGroup {
  /** Those who wait for the newest write. */
  waiting: Array<() => void>
  removal: OffsetRemoval | undefined
  armedMs: number
  disarm: (() => void) | undefined
}

type Done = (error: StorageError | undefined) => void

const noRoomForGroup = refusal("coordinatorNotAvailable", `the tenant has no room for another group: see ${limitNames.groups}`)
const sweepIntervalMs = 60_000
/** One sweep expires at most this many offsets of a group. */
const expiredOffsetsMax = 10_000

export class GroupCoordinator {
  private readonly groupsById = new Map<string, Kept>()
  private readonly log: CoordinatorLog
  private readonly limits: GroupCoordinatorLimits
  private readonly memory: GroupMemory
  private readonly modern: ModernGroups<Kept>
  private readonly deleted: DeletedTopicOffsets
  private readonly applier: CommitApplier
  private sweptMs = 0
  private isClosed = false

  private constructor(
    shard: Shard,
    private readonly time: Time,
    limits: GroupCoordinatorLimits,
    private readonly topics: GroupTopics
  ) {
    this.limits = { ...limits }
    this.memory = new GroupMemory(this.limits)
    this.log = new CoordinatorLog(shard, time, () => topics.tenantCreatedAtMs)
    this.deleted = new DeletedTopicOffsets(this.groupsById, this.memory, this.log, time)
    this.applier = new CommitApplier(topics, this.memory)
    this.modern = new ModernGroups<Kept>({
      time,
      topics,
      limits: this.limits,
      memory: this.memory,
      uptimeMs: () => this.uptimeMs(),
      write: (...written) => this.write(...written),
      whenWritten: (groupId, callback) => this.whenWritten(groupId, callback),
      settle: (group) => this.settle(group)
    })
  }

  static open(
    shard: Shard,
    time: Time,
    limits: GroupCoordinatorLimits = defaultGroupLimits,
    topics: GroupTopics = noTopics
  ): Effect.Effect<GroupCoordinator, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const coordinator = new GroupCoordinator(shard, time, limits, topics)
      const restore = visitInSteps("kafka.group-coordinator", yield* replayGroups(shard), ([groupId, group]) =>
        coordinator.restore(groupId, group)
      )
      yield* Effect.onInterrupt(restore, () => Effect.sync(() => coordinator.close()))
      return coordinator
    })
  }

  get size(): number {
    return this.groupsById.size
  }

  /** Other limits from now on. */
  configure(limits: GroupCoordinatorLimits): void {
    const isShorter = limits.offsetRetentionMs < this.limits.offsetRetentionMs
    Object.assign(this.limits, limits)
    if (!isShorter) return
    this.sweptMs = 0
    this.maintain()
  }

  group(groupId: string): Group | undefined {
    return this.find(groupId)
  }

  *groups(): IterableIterator<Group> {
    for (const group of this.groupsById.values()) {
      this.deleted.removeFrom(group)
      yield group
    }
  }

  join(groupId: string, request: JoinRequest, answer: Answer<JoinResult>): void {
    const { sessionTimeoutMsMax, sessionTimeoutMsMin } = this.limits
    const { memberId, sessionTimeoutMs } = request
    if (groupId === "" || !isStorable(groupId)) return answer(joinRefused("invalidGroupId", memberId))
    const { clientId, instanceId = "", newMemberId, protocols, protocolType } = request
    const names = [clientId, instanceId, newMemberId, protocolType, ...protocols.map(({ name }) => name)]
    if (!names.every(isStorable)) return answer(joinRefused("invalidRequest", memberId))
    if (sessionTimeoutMs < sessionTimeoutMsMin || sessionTimeoutMs > sessionTimeoutMsMax) {
      return answer(joinRefused("invalidSessionTimeout", memberId))
    }
    const group = this.find(groupId) ?? (request.memberId === "" ? this.beginWithin(groupId) : undefined)
    if (group === undefined && memberId !== "") return answer(joinRefused("unknownMemberId", memberId))
    if (group === undefined) return answer({ ...joinRefused("coordinatorNotAvailable", memberId), limit: limitNames.groups })
    if (this.modern.join(group, request, answer)) return
    if (this.memory.allowsJoin(group, request)) group.classic.join(request, answer, this.uptimeMs())
    else answer({ ...joinRefused("groupMaxSizeReached", memberId), limit: limitNames.memory })
    this.settle(group)
  }

  sync(groupId: string, request: SyncRequest, answer: Answer<SyncResult>): void {
    const group = this.find(groupId)
    if (group === undefined) return answer(syncRefused("unknownMemberId"))
    if (group.modern !== undefined) return this.modern.sync(group, group.modern, request, answer)
    if (!this.memory.allowsSync(group, request, this.log.recordBytesMax)) return answer(syncRefused("groupMaxSizeReached"))
    group.classic.sync(request, answer, this.uptimeMs())
    this.settle(group)
  }

  heartbeat(groupId: string, request: MemberIdentity & { readonly generation: number }): GroupError | undefined {
    const group = this.find(groupId)
    if (group === undefined) return "unknownMemberId"
    if (group.modern === undefined) return group.classic.heartbeat(request, this.uptimeMs())
    const error = heartbeatClassic(group.modern, request, this.uptimeMs())
    this.arm(group)
    return error
  }

  /** Of a member of a consumer group (KIP-848) or a share group. */
  modernHeartbeat(groupId: string, request: HeartbeatRequest, answer: Answer<HeartbeatResult | Refusal>): void {
    const problem = heartbeatProblem(groupId, request)
    if (problem !== undefined) return answer(problem)
    const known = this.find(groupId)
    if (known === undefined && request.epoch !== 0) return answer(refusal("groupIdNotFound", "there is no such group"))
    const group = known ?? this.beginWithin(groupId)
    if (group === undefined) return answer(noRoomForGroup)
    this.modern.heartbeat(group, request, answer)
    if (known === undefined) this.endIfUnused(group)
  }

  /** What became of each of them. */
  leave(groupId: string, members: ReadonlyArray<MemberIdentity>): ReadonlyArray<GroupError | undefined> {
    const group = this.find(groupId)
    if (group === undefined) return members.map(() => "unknownMemberId")
    const errors = members.map((one) =>
      group.modern ? leaveClassic(group.modern, one) : group.classic.leave(one, this.uptimeMs())
    )
    this.settle(group)
    return errors
  }

  /** Calls back when all that the group has written until now is durable, or was refused. */
  whenWritten(groupId: string, callback: () => void): void {
    const group = this.find(groupId)
    if (group === undefined || group.writes === 0) callback()
    else group.waiting.push(callback)
  }

  /** The client went away before its join was answered. */
  abandon(groupId: string, memberId: string): void {
    const group = this.find(groupId)
    if (group === undefined) return
    group.classic.abandon(memberId, this.uptimeMs())
    this.settle(group)
  }

  /** Why the commit is refused; undefined: `done` is called when it is durable, or could not be stored. */
  commit(
    groupId: string,
    request: MemberIdentity & { readonly generation: number },
    commits: ReadonlyArray<OffsetCommit>,
    done: Done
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
    const known = this.find(groupId)
    if (known === undefined && request.generation >= 0) return "illegalGeneration"
    const group = known ?? this.beginWithin(groupId)
    if (group === undefined) return "coordinatorNotAvailable"
    const keys = () => commits.map(({ partition, topic }) => partitionKey(this.topics.get(topic)?.topicId ?? -1, partition))
    const problem = group.modern
      ? group.modern.commitProblem(request.memberId, request.generation, keys)
      : group.classic.commitProblem(request, this.uptimeMs())
    const isNameless = request.generation < 0 && request.memberId === "" && request.instanceId === undefined
    const isExcused = isTransactional && (problem === "rebalanceInProgress" || (isNameless && problem === "unknownMemberId"))
    if (problem !== undefined && !isExcused)
      return isTransactional && problem === "staleMemberEpoch" ? "illegalGeneration" : problem
    if (this.memory.allowsCommit(group, commits)) return undefined
    if (known === undefined) this.endIfUnused(group)
    return "invalidCommitOffsetSize"
  }

  /** Stores offsets that were checked before, also those of a transaction that has committed: nothing is refused any more. */
  storeOffsets(groupId: string, commits: ReadonlyArray<OffsetCommit>, done: Done): void {
    const group = this.find(groupId) ?? this.begin(groupId)
    this.deleted.prepareCommit(group, commits)
    const records = commits.map((commit) => commit.record ?? offsetRecord(groupId, commit))
    if (records.length === 0) done(undefined)
    else this.log.write(records, this.applier.onWritten(group, commits, this.beginWrite(group, done)))
  }

  hasRoomFor(group: Group, commits: ReadonlyArray<OffsetCommit>): boolean {
    return this.memory.allowsCommit(group as Kept, commits)
  }

  /** An empty share group, where there is no group of that id and there is room for it. */
  beginShareGroup(groupId: string): Group | undefined {
    const group = this.groupsById.has(groupId) || !isStorable(groupId) ? undefined : this.beginWithin(groupId)
    if (group !== undefined) this.modern.beginShare(group)
    return group
  }

  /** Deletes an empty group with all its offsets. */
  remove(groupId: string, done: Done): "groupIdNotFound" | "nonEmptyGroup" | undefined {
    const group = this.find(groupId)
    if (group === undefined) return "groupIdNotFound"
    this.applier.finish(group)
    if (group.classic.state !== "empty" || (group.modern?.size ?? 0) > 0) return "nonEmptyGroup"
    group.classic.revokePromisedIds()
    this.dissolve(group)
    this.removeOffsets(group, group.offsets.places(), (error) => {
      if (error === undefined) this.endIfUnused(group)
      done(error)
    })
    return undefined
  }

  /** Deletes offsets of a group, as far as none of its members reads their topic. */
  removeOffsets(group: Group, places: ReadonlyArray<OffsetPlace>, done: Done): void {
    const kept = group as Kept
    const removesGroup = kept.isStored && kept.classic.isDeserted && places.length === kept.offsets.places().length
    if (places.length === 0 && !removesGroup) return done(undefined)
    const onRemoved = (removed: ReadonlyArray<OffsetPlace>) => {
      this.applier.finish(kept)
      for (const { partition, topic } of removed) kept.offsets.delete(topic, partition)
      this.memory.countOffsets(kept)
    }
    const options = { groupId: kept.classic.groupId, places, removesGroup, onRemoved, isClosed: () => this.isClosed }
    kept.removal = new OffsetRemoval(this.log, { ...options, done: this.beginWrite(kept, done) })
    kept.removal.writePortion()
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
    this.deleted.add(names)
  }

  /** Called every few seconds: offsets that are too old go, and groups of which nothing is left. */
  maintain(): void {
    const nowMs = this.time.nowMs()
    if (Math.abs(nowMs - this.sweptMs) < sweepIntervalMs) return
    this.sweptMs = nowMs
    runInSteps("kafka.group-coordinator", this.sweep())
  }

  private *sweep(): Generator<void> {
    for (const group of [...this.groupsById.values()]) {
      if (this.isClosed) return
      if (group.writes > 0 || this.groupsById.get(group.classic.groupId) !== group) continue
      if (group.unstored !== undefined) this.settle(group)
      const oldestMs = this.time.nowMs() - postponedMs() - this.limits.offsetRetentionMs
      const places = expiredOffsets(group, oldestMs).slice(0, expiredOffsetsMax)
      if (places.length > 0 || group.offsets.isEmpty) {
        // A share group stays until it is deleted.
        const isOver = group.modern?.type === "consumer" && isDeserted(group) && places.length === group.offsets.places().length
        if (isOver) this.dissolve(group)
        this.removeOffsets(group, places, () => this.endIfUnused(group))
      }
      yield
    }
  }

  /** Nobody is answered from now on; what has gathered is appended. The last thing before the engine closes. */
  close(): void {
    this.isClosed = true
    this.memory.isClosed = true
    this.deleted.stop()
    this.modern.stop()
    for (const group of this.groupsById.values()) group.disarm?.()
    this.log.flush()
  }

  private find(groupId: string): Kept | undefined {
    const group = this.groupsById.get(groupId)
    if (group !== undefined) this.deleted.removeFrom(group)
    return group
  }

  /** The classic key is removed last, so whoever waits for that waits for all. */
  private dissolve(group: Kept): void {
    group.isStored ||= group.modern !== undefined
    this.modern.dissolve(group)
  }

  private endIfUnused(group: Kept): void {
    const { classic, modern, offsets, unstored, writes } = group
    if (writes > 0 || !offsets.isEmpty || !isDeserted(group) || modern !== undefined || unstored !== undefined) return
    group.disarm?.()
    this.memory.countMembers(group, 0)
    if (this.groupsById.get(classic.groupId) === group) this.groupsById.delete(classic.groupId)
  }

  private uptimeMs(): number {
    return this.time.uptimeMs?.() ?? this.time.nowMs()
  }

  /** A new group; undefined where there are too many. */
  private beginWithin(groupId: string): Kept | undefined {
    return this.groupsById.size >= this.limits.groupsMax || this.memory.isFull ? undefined : this.begin(groupId)
  }

  private begin(groupId: string, offsets = new GroupOffsets(Buffer.byteLength(groupId))): Kept {
    const group: Kept = {
      classic: new ClassicGroup(groupId, this.limits),
      modern: undefined,
      unstored: undefined,
      offsets,
      memberBytes: 0,
      offsetBytes: 0,
      sinceMs: this.time.nowMs(),
      isStored: false,
      writes: 0,
      waiting: [],
      removal: undefined,
      armedMs: Number.POSITIVE_INFINITY,
      disarm: undefined
    }
    this.groupsById.set(groupId, group)
    this.memory.countMembers(group)
    return group
  }

  /** Does what the group said. */
  private settle(group: Kept): void {
    this.modern.settle(group)
    for (const output of group.classic.takeOutputs()) this.carryOut(group, output)
    this.arm(group)
    this.memory.countMembers(group)
  }

  private carryOut(group: Kept, output: GroupOutput): void {
    switch (output.kind) {
      case "joined":
        return output.answer(output.result)
      case "synced":
        return output.answer(output.result)
      case "store": {
        const sinceMs = this.time.nowMs()
        const value = encodeGroup(output.group, sinceMs)
        group.isStored = true
        group.sinceMs = sinceMs
        this.write(group, [[groupKey(group.classic.groupId), value]], (error) => {
          group.classic.stored(output.purpose, error === undefined, this.uptimeMs())
          this.settle(group)
        })
      }
    }
  }

  private write(group: Kept, records: Records, done: Done): void {
    if (typeof records !== "function" && records.length === 0) done(undefined)
    else this.log.write(records, this.beginWrite(group, done))
  }

  private beginWrite(group: Kept, done: Done): Done {
    const waiting: Array<() => void> = []
    group.removal?.writeRest()
    group.writes++
    group.waiting = waiting
    return (error) => {
      this.applier.finish(group)
      if (--group.writes === 0) group.removal = undefined
      if (this.isClosed) return
      done(error)
      for (const callback of waiting.splice(0)) callback()
    }
  }

  private arm(group: Kept): void {
    const { wakeMs } = group.modern ?? group.classic
    if (this.isClosed || wakeMs >= group.armedMs) return
    group.disarm?.()
    group.armedMs = wakeMs
    group.disarm = this.time.after(Math.ceil(wakeMs - this.uptimeMs()), () => {
      group.armedMs = Number.POSITIVE_INFINITY
      group.modern?.tick(this.uptimeMs())
      group.classic.tick(this.uptimeMs())
      this.settle(group)
    })
  }

  private restore(groupId: string, { classic, modern, modernSinceMs, offsets }: ReplayedGroup): void {
    const group = this.begin(groupId, offsets)
    group.isStored = classic !== undefined
    if (modern?.epochs !== undefined) {
      group.modern = new ModernGroup(groupId, modern, this.limits, this.topics, this.uptimeMs())
      group.sinceMs = modernSinceMs
    } else if (classic !== undefined) {
      group.classic = ClassicGroup.restore(groupId, this.limits, classic, this.uptimeMs())
      group.sinceMs = classic.sinceMs
    }
    this.settle(group)
    this.memory.countOffsets(group)
    this.endIfUnused(group)
  }
}
