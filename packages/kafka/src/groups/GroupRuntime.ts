/**
 * The groups of one coordinator in memory and in its log. It restores and creates them, carries out their outputs, runs their timers,
 * writes their offsets, and expires them. `GroupCoordinator` checks the requests and decides which of these steps they take.
 *
 * Invariants
 * - Visible offsets are durable. They change when their record has committed, in the order of the log.
 * - A group has at most one timer, and none while it waits for nothing.
 * - A group without members ends when its offsets have expired or were deleted.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { runInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { CoordinatorLog, type Records, type Written } from "./CoordinatorLog.js"
import { GroupMemory } from "./GroupMemory.js"
import { ModernGroup } from "./core/ModernGroup.js"
import type { GroupTopics } from "./core/PartitionKey.js"
import { CommitApplier } from "./offsets/CommitApplier.js"
import { DeletedTopicOffsets } from "./offsets/DeletedTopicOffsets.js"
import { expiredOffsets, isDeserted } from "./offsets/expiry.js"
import type { GroupCoordinatorLimits } from "../options/GroupCoordinatorLimits.js"
import { type ReplayedGroup, replayGroups } from "./GroupReplay.js"
import { type ConvertibleGroup, ModernGroups } from "./ModernGroups.js"
import { OffsetRemoval } from "./offsets/OffsetRemoval.js"
import { ClassicGroup } from "./core/ClassicGroup.js"
import type { GroupOutput } from "./core/GroupMessages.js"
import { GroupOffsets, type OffsetPlace } from "./core/GroupOffsets.js"
import { encodeGroup, groupKey } from "./core/GroupRecords.js"
import { type OffsetCommit, offsetRecord } from "./Group.js"

export interface RunningGroup extends ConvertibleGroup {
  /** The callbacks that wait for the newest write. */
  waiting: Array<() => void>
  removal: OffsetRemoval | undefined
  armedMs: number
  disarm: (() => void) | undefined
}

const sweepIntervalMs = 60_000
/** One sweep expires at most this many offsets of a group. */
const expiredOffsetsMax = 10_000

export class GroupRuntime {
  private readonly groupsById = new Map<string, RunningGroup>()
  private readonly log: CoordinatorLog
  readonly limits: GroupCoordinatorLimits
  readonly memory: GroupMemory
  readonly modern: ModernGroups<RunningGroup>
  private readonly deleted: DeletedTopicOffsets
  private readonly applier: CommitApplier
  private sweptMs = 0
  private isClosed = false

  private constructor(
    shard: Shard,
    private readonly time: Time,
    limits: GroupCoordinatorLimits,
    private readonly topics: GroupTopics,
    budget: Budget
  ) {
    this.limits = { ...limits }
    this.memory = new GroupMemory(this.limits, budget.ofTenant("consumerGroups", shard.id.tenant))
    this.log = new CoordinatorLog(shard, time, () => topics.tenantCreatedAtMs)
    this.deleted = new DeletedTopicOffsets(this.groupsById, this.memory, this.log, time)
    this.applier = new CommitApplier(topics, this.memory)
    this.modern = new ModernGroups<RunningGroup>({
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
    limits: GroupCoordinatorLimits,
    topics: GroupTopics
  ): Effect.Effect<GroupRuntime, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const runtime = new GroupRuntime(shard, time, limits, topics, yield* MemoryBudget)
      const restore = visitInSteps("kafka.group-coordinator", yield* replayGroups(shard), ([groupId, group]) =>
        runtime.restore(groupId, group)
      )
      yield* Effect.onInterrupt(restore, () => Effect.sync(() => runtime.close()))
      return runtime
    })
  }

  get size(): number {
    return this.groupsById.size
  }

  /** A shorter retention of offsets applies at once. */
  configure(limits: GroupCoordinatorLimits): void {
    const isShorter = limits.offsetRetentionMs < this.limits.offsetRetentionMs
    Object.assign(this.limits, limits)
    if (!isShorter) return
    this.sweptMs = 0
    this.maintain()
  }

  get recordBytesMax(): number {
    return this.log.recordBytesMax
  }

  has(groupId: string): boolean {
    return this.groupsById.has(groupId)
  }

  *groups(): IterableIterator<RunningGroup> {
    for (const group of this.groupsById.values()) {
      this.deleted.removeFrom(group)
      yield group
    }
  }

  whenWritten(groupId: string, callback: () => void): void {
    const group = this.find(groupId)
    if (group === undefined || group.writes === 0) callback()
    else group.waiting.push(callback)
  }

  storeOffsets(groupId: string, commits: ReadonlyArray<OffsetCommit>, done: Written): void {
    const group = this.find(groupId) ?? this.begin(groupId)
    this.deleted.prepareCommit(group, commits)
    const records = commits.map((commit) => commit.record ?? offsetRecord(groupId, commit))
    if (records.length === 0) done(undefined)
    else this.log.write(records, this.applier.onWritten(group, commits, this.beginWrite(group, done)))
  }

  removeOffsets(group: RunningGroup, places: ReadonlyArray<OffsetPlace>, done: Written): void {
    const removesGroup = group.isStored && group.classic.isDeserted && places.length === group.offsets.places().length
    if (places.length === 0 && !removesGroup) return done(undefined)
    const onRemoved = (removed: ReadonlyArray<OffsetPlace>) => {
      this.applier.finish(group)
      for (const { partition, topic } of removed) group.offsets.delete(topic, partition)
      this.memory.countOffsets(group)
    }
    const options = { groupId: group.classic.groupId, places, removesGroup, onRemoved, isClosed: () => this.isClosed }
    group.removal = new OffsetRemoval(this.log, { ...options, done: this.beginWrite(group, done) })
    group.removal.writePortion()
  }

  /** Applies the rest of a large commit that is already durable. */
  finishCommits(group: RunningGroup): void {
    this.applier.finish(group)
  }

  forgetTopicsNamed(names: ReadonlySet<string>): void {
    this.deleted.add(names)
  }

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

  close(): void {
    this.isClosed = true
    this.memory.isClosed = true
    this.deleted.stop()
    this.modern.stop()
    for (const group of this.groupsById.values()) group.disarm?.()
    this.log.flush()
  }

  find(groupId: string): RunningGroup | undefined {
    const group = this.groupsById.get(groupId)
    if (group !== undefined) this.deleted.removeFrom(group)
    return group
  }

  /** The classic key is removed last, so whoever waits for that waits for all. */
  dissolve(group: RunningGroup): void {
    group.isStored ||= group.modern !== undefined
    this.modern.dissolve(group)
  }

  endIfUnused(group: RunningGroup): void {
    const { classic, modern, offsets, unstored, writes } = group
    if (writes > 0 || !offsets.isEmpty || !isDeserted(group) || modern !== undefined || unstored !== undefined) return
    group.disarm?.()
    this.memory.countMembers(group, 0)
    if (this.groupsById.get(classic.groupId) === group) this.groupsById.delete(classic.groupId)
  }

  uptimeMs(): number {
    return this.time.uptimeMs()
  }

  /** A new group; undefined where there are too many. */
  beginWithin(groupId: string): RunningGroup | undefined {
    return this.groupsById.size >= this.limits.groupsMax || this.memory.isFull ? undefined : this.begin(groupId)
  }

  private begin(groupId: string, offsets = new GroupOffsets(Buffer.byteLength(groupId))): RunningGroup {
    const group: RunningGroup = {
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

  /** Carries out the outputs of a group after it has handled a request or a tick. */
  settle(group: RunningGroup): void {
    this.modern.settle(group)
    for (const output of group.classic.takeOutputs()) this.carryOut(group, output)
    this.arm(group)
    this.memory.countMembers(group)
  }

  private carryOut(group: RunningGroup, output: GroupOutput): void {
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

  private write(group: RunningGroup, records: Records, done: Written): void {
    if (typeof records !== "function" && records.length === 0) done(undefined)
    else this.log.write(records, this.beginWrite(group, done))
  }

  private beginWrite(group: RunningGroup, done: Written): Written {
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

  arm(group: RunningGroup): void {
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
