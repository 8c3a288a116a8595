/**
 * Combines the positions that the nodes of a source report, and that they have reported before.
 */
import {
  earlierBranchesMax,
  filterRulesId,
  type JobPosition,
  type JobReport,
  sourceJobs
} from "@effectmq/schemas/metadata/SourceJob"

type Positions = ReadonlyArray<JobPosition>

export const keyOf = ({ id, topic }: Pick<JobReport, "id" | "topic">): string => `${id}/${topic}`

/** A position that stays in force must learn where its last branch has ended, because the later offsets may be other records now. */
const withNewBranches = (old: JobPosition, next: JobPosition): JobPosition => {
  const from = old.earlier?.at(-1)?.until ?? 0
  const ended = next.earlier?.find(({ logId, run, until }) => logId === old.logId && run === old.run && until > from)
  return ended === undefined ? old : { ...next, offset: Math.min(old.offset, ended.until), isInitial: old.isInitial }
}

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

/** A known position replaces an initial one. The position of the rules on MQTT filters never moves back once it is known. */
export const merged = (jobId: string, before: Positions, news: Positions): Positions =>
  Array.from({ length: Math.max(before.length, news.length) }, (_, partition) => {
    const [old, next] = [before[partition] ?? news[partition], news[partition] ?? before[partition]]
    if (jobId !== filterRulesId || old.isInitial !== next.isInitial)
      return next.isInitial === true ? withNewBranches(old, next) : next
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
