/**
 * Looks after the consumer groups of a tenant: gives each request to its group, stores what must last in the compacted topic
 * `__consumer_offsets`, and answers when that is durable.
 *
 * Invariants
 * - What is shown of offsets is durable. They change when their record has committed, in the order of the log.
 * - One timer a group, and none for a group that waits for nothing.
 * - Groups are bounded in number. One that nobody is in goes when its offsets are too old, or were deleted.
 */
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Time } from "@effectmq/messaging/Time"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { CoordinatorLog, type KeyedRecord } from "../internal/CoordinatorLog.js"
import { type CountedGroup, GroupMemory } from "../internal/GroupMemory.js"
import { ClassicGroup } from "./core/ClassicGroup.js"
import {
  type Answer,
  type GroupError,
  type GroupLimits,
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
import {
  type CommittedOffset,
  decodeGroup,
  decodeOffset,
  encodeGroup,
  encodeOffset,
  groupKey,
  isStorable,
  offsetKey,
  readGroupKey,
  type StoredGroup
} from "./core/GroupRecords.js"

export interface GroupCoordinatorLimits extends GroupLimits {
  /** What a member may ask for as its session timeout. */
  readonly sessionTimeoutMsMin: number
  readonly sessionTimeoutMsMax: number
  readonly groupsMax: number
  /** Memory for the members and offsets of all groups; 256 MiB. */
  readonly bytesMax?: number | undefined
  /** How long offsets are kept that no member stands for. */
  readonly offsetRetentionMs: number
}

export const defaultGroupLimits: GroupCoordinatorLimits = {
  groupsMax: 100_000,
  membersPerGroupMax: 10_000,
  sessionTimeoutMsMin: 6000,
  sessionTimeoutMsMax: 1_800_000,
  initialRebalanceDelayMs: 3000,
  offsetRetentionMs: 7 * 86_400_000
}

export interface OffsetCommit extends OffsetPlace {
  readonly committed: CommittedOffset
}

/** A group, with what is known of it beside its members. */
export interface Group {
  readonly classic: ClassicGroup
  readonly offsets: GroupOffsets
}

interface Kept extends CountedGroup {
  /** Wall clock: when it was last stored as it is. */
  sinceMs: number
  /** Its record is in the log. */
  isStored: boolean
  /** Records on their way. */
  writes: number
  /** Those who wait for the newest of them. */
  waiting: Array<() => void>
  armedMs: number
  disarm: (() => void) | undefined
}

type Done = (error: StorageError | undefined) => void

const sweepIntervalMs = 60_000
const removalsPerWrite = 256

export class GroupCoordinator {
  private readonly groupsById = new Map<string, Kept>()
  private readonly log: CoordinatorLog
  private readonly limits: GroupCoordinatorLimits
  private readonly memory: GroupMemory
  private sweptMs = 0
  private isClosed = false

  private constructor(
    shard: Shard,
    private readonly time: Time,
    limits: GroupCoordinatorLimits
  ) {
    this.limits = { ...limits }
    this.memory = new GroupMemory(this.limits)
    this.log = new CoordinatorLog(shard, time)
  }

  static open(
    shard: Shard,
    time: Time,
    limits: GroupCoordinatorLimits = defaultGroupLimits
  ): Effect.Effect<GroupCoordinator, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const coordinator = new GroupCoordinator(shard, time, limits)
      const storedById = new Map<string, StoredGroup & { readonly sinceMs: number }>()
      yield* coordinator.log.replay("consumer groups", (record) => coordinator.take(record, storedById))
      coordinator.restore(storedById)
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
    return this.groupsById.get(groupId)
  }

  groups(): IterableIterator<Group> {
    return this.groupsById.values()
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
    const group = this.groupsById.get(groupId) ?? (request.memberId === "" ? this.beginWithin(groupId) : undefined)
    if (group === undefined) {
      return answer(joinRefused(request.memberId === "" ? "coordinatorNotAvailable" : "unknownMemberId", request.memberId))
    }
    if (this.memory.allowsJoin(group, request)) group.classic.join(request, answer, this.uptimeMs())
    else answer(joinRefused("groupMaxSizeReached", memberId))
    this.settle(group)
  }

  sync(groupId: string, request: SyncRequest, answer: Answer<SyncResult>): void {
    const group = this.groupsById.get(groupId)
    if (group === undefined) return answer(syncRefused("unknownMemberId"))
    if (!this.memory.allowsSync(group, request)) return answer(syncRefused("groupMaxSizeReached"))
    group.classic.sync(request, answer, this.uptimeMs())
    this.settle(group)
  }

  heartbeat(groupId: string, request: MemberIdentity & { readonly generation: number }): GroupError | undefined {
    const group = this.groupsById.get(groupId)
    return group === undefined ? "unknownMemberId" : group.classic.heartbeat(request, this.uptimeMs())
  }

  /** What became of each of them. */
  leave(groupId: string, members: ReadonlyArray<MemberIdentity>): ReadonlyArray<GroupError | undefined> {
    const group = this.groupsById.get(groupId)
    if (group === undefined) return members.map(() => "unknownMemberId")
    const errors = members.map((member) => group.classic.leave(member, this.uptimeMs()))
    this.settle(group)
    return errors
  }

  /** Calls back when all that the group has written until now is durable, or was refused. */
  whenWritten(groupId: string, callback: () => void): void {
    const group = this.groupsById.get(groupId)
    if (group === undefined || group.writes === 0) callback()
    else group.waiting.push(callback)
  }

  /** The client went away before its join was answered. */
  abandon(groupId: string, memberId: string): void {
    const group = this.groupsById.get(groupId)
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
    if (!isStorable(groupId)) return "invalidGroupId"
    const known = this.groupsById.get(groupId)
    if (known === undefined && request.generation >= 0) return "illegalGeneration"
    const group = known ?? this.beginWithin(groupId)
    if (group === undefined) return "coordinatorNotAvailable"
    const problem = group.classic.commitProblem(request, this.uptimeMs())
    if (problem !== undefined) return problem
    if (!this.memory.allowsCommit(group, commits)) {
      if (known === undefined) this.endIfUnused(group)
      return "invalidCommitOffsetSize"
    }
    this.storeOffsets(groupId, commits, done)
    return undefined
  }

  /** Stores offsets that were checked before, also those of a transaction that has committed: nothing is refused any more. */
  storeOffsets(groupId: string, commits: ReadonlyArray<OffsetCommit>, done: Done): void {
    const group = this.groupsById.get(groupId) ?? this.begin(groupId)
    const records = commits.map(
      ({ committed, partition, topic }) => [offsetKey(groupId, topic, partition), encodeOffset(committed)] as const
    )
    this.write(group, records, (error) => {
      if (error === undefined)
        for (const { committed, partition, topic } of commits) group.offsets.set(topic, partition, committed)
      this.memory.countOffsets(group)
      done(error)
    })
  }

  /** Deletes an empty group with all its offsets. */
  remove(groupId: string, done: Done): "groupIdNotFound" | "nonEmptyGroup" | undefined {
    const group = this.groupsById.get(groupId)
    if (group === undefined) return "groupIdNotFound"
    if (group.classic.state !== "empty") return "nonEmptyGroup"
    group.classic.revokePromisedIds()
    this.removeOffsets(group, group.offsets.places(), (error) => {
      if (error === undefined) this.endIfUnused(group)
      done(error)
    })
    return undefined
  }

  /** Deletes offsets of a group, as far as none of its members reads their topic. */
  removeOffsets(group: Group, places: ReadonlyArray<OffsetPlace>, done: Done): void {
    const kept = group as Kept
    const records = places.map(({ partition, topic }) => [offsetKey(kept.classic.groupId, topic, partition), undefined] as const)
    if (kept.isStored && kept.classic.isDeserted && places.length === kept.offsets.places().length) {
      records.push([groupKey(kept.classic.groupId), undefined])
    }
    // In pieces: all of them may be more than a batch holds.
    let failure: StorageError | undefined
    for (let from = 0; from === 0 || from < records.length; from += removalsPerWrite) {
      const to = from + removalsPerWrite
      this.write(kept, records.slice(from, to), (error) => {
        failure ??= error
        if (error === undefined) for (const { partition, topic } of places.slice(from, to)) kept.offsets.delete(topic, partition)
        this.memory.countOffsets(kept)
        if (to >= records.length) done(failure)
      })
    }
  }

  /** The topic is gone: one that is made later under its name is another. */
  forgetTopics(isGone: (topic: string, committed: CommittedOffset) => boolean): void {
    for (const group of this.groupsById.values()) {
      const places = group.offsets.places(isGone)
      if (places.length > 0) this.removeOffsets(group, places, () => {})
      // Nobody is given them meanwhile. If the removal is lost, the next start does it again.
      for (const { partition, topic } of places) group.offsets.delete(topic, partition)
    }
  }

  /** Called every few seconds: offsets that are too old go, and groups of which nothing is left. */
  maintain(): void {
    const nowMs = this.time.nowMs()
    if (Math.abs(nowMs - this.sweptMs) < sweepIntervalMs) return
    this.sweptMs = nowMs
    for (const group of [...this.groupsById.values()]) {
      if (group.writes > 0) continue
      const places = this.expired(group, nowMs)
      if (places.length > 0 || group.offsets.isEmpty) this.removeOffsets(group, places, () => this.endIfUnused(group))
    }
  }

  /** Nobody is answered from now on; what has gathered is appended. The last thing before the engine closes. */
  close(): void {
    this.isClosed = true
    for (const group of this.groupsById.values()) group.disarm?.()
    this.log.flush()
  }

  private expired({ classic, offsets, sinceMs }: Kept, nowMs: number): ReadonlyArray<OffsetPlace> {
    const isOld = (fromMs: number) => nowMs - fromMs >= this.limits.offsetRetentionMs
    if (classic.protocolType === undefined) return offsets.places((_, { committedMs }) => isOld(committedMs))
    if (classic.isDeserted && classic.state === "empty") {
      return offsets.places((_, { committedMs }) => isOld(Math.max(sinceMs, committedMs)))
    }
    const topics = classic.state === "stable" ? classic.topics() : undefined
    return topics === undefined ? [] : offsets.places((topic, { committedMs }) => !topics.has(topic) && isOld(committedMs))
  }

  private endIfUnused(group: Kept): void {
    const { classic, offsets, writes } = group
    if (writes > 0 || !offsets.isEmpty || !classic.isDeserted || classic.state !== "empty") return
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

  private begin(groupId: string, classic = new ClassicGroup(groupId, this.limits)): Kept {
    const group: Kept = {
      classic,
      offsets: new GroupOffsets(Buffer.byteLength(groupId)),
      memberBytes: 0,
      offsetBytes: 0,
      sinceMs: this.time.nowMs(),
      isStored: false,
      writes: 0,
      waiting: [],
      armedMs: Number.POSITIVE_INFINITY,
      disarm: undefined
    }
    this.groupsById.set(groupId, group)
    this.memory.countMembers(group)
    return group
  }

  /** Does what the group said. */
  private settle(group: Kept): void {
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

  private write(group: Kept, records: ReadonlyArray<KeyedRecord>, done: Done): void {
    if (records.length === 0) return done(undefined)
    const waiting: Array<() => void> = []
    group.writes++
    group.waiting = waiting
    this.log.write(records, (error) => {
      group.writes--
      if (this.isClosed) return
      done(error)
      for (const callback of waiting.splice(0)) callback()
    })
  }

  private arm(group: Kept): void {
    const { wakeMs } = group.classic
    if (this.isClosed || wakeMs >= group.armedMs) return
    group.disarm?.()
    group.armedMs = wakeMs
    group.disarm = this.time.after(Math.ceil(wakeMs - this.uptimeMs()), () => {
      group.armedMs = Number.POSITIVE_INFINITY
      group.classic.tick(this.uptimeMs())
      this.settle(group)
    })
  }

  private take({ key, value }: RecordCursor, storedById: Map<string, StoredGroup & { readonly sinceMs: number }>): void {
    const about = key === undefined ? undefined : readGroupKey(key)
    if (about === undefined) return
    if (about.kind === "group") {
      const stored = value === undefined ? undefined : decodeGroup(value)
      if (stored === undefined) storedById.delete(about.group)
      else storedById.set(about.group, stored)
      return
    }
    const committed = value === undefined ? undefined : decodeOffset(value)
    if (committed === undefined) this.groupsById.get(about.group)?.offsets.delete(about.topic, about.partition)
    else (this.groupsById.get(about.group) ?? this.begin(about.group)).offsets.set(about.topic, about.partition, committed)
  }

  private restore(storedById: ReadonlyMap<string, StoredGroup & { readonly sinceMs: number }>): void {
    for (const [groupId, stored] of storedById) {
      const classic = ClassicGroup.restore(groupId, this.limits, stored, this.uptimeMs())
      const replayed = this.groupsById.get(groupId)
      if (replayed !== undefined) this.memory.countMembers(replayed, 0)
      const offsets = replayed?.offsets
      this.groupsById.delete(groupId)
      const group = this.begin(groupId, classic)
      for (const { partition, topic } of offsets?.places() ?? []) {
        group.offsets.set(topic, partition, offsets?.get(topic, partition) as CommittedOffset)
      }
      group.isStored = true
      group.sinceMs = stored.sinceMs
      this.arm(group)
    }
    for (const group of [...this.groupsById.values()]) {
      this.memory.countOffsets(group)
      this.endIfUnused(group)
    }
  }
}
