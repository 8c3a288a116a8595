/**
 * Removes the offsets of deleted topics. No index leads from a topic to its groups, because it would cost memory for each group. Instead, one
 * pass over all groups serves all topics that were deleted since the last pass.
 *
 * Invariant: the coordinator calls `removeFrom` whenever it looks a group up, so no request sees an offset of a deleted topic.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { OffsetPlace } from "../core/GroupOffsets.js"
import type { CoordinatorLog } from "../CoordinatorLog.js"
import type { CountedGroup, GroupMemory } from "../GroupMemory.js"
import { OffsetTombstones } from "./OffsetTombstones.js"

/** Between two passes. */
const pauseMs = 1000

export class DeletedTopicOffsets {
  /** The deleted topics that wait for a pass, each with the groups that have since committed for a new topic of that name. */
  private readonly exemptByTopic = new Map<string, Set<CountedGroup>>()
  private readonly tombstones: OffsetTombstones
  /** Whether a pass, or the pause after it, is under way. */
  private isBusy = false
  private isStopped = false
  private cancelPause: (() => void) | undefined

  constructor(
    private readonly groupsById: ReadonlyMap<string, CountedGroup>,
    private readonly memory: GroupMemory,
    log: CoordinatorLog,
    private readonly time: Time
  ) {
    this.tombstones = new OffsetTombstones(log)
  }

  add(names: Iterable<string>): void {
    for (const name of names) this.exemptByTopic.set(name, new Set())
    if (!this.isBusy) this.beginPass()
  }

  removeFrom(group: CountedGroup): void {
    const { exemptByTopic } = this
    if (exemptByTopic.size === 0) return
    const read = group.offsets.topics()
    for (const topic of (read.size < exemptByTopic.size ? read : exemptByTopic).keys()) {
      if (!read.has(topic) || exemptByTopic.get(topic)?.has(group) !== false) continue
      this.tombstones.add(group.classic.groupId, [topic, group.offsets.deleteTopic(topic)])
      this.memory.countOffsets(group)
    }
  }

  /** To be called before the commits are written. */
  prepareCommit(group: CountedGroup, commits: ReadonlyArray<OffsetPlace>): void {
    this.removeFrom(group)
    this.tombstones.writeOf(group.classic.groupId)
    if (this.exemptByTopic.size > 0) for (const { topic } of commits) this.exemptByTopic.get(topic)?.add(group)
  }

  stop(): void {
    this.isStopped = true
    this.cancelPause?.()
    this.tombstones.stop()
  }

  private beginPass(): void {
    this.isBusy = this.exemptByTopic.size > 0
    if (this.isBusy) runInSteps("kafka.deleted-topic-offsets", this.pass())
  }

  private *pass(): Generator<void> {
    const covered = [...this.exemptByTopic]
    for (const group of this.groupsById.values()) if (!this.isStopped) yield this.removeFrom(group)
    if (this.isStopped) return
    // A topic that was deleted again during the pass has a new set.
    for (const [topic, exempt] of covered) if (this.exemptByTopic.get(topic) === exempt) this.exemptByTopic.delete(topic)
    this.tombstones.start()
    this.cancelPause = this.time.after(pauseMs, () => this.beginPass())
  }
}
