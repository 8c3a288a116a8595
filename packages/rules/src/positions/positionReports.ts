/**
 * Describes a run's position and dead letters for the same job at a second site.
 *
 * No report needs the target, which may be down, and which a paused job does not ask.
 */
import { earlierBranchesMax, type JobBranch, type JobPosition } from "@effectmq/schemas/metadata/SourceJob"
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import type { Partition } from "../Connector.js"
import { type Branch, forksOfTarget } from "./core/forks.js"
import type { IdSchemes } from "./IdSchemes.js"
import { refusalRangesOf } from "./jobBranches.js"
import type { ReaderBranches } from "./ReaderBranches.js"
import type { ReadLog, RunState } from "./RunState.js"

export interface ReportedRun {
  readonly log: ReadLog
  readonly state: RunState
  readonly branches: ReaderBranches
  readonly ids: IdSchemes
  readonly offset: number
  readonly place: Partition
  /** All forks of the log when the run last followed them. */
  readonly followed: ReadonlyArray<Fork>
}

export const positionReportOf = ({ branches, followed, ids, log, offset, state }: ReportedRun): JobPosition => {
  const privateIds = followed.flatMap(({ id }) => (state.get(`/fork-${id}`) === undefined ? [] : [id]))
  const forks = forksOfTarget(followed, new Set(privateIds))
  const namesOf = (branch: Branch) => {
    const { logId, run } = branches.placeOf(branch)
    return { logId, run, checksumsFrom: ids.checksumsFrom(branch) }
  }
  const last = branches.at(Number.MAX_SAFE_INTEGER, forks)
  const keptFrom = Math.min(offset, log.shard.startOffset())
  const earlier: Array<JobBranch> = []
  // The newest of the removed branches is included, because the mirror may still have its records.
  for (let branch = last; branch.from > 0 && branch.until > keptFrom && earlier.length < earlierBranchesMax;) {
    branch = branches.at(branch.from - 1, forks)
    earlier.unshift({ ...namesOf(branch), until: branch.until })
  }
  return { offset, ...namesOf(last), earlier: earlier.length > 0 ? earlier : undefined }
}

/** The records before the position whose dead letters may exist only at the other site. */
export const uncopiedRefusalsOf = ({ branches, offset, place, state }: ReportedRun) => {
  const { handover, inheritedUntil } = branches
  const from = state.get("/refused")
  if (from === undefined || handover === undefined) return []
  const copied = { ...(branches.handoverOfDeadLetters() ?? handover), offset: from }
  return refusalRangesOf(copied, { ...handover, offset, until: inheritedUntil }).map(({ logId, run, ...range }) => ({
    ...range,
    place: { ...place, logId, run }
  }))
}

/** Like `positionReportOf`, but it stays before the dead letters that are yet to be recovered. */
export const deadLetterReportOf = (run: ReportedRun): JobPosition => {
  const [first, copied] = [uncopiedRefusalsOf(run).at(0), run.branches.handoverOfDeadLetters() ?? run.branches.handover]
  if (first === undefined || copied === undefined) return positionReportOf(run)
  return { offset: first.from, logId: copied.logId, run: copied.run, earlier: copied.earlier }
}
