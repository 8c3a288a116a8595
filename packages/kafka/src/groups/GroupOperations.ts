/**
 * What an operator sees of the groups of a tenant, and does with them, beside the protocol.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Coordinators } from "./Coordinators.js"
import type { ConfirmedOffset, GroupMember, OffsetChange } from "@effectmq/schemas/admin/Groups"
import { asConfirmed, offsetAfterReset } from "@effectmq/schemas/admin/offsetReset"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { readAssignedPartitions } from "./core/ConsumerProtocol.js"
import { heldKeys } from "./core/GroupState.js"
import { topicsOf } from "./core/PartitionKey.js"
import { removeGroup, type PendingGroupOffsets } from "./removeGroup.js"
import { LagReader, type GroupProgress, type PartitionProgress } from "./lag/LagReader.js"
import { fenceShares, resetShare } from "./shareStore.js"
import { TimestampSearch } from "../records/timestamps.js"
import type { TenantTopics } from "../topics/TenantTopics.js"
import { commitStamp } from "./core/GroupOffsets.js"
import type { Group, OffsetCommit } from "./Group.js"

/** Where a group continues: at an offset, at the first record that is not older than a time, or at a distance from its committed offset. */
export type ResetTarget =
  | { readonly to: "earliest" | "latest" }
  | { readonly to: "offset"; readonly offset: number }
  | { readonly to: "time"; readonly timeMs: number }
  | { readonly to: "shift"; readonly shift: number }

/** Finds the offsets that open transactions have committed for a group, if there are any. */
export type PendingLookup = (groupId: string) => PendingGroupOffsets | "loading" | undefined

export class GroupRefused extends Data.TaggedError("GroupRefused")<{
  readonly reason: "unknownGroup" | "unknownTopic" | "inUse" | "outdated" | "unavailable"
  readonly message: string
}> {}

const unavailable = (error: StorageError | OffsetOutOfRange) =>
  new GroupRefused({
    reason: "unavailable",
    message: error._tag === "StorageError" ? error.message : "records were removed meanwhile"
  })

const unknownGroup = (groupId: string) =>
  new GroupRefused({ reason: "unknownGroup", message: `there is no consumer group ${groupId}` })

const unknownTopic = (message: string) => new GroupRefused({ reason: "unknownTopic", message })

const inUse = (groupId: string) =>
  new GroupRefused({ reason: "inUse", message: `the group ${groupId} has active consumers: stop them first` })

/** The leader of a classic group chooses these bytes, and they are decoded in one turn. This is room for about 100,000 partitions. */
const assignmentBytesMax = 512 * 1024

const nobody = { memberId: "", instanceId: undefined, generation: -1 }

export class GroupOperations {
  constructor(
    readonly coordinator: Omit<Coordinators, "has" | "logAt" | "ownershipOf" | "ownerships">,
    private readonly topics: TenantTopics,
    /** The node that looks after a group; undefined while there is none. */
    private readonly coordinatorOf: (groupId: string) => number | undefined = () => topics.nodeId,
    private readonly pendingOf: PendingLookup = () => undefined
  ) {}

  find(groupId: string): Effect.Effect<Group, GroupRefused> {
    return Effect.suspend(() => {
      const group = this.elsewhere(groupId) === undefined ? this.coordinator.group(groupId) : undefined
      return group === undefined ? Effect.fail(unknownGroup(groupId)) : Effect.succeed(group)
    })
  }

  /**
   * The partitions of each member, by member id. A classic group that does not use the consumer protocol has none, and one whose assignments
   * exceed `assignmentBytesMax` has them only for its first members.
   */
  assignments(group: Group): ReadonlyMap<string, GroupMember["assignment"]> {
    return finishAtOnce(this.assignmentsInSteps(group))
  }

  /** The same as a job. It reads the group in its first step. */
  *assignmentsInSteps({ classic, modern }: Group): Generator<void, ReadonlyMap<string, GroupMember["assignment"]>> {
    if (modern === undefined) {
      const named = readAssignedPartitions(classic.protocolType === "consumer" ? classic.members.all() : [], assignmentBytesMax)
      return new Map(Array.from(named, ([memberId, assignment]) => [memberId, this.existing(assignment)]))
    }
    const { state } = modern
    const members = Array.from(state.subscriptionsById.keys(), (memberId) => [memberId, state.assignmentOf(memberId)] as const)
    const byMember = new Map<string, GroupMember["assignment"]>()
    for (const [memberId, held] of members) {
      const assignment: Array<{ readonly topic: string; readonly partitions: Array<number> }> = []
      for (const [topicId, partitions] of topicsOf(heldKeys(held))) {
        const topic = this.topics.byId(topicId)
        if (topic !== undefined) assignment.push({ topic: topic.name, partitions })
        yield
      }
      byMember.set(memberId, assignment)
    }
    return byMember
  }

  /** A classic leader can assign anything. Only partitions that exist are shown, each once. */
  private existing(assignment: NonNullable<GroupMember["assignment"]>): GroupMember["assignment"] {
    const partitionsByTopic = new Map<string, Set<number>>()
    for (const { partitions, topic } of assignment) {
      const count = this.topics.get(topic)?.partitions ?? 0
      for (const partition of partitions) {
        if (partition < 0 || partition >= count) continue
        partitionsByTopic.set(topic, (partitionsByTopic.get(topic) ?? new Set<number>()).add(partition))
      }
    }
    return Array.from(partitionsByTopic, ([topic, partitions]) => ({ topic, partitions: [...partitions] }))
  }

  /** For one pass over many groups, where the lag of each partition is not needed. */
  lagReader(): LagReader {
    return new LagReader(this.topics)
  }

  /** By topic and partition, for every partition that it has committed something of. One on a lost node does not hide the others. */
  reachableProgress(group: Group): Effect.Effect<GroupProgress> {
    return Effect.suspend(() => this.lagReader().progressOf(group))
  }

  /** The same, but it fails unless every partition answers. */
  progress(group: Group): Effect.Effect<ReadonlyArray<PartitionProgress>, GroupRefused> {
    return Effect.flatMap(this.reachableProgress(group), ({ partitions, unavailable: [missing] }) =>
      missing === undefined
        ? Effect.succeed(partitions)
        : Effect.fail(new GroupRefused({ reason: "unavailable", message: missing.reason }))
    )
  }

  /** The offsets that `reset` would set now. It fails where `reset` would. */
  previewReset(
    groupId: string,
    topicName: string | undefined,
    target: ResetTarget,
    partitions?: ReadonlyArray<number>
  ): Effect.Effect<ReadonlyArray<OffsetChange>, GroupRefused> {
    return Effect.map(this.planReset(groupId, topicName, target, partitions), ({ changes }) => changes)
  }

  /** Moves the offsets of a group without members: in one topic, which it may not have read yet, or in all that it has read. */
  reset(
    groupId: string,
    topicName: string | undefined,
    target: ResetTarget,
    partitions?: ReadonlyArray<number>,
    confirmed?: ReadonlyArray<ConfirmedOffset>
  ): Effect.Effect<ReadonlyArray<OffsetChange>, GroupRefused> {
    return Effect.gen({ self: this }, function* () {
      const { changes, commits } = yield* this.planReset(groupId, topicName, target, partitions, confirmed)
      yield* awaitCallback<void, GroupRefused>((resume) => {
        const done = (error: StorageError | undefined) =>
          resume(error === undefined ? Effect.void : Effect.fail(unavailable(error)))
        const found = this.coordinator.group(groupId)
        if (found?.modern?.type === "share" && found.modern.size === 0) {
          fenceShares(found, commits)
          return this.coordinator.storeOffsets(groupId, commits, done)
        }
        const problem = this.coordinator.commit(groupId, nobody, commits, done)
        if (problem === "invalidCommitOffsetSize")
          resume(Effect.fail(new GroupRefused({ reason: "unavailable", message: "the group has no room for these offsets" })))
        else if (problem !== undefined) resume(Effect.fail(inUse(groupId)))
      })
      return changes
    })
  }

  /** Deletes a group that nobody is in, and the offsets that open transactions have committed for it. */
  remove(groupId: string): Effect.Effect<void, GroupRefused> {
    return awaitCallback<void, GroupRefused>((resume) => {
      if (this.elsewhere(groupId) !== undefined) return resume(Effect.fail(unknownGroup(groupId)))
      const pending = this.pendingOf(groupId)
      if (pending === "loading") {
        return resume(Effect.fail(new GroupRefused({ reason: "unavailable", message: "transactions are still being loaded" })))
      }
      const problem = removeGroup(this.coordinator, pending, groupId, (error) => {
        resume(error === undefined ? Effect.void : Effect.fail(unavailable(error)))
      })
      if (problem !== undefined) resume(Effect.fail(problem === "groupIdNotFound" ? unknownGroup(groupId) : inUse(groupId)))
    })
  }

  /** Why the group is not this node's, if so: no consumer would be given an offset that is stored here. */
  private elsewhere(groupId: string): string | undefined {
    const nodeId = this.coordinatorOf(groupId)
    if (nodeId === this.topics.nodeId) return undefined
    return nodeId === undefined
      ? `no node coordinates the consumer group ${groupId} yet`
      : `node ${nodeId} coordinates the consumer group ${groupId}, not this one`
  }

  private planReset(
    groupId: string,
    topicName: string | undefined,
    target: ResetTarget,
    partitions?: ReadonlyArray<number>,
    confirmed?: ReadonlyArray<ConfirmedOffset>
  ) {
    return Effect.gen({ self: this }, function* () {
      const group = this.coordinator.group(groupId)
      if (group === undefined && (topicName === undefined || target.to === "shift")) yield* this.find(groupId)
      if (group?.classic.isDeserted === false || (group?.modern?.size ?? 0) > 0) return yield* Effect.fail(inUse(groupId))
      const names = topicName === undefined ? [...(group?.offsets.topics().keys() ?? [])] : [topicName]
      const planned: Array<OffsetChange> = []
      const topicsOfPlanned: Array<Topic> = []
      const pause = makePause("kafka.group-operations")
      for (const name of names) {
        const topic = this.topics.get(name)
        if (topic === undefined) return yield* unknownTopic(`there is no topic ${name}`)
        const missing = partitions?.find((partition) => partition >= topic.partitions)
        if (missing !== undefined) return yield* unknownTopic(`the topic ${name} has no partition ${missing}`)
        if (this.elsewhere(groupId) !== undefined) break
        for (const partition of new Set(partitions ?? Array(topic.partitions).keys())) {
          yield* pause
          const offset = group?.offsets.get(name, partition)?.offset ?? -1
          if (target.to === "shift" && offset < 0) continue
          planned.push(yield* this.locate(topic, partition, offset < 0 ? null : offset, target, pause))
          topicsOfPlanned.push(topic)
        }
      }
      const changes = asConfirmed(planned, confirmed)
      const commits: Array<OffsetCommit> = []
      for (const [at, { newOffset, partition }] of typeof changes === "string" ? [] : changes.entries()) {
        yield* pause
        const topic = topicsOfPlanned[at]
        const state = group?.modern?.type === "share" ? resetShare(group, topic, newOffset) : { offset: newOffset, metadata: "" }
        commits.push({
          topic: topic.name,
          partition,
          committed: { ...state, leaderEpoch: -1, ...commitStamp(topic, agreedNowMs()) }
        })
      }
      // The admin API takes a group that is not known here to the other nodes.
      const message = this.elsewhere(groupId)
      if (message !== undefined) return yield* Effect.fail(new GroupRefused({ reason: "unknownGroup", message }))
      if (typeof changes === "string") return yield* Effect.fail(new GroupRefused({ reason: "outdated", message: changes }))
      return { changes, commits }
    })
  }

  private locate(
    topic: Topic,
    partition: number,
    offset: number | null,
    target: ResetTarget,
    pause: Effect.Effect<void>
  ): Effect.Effect<OffsetChange, GroupRefused> {
    return Effect.gen({ self: this }, function* () {
      const shard = yield* this.topics.look(topic, partition)
      const found = target.to === "time" ? yield* new TimestampSearch().firstSince(shard, target.timeMs, pause) : undefined
      const position = { offset, startOffset: shard.startOffset(), endOffset: shard.committedOffset() }
      const changeTo = (newOffset: number): OffsetChange => ({ topic: topic.name, partition, newOffset, ...position })
      switch (target.to) {
        case "time":
          return changeTo(found?.offset ?? position.endOffset)
        case "offset":
          return changeTo(offsetAfterReset({ to: target.offset }, position))
        case "shift":
          return changeTo(offsetAfterReset({ shift: target.shift }, position))
        default:
          return changeTo(offsetAfterReset(target, position))
      }
    }).pipe(Effect.mapError(unavailable))
  }
}
