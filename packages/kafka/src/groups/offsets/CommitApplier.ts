/**
 * Gives a group the offsets of a commit that has become durable. A commit of very many offsets is applied in steps, and answered after the last.
 *
 * Invariant: `GroupRuntime` calls `finish` before any later write of the group ends, and before it deletes the group. So offsets change, and
 * writes are answered, in the order of the log.
 */
import { finishAtOnce, runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { OffsetPlace } from "../core/GroupOffsets.js"
import type { CommittedOffset } from "../core/GroupRecords.js"
import type { Written } from "../CoordinatorLog.js"
import type { CountedGroup, GroupMemory } from "../GroupMemory.js"
import type { GroupTopics } from "../core/PartitionKey.js"

type Commits = ReadonlyArray<OffsetPlace & { readonly committed: CommittedOffset; readonly record?: object | undefined }>

/** `runInSteps` never pauses within 32 steps, so the largest commit of a transaction, about 32,000 offsets, appears at once. */
const offsetsAtOnceMax = 32 * 1024

/** A commit that cannot appear at once has short steps, so that its first turn is no longer than the others. */
const offsetsPerStepOf = ({ length }: Commits): number => (length <= offsetsAtOnceMax ? offsetsAtOnceMax / 32 : 128)

export class CommitApplier {
  private readonly jobsByGroup = new Map<CountedGroup, Generator<void>>()

  constructor(
    private readonly topics: GroupTopics,
    private readonly memory: GroupMemory
  ) {}

  /** Returns the callback for the write of the commits, which begins in this turn. */
  onWritten(group: CountedGroup, commits: Commits, done: Written): Written {
    // A caller that has made the records ahead has checked that their topics are current, and has named their ids.
    const isChecked = commits.at(-1)?.record !== undefined && commits[0].committed.topicId !== undefined
    const topicIds = isChecked ? undefined : commits.map(({ topic }) => this.topics.get(topic)?.topicId)
    return (error) => {
      this.finish(group)
      if (error !== undefined) return done(error)
      const job = this.apply(group, commits, topicIds, done)
      this.jobsByGroup.set(group, job)
      runInSteps("kafka.commit-applier", job)
    }
  }

  finish(group: CountedGroup): void {
    const job = this.jobsByGroup.get(group)
    if (job !== undefined) finishAtOnce(job)
  }

  private *apply(
    group: CountedGroup,
    commits: Commits,
    topicIds: ReadonlyArray<number | undefined> | undefined,
    done: Written
  ): Generator<void> {
    for (let at = 0; at < commits.length; at++) {
      const { committed, partition, topic } = commits[at]
      // The deletion of a topic does not see a commit that is being written. The next start removes its record.
      const topicId = topicIds === undefined ? committed.topicId : topicIds[at]
      if (this.topics.get(topic)?.topicId === topicId) group.offsets.set(topic, partition, committed)
      if ((at + 1) % offsetsPerStepOf(commits) === 0) yield
    }
    this.jobsByGroup.delete(group)
    this.memory.countOffsets(group)
    done(undefined)
  }
}
