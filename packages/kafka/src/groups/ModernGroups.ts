/**
 * The coordinator's part for groups whose partitions the broker assigns: stores their events, answers once those are durable, and converts
 * between them and classic groups.
 *
 * Invariant: memory may be ahead of the log, but no member is told of it. After a failed write every answer is refused until the keys of
 * that write are stored again.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { indirectWork } from "@effectmq/network/budgets/ConnectionBudget"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { ClassicGroup } from "./core/ClassicGroup.js"
import {
  type Answer,
  type JoinRequest,
  type JoinResult,
  joinRefused,
  type SyncRequest,
  type SyncResult,
  syncRefused
} from "./core/GroupMessages.js"
import type { GroupLimits } from "../options/GroupCoordinatorLimits.js"
import { encodeGroup, groupKey } from "./core/GroupRecords.js"
import type { Records, Written } from "./CoordinatorLog.js"
import type { CountedGroup, GroupMemory } from "./GroupMemory.js"
import { downgrade, joinClassic, syncClassic, upgrade } from "./core/classicMembers.js"
import { encodeEvent } from "./core/eventRecords.js"
import type { GroupEvent } from "./core/GroupState.js"
import { type HeartbeatRequest, type HeartbeatResult, memberEpochs, type Refusal, refusal } from "./core/Heartbeat.js"
import { ModernGroup } from "./core/ModernGroup.js"
import type { GroupTopics } from "./core/PartitionKey.js"

export interface ConvertibleGroup extends CountedGroup {
  /** Empty while there is `modern`. */
  classic: ClassicGroup
  modern: ModernGroup | undefined
  /** Wall clock: when it was last stored as it is. */
  sinceMs: number
  /** Its classic record may be in the log. */
  isStored: boolean
  /** Records on their way. */
  writes: number
  /** Events whose write failed, by key. */
  unstored: Map<string, GroupEvent> | undefined
}

export interface ModernHost<Group> {
  readonly time: Time
  readonly limits: GroupLimits
  readonly topics: GroupTopics
  readonly memory: GroupMemory
  uptimeMs(): number
  write(group: Group, records: Records, done: Written): void
  whenWritten(groupId: string, callback: () => void): void
  settle(group: Group): void
}

const unavailable = "coordinatorNotAvailable"
const notStored = refusal(unavailable, "the group cannot be stored now")

/** As in Kafka, the first member gets epoch 2. */
const firstEpoch = 1

/** An event with more topics or partitions is encoded in a turn of its own. */
const entriesAtOnceMax = 20_000

const entriesOf = ({ kind, value }: GroupEvent): number => {
  if (kind === "epochs" || value === undefined) return 0
  return kind === "subscription"
    ? value.topicNames.length + value.matchedNames.length
    : value.assigned.size + value.revoking.size + value.target.length
}

export class ModernGroups<Group extends ConvertibleGroup> {
  /** The groups whose assignment is being computed. They take turns, one step in each turn of the event loop. */
  private readonly assigning = new Set<Group>()
  private isStepScheduled = false

  constructor(private readonly host: ModernHost<Group>) {}

  /** Drops the unfinished assignments. The next coordinator begins them again. */
  stop(): void {
    this.assigning.clear()
  }

  heartbeat(group: Group, request: HeartbeatRequest, answer: Answer<HeartbeatResult | Refusal>): void {
    const modern = this.modernFor(group, request)
    if (!(modern instanceof ModernGroup)) return answer(modern)
    const result = modern.heartbeat(request, this.host.uptimeMs(), this.host.memory.roomBytesOf(group))
    indirectWork.units += modern.takeWorkUnits()
    if (modern !== group.modern) {
      // A member that is refused converts nothing.
      if ("error" in result) return answer(result)
      this.adopt(group, modern)
    }
    this.reply(group, answer, result, notStored)
  }

  /** False: the group is a classic one, or was empty and has become one. */
  join(group: Group, request: JoinRequest, answer: Answer<JoinResult>): boolean {
    if (group.modern?.type === "consumer" && group.modern.size === 0) this.dissolve(group)
    if (group.modern === undefined) return false
    const result = joinClassic(group.modern, request, this.host.uptimeMs(), this.host.memory.roomBytesOf(group))
    indirectWork.units += group.modern.takeWorkUnits()
    this.reply(group, answer, result, joinRefused(unavailable, request.memberId))
    return true
  }

  sync(group: Group, modern: ModernGroup, request: SyncRequest, answer: Answer<SyncResult>): void {
    this.reply(group, answer, syncClassic(modern, request, this.host.uptimeMs()), syncRefused(unavailable))
  }

  /** Stores what has changed. A group whose members are all classic becomes a classic group. */
  settle(group: Group): void {
    const { modern, unstored } = group
    group.unstored = undefined
    const repeated = Array.from(
      unstored?.values() ?? [],
      (event) => modern?.state.current(event) ?? { ...event, value: undefined }
    )
    this.store(group, [...(modern?.takeEvents() ?? []), ...repeated])
    if (modern?.isAssigning === true) this.scheduleStep(group)
    if (modern === undefined || modern.size === 0 || modern.state.classicCount < modern.size) return
    const stored = downgrade(modern)
    group.classic = ClassicGroup.restore(modern.groupId, this.host.limits, stored, this.host.uptimeMs())
    group.isStored = true
    // If this is lost, the members are unknown after a restart and join again.
    this.host.write(group, [[groupKey(modern.groupId), encodeGroup(stored, this.host.time.nowMs())]], () => {})
    this.dissolve(group)
  }

  /** Of a group that has just begun. */
  beginShare(group: Group): void {
    const epochs = { type: "share", epoch: firstEpoch, assignmentEpoch: firstEpoch } as const
    this.adopt(group, ModernGroup.begin(group.classic.groupId, epochs, this.host.limits, this.host.topics))
  }

  /** It is a classic group from now on. */
  dissolve(group: Group): void {
    const { modern } = group
    modern?.dissolve()
    group.modern = undefined
    this.store(group, modern?.takeEvents() ?? [])
  }

  private scheduleStep(group?: Group): void {
    if (group !== undefined) this.assigning.add(group)
    if (this.isStepScheduled || this.assigning.size === 0) return
    this.isStepScheduled = true
    inTurnWithRoom("kafka.assignment", () => this.step(), this.host.time)
  }

  private step(): void {
    this.isStepScheduled = false
    const [group] = this.assigning
    this.assigning.delete(group)
    const modern = group?.modern
    modern?.continueAssignment(this.host.uptimeMs())
    if (modern?.isAssigning === false) this.host.settle(group)
    this.scheduleStep(modern?.isAssigning === true ? group : undefined)
  }

  private modernFor({ classic, modern, offsets, writes }: Group, { epoch, type }: HeartbeatRequest): ModernGroup | Refusal {
    if (modern?.type === type) return modern
    const { limits, topics } = this.host
    const isUnused = classic.protocolType === undefined && offsets.isEmpty
    if (modern !== undefined || epoch !== memberEpochs.join || (type === "share" && !isUnused)) {
      return refusal("groupIdNotFound", `${classic.groupId} is not a ${type} group`)
    }
    // They may be a consumer's offsets, whose metadata a share group would take for its state.
    if (type === "share" && writes > 0) return notStored
    if (classic.members.size > 0) {
      const work = { elements: 0 }
      const upgraded = upgrade(classic, limits, topics, this.host.uptimeMs(), work)
      // A client can repeat a conversion that is refused, so its connection pays for each attempt.
      indirectWork.units += work.elements
      return upgraded
    }
    return ModernGroup.begin(classic.groupId, { type, epoch: firstEpoch, assignmentEpoch: firstEpoch }, limits, topics)
  }

  private adopt(group: Group, modern: ModernGroup): void {
    const { classic } = group
    const nowMs = this.host.uptimeMs()
    group.modern = modern
    group.classic = new ClassicGroup(modern.groupId, this.host.limits)
    this.store(group, modern.takeEvents())
    if (group.isStored) this.host.write(group, [[groupKey(modern.groupId), undefined]], () => {})
    classic.interrupt(nowMs)
    for (const output of classic.takeOutputs()) {
      if (output.kind === "joined") output.answer(output.result)
      else if (output.kind === "synced") output.answer(output.result)
    }
  }

  private reply<Result>(group: Group, answer: Answer<Result>, result: Result, refused: Result): void {
    this.host.settle(group)
    this.host.whenWritten(group.classic.groupId, () => answer(group.unstored === undefined ? result : refused))
  }

  /** One write each: all of them may be more than a batch holds. */
  private store(group: Group, events: ReadonlyArray<GroupEvent>): void {
    const lastByKey = new Map(events.map((event) => [event.kind + ("memberId" in event ? event.memberId : ""), event]))
    for (const [key, event] of lastByKey) {
      if (event.kind === "epochs") group.sinceMs = this.host.time.nowMs()
      const { classic, sinceMs } = group
      const encode = () => [encodeEvent(classic.groupId, event, sinceMs)]
      this.host.write(group, entriesOf(event) > entriesAtOnceMax ? encode : encode(), (error) => {
        if (error !== undefined) group.unstored = (group.unstored ?? new Map()).set(key, event)
      })
    }
  }
}
