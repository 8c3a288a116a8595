/**
 * The branches of a log as one run sees them, and their names in its target.
 *
 * Records that a mirror has copied are inherited: they belong to the branches of the same job at the mirror's source, and keep its names.
 * The log's own forks divide the later records.
 */
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import type { Partition } from "../Connector.js"
import { deadLettersIdOf } from "../definitions/jobIdentity.js"
import type { Job } from "../jobs/Job.js"
import { type Handover, handoverOf } from "../jobs/secondSite.js"
import { type Branch, branchAt, commonForks, divergenceOf } from "./core/forks.js"
import { jobBranchAt } from "./jobBranches.js"
import type { ReadLog, RunState } from "./RunState.js"

export class ReaderBranches {
  private source: Handover | undefined

  constructor(
    private readonly job: Job,
    private readonly log: ReadLog,
    private readonly state: RunState
  ) {}

  /** Where the same job was at the source of a mirror that has ended, as `inherit` has found it. */
  get handover(): Handover | undefined {
    return this.source
  }

  get inheritedUntil(): number {
    return this.source === undefined ? 0 : (this.state.get("/inherited") ?? 0)
  }

  handoverOfDeadLetters(): Handover | undefined {
    const { job, log } = this
    const sharedId = deadLettersIdOf(job.settings.sharedId)
    return handoverOf(job.host.metadata.image(), log.topic(), log.shard.id.partition, { sharedId })
  }

  /**
   * Records a handover that the run has not seen yet, and returns the offset at which the run continues the source's job. Only the first
   * run gets one, because a later run has been given its start on purpose.
   */
  inherit(): number | undefined {
    const { job, state } = this
    const { life, positions, shard, topic } = this.log
    const handover = (this.source = handoverOf(job.host.metadata.image(), topic(), shard.id.partition, job.settings))
    if (handover === undefined || state.get("/handover") === handover.id) return undefined
    const laterForks = commonForks(life.forks()).filter(({ version }) => version >= handover.version)
    // A log in memory that was emptied has none of the copied records.
    const isEmptied = topic().engine === "memory" && shard.committedOffset() < handover.until
    const until = isEmptied ? 0 : Math.min(handover.until, shard.committedOffset(), divergenceOf(laterForks))
    const jobKey = `site-${job.settings.sharedId}`
    const isSuccessor = positions.get(topic().topicId, shard.id.partition, jobKey) !== handover.id
    positions.set(topic().topicId, shard.id.partition, handover.id, jobKey)
    state.set("/handover", handover.id)
    state.set("/inherited", until)
    state.set("/successor", isSuccessor ? 1 : undefined)
    return isSuccessor ? Math.min(handover.offset, until) : undefined
  }

  /** `forks` are those that apply to the run. */
  at(offset: number, forks: ReadonlyArray<Fork>): Branch {
    const until = this.inheritedUntil
    if (this.source !== undefined && offset < until) {
      const inherited = jobBranchAt(this.source, offset)
      return { forkId: undefined, from: inherited.from, until: Math.min(inherited.until, until), inherited }
    }
    const own = branchAt(forks, offset)
    return { ...own, from: Math.max(own.from, until) }
  }

  placeOf({ forkId, inherited }: Pick<Branch, "forkId" | "inherited">): Partition {
    const { life, shard, topic } = this.log
    if (inherited !== undefined) {
      const run = this.state.get("/successor") === undefined ? undefined : inherited.run
      return { name: topic().name, logId: inherited.logId, run, partition: shard.id.partition }
    }
    return { name: topic().name, logId: `${life.id}${topic().topicId}${forkId ?? ""}`, partition: shard.id.partition }
  }
}
