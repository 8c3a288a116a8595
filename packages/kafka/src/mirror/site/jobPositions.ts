/**
 * Combines the positions that the nodes of a source report, and that they have reported before.
 */
import {
  earlierBranchesMax,
  filterRulesId,
  type JobPosition,
  type JobReport,
  sourceJobs,
  unknownOffset
} from "@effectmq/schemas/metadata/SourceJob"

type Positions = ReadonlyArray<JobPosition>

export const keyOf = ({ id, topic }: Pick<JobReport, "id" | "topic">): string => `${id}/${topic}`

const branchesOf = ({ checksumsFrom, earlier = [], logId, run }: JobPosition) =>
  [...earlier, { logId, run, checksumsFrom, until: Number.POSITIVE_INFINITY }].map((branch, at) => ({
    ...branch,
    from: earlier[at - 1]?.until ?? 0
  }))

/** A position that stays in force holds only in the branches that the log still has, because the later offsets may be other records now. */
const withNewBranches = (old: JobPosition, next: JobPosition): JobPosition => {
  const current = branchesOf(next)
  for (const branch of branchesOf(old).reverse()) {
    const same = current.find(({ from, logId, until }) => logId === branch.logId && until > branch.from && from < branch.until)
    if (same === undefined) continue
    const until = Math.min(branch.until, same.until)
    if (until === Number.POSITIVE_INFINITY) return old
    // The refusals of an earlier run are found only under its own name.
    return { ...(same.run === branch.run ? next : old), offset: Math.min(old.offset, until), isInitial: old.isInitial }
  }
  return { ...next, offset: Math.min(old.offset, next.offset) }
}

/** The source has named another history of a partition whose copy ends at `endOffset`. */
export interface NewHistory {
  readonly historyId: number
  readonly endOffset: number
}

/**
 * Limits a position from before that history to the copied records. Later records get a log id that the source's job does not use, because
 * its target may have other records at their offsets.
 */
export const limitedToCopy = (jobId: string, position: JobPosition, { endOffset, historyId }: NewHistory): JobPosition => {
  const offset = Math.min(position.offset, endOffset)
  if (jobId === filterRulesId) return position.offset === unknownOffset ? position : { ...position, offset }
  const isInRemoteLog = position.logId === "0"
  // A log id ends with the id of its fork.
  if (isInRemoteLog || (historyId > 0 && position.logId.endsWith(String(historyId)))) return position
  const earlier = branchesOf(position)
    .flatMap(({ from, until, ...names }) => (from < endOffset ? [{ ...names, until: Math.min(until, endOffset) }] : []))
    .slice(-earlierBranchesMax)
  return { ...position, offset, logId: `0${historyId}`, earlier }
}

/**
 * A restored source can report a job before the mirror has noticed the restore. Such a position does not describe the copied records, so it
 * becomes an initial one, which replaces no stored position. Its log id is one that the source's job does not use.
 */
export const inCopiedHistories = (jobId: string, positions: Positions, histories: ReadonlyArray<number | null> = []): Positions =>
  positions.map(({ historyId, ...position }, partition) => {
    const copied = histories[partition] ?? historyId
    if (historyId === undefined || historyId === copied) return position
    if (jobId === filterRulesId) return { offset: unknownOffset, logId: "0", isInitial: true }
    return { offset: 0, logId: `0${copied}`, isInitial: true }
  })

/** The rest of a definition is for its other fields. */
const positionsLengthMax = sourceJobs.valueLengthMax - 256

/** Leaves out the oldest branches until the positions fit into one definition. */
export const fitted = (positions: Positions, branchesMax = earlierBranchesMax): Positions => {
  if (branchesMax === 0 || JSON.stringify(positions).length <= positionsLengthMax) return positions
  const count = branchesMax >> 1
  return fitted(
    positions.map((one) => ({ ...one, earlier: count === 0 ? undefined : one.earlier?.slice(-count) })),
    count
  )
}

/**
 * A known position replaces an initial one. The position of the rules on MQTT filters never moves back once the site that runs them has reported it.
 * `reported` has the `news` as they were before `unconfirmed`.
 */
export const merged = (jobId: string, before: Positions, news: Positions, reported = news): Positions =>
  Array.from({ length: Math.max(before.length, news.length) }, (_, partition) => {
    const [old, next] = [before[partition] ?? news[partition], news[partition] ?? before[partition]]
    if (jobId !== filterRulesId || old.isInitial !== next.isInitial) {
      if (next.isInitial !== true) return next
      // A node that does not read the partition always names the first branch.
      const knowsBranches = next.earlier !== undefined || reported[partition]?.isInitial !== true
      return knowsBranches ? withNewBranches(old, next) : old
    }
    // A passed-on position goes back when the reporting site has limited it.
    if (old.passedOnIn !== undefined && next.isInitial !== true) return next
    const [lower, higher] = old.offset <= next.offset ? [old, next] : [next, old]
    return next.isInitial === true ? lower : higher
  })

/**
 * The report as it is stored before its outputs are copied. A job then begins where it began at the source, except for the rules on MQTT filters.
 * Those have never read the records from before their creation, so they begin at the first position that was reported.
 */
export const unconfirmed = (report: JobReport): JobReport => ({
  ...report,
  positions: report.positions.map((one) => ({
    ...one,
    offset: report.id === filterRulesId ? one.offset : Math.min(one.offset, one.startOffset ?? 0),
    isInitial: true
  }))
})

/**
 * A rule handles an MQTT message on the node where it arrives, while another node may store it in the bound topic. So a position in that
 * topic is confirmed only once a later question shows that no node is still busy with a message from before it.
 */
export class FilterPositions {
  private pendingByTopic = new Map<string, { readonly positions: Positions; readonly atMs: number }>()

  /**
   * Replaces the positions of the rules on MQTT filters by earlier, confirmed ones. Times are those of the monotonic clock, and `askedAtMs`
   * is undefined if a node has not answered.
   */
  confirm(reports: ReadonlyArray<JobReport>, askedAtMs: number | undefined, answeredAtMs: number): ReadonlyArray<JobReport> {
    const before = this.pendingByTopic
    this.pendingByTopic = new Map()
    return reports.map((report) => {
      const { busyMs = 0, id, positions, topic } = report
      if (id !== filterRulesId) return report
      const pending = before.get(topic)
      const isConfirmed = pending !== undefined && askedAtMs !== undefined && askedAtMs - busyMs >= pending.atMs
      this.pendingByTopic.set(topic, pending === undefined || isConfirmed ? { positions, atMs: answeredAtMs } : pending)
      // A topic that was created again has lower positions.
      const isEarlier = ({ offset }: JobPosition, partition: number) => offset <= positions[partition]?.offset
      return isConfirmed && pending.positions.every(isEarlier) ? { ...report, positions: pending.positions } : unconfirmed(report)
    })
  }
}
