/**
 * Decides which runs a merge joins, and whether the result is stored in a shared object or in a segment. Nothing here calls the store.
 *
 * Log objects have level 0. Merging the objects of one level gives shared objects of the next, with fewer and longer runs. A shard leaves
 * the shared objects when it has enough bytes to be worth the two requests for a segment and a manifest, or when its batches are old.
 */
import { retains, type ShardOptions } from "../../../Shard.js"
import { rollMsOf } from "../../../compaction/CompactionPolicy.js"
import type { ObjectLogOptions } from "../ObjectLogOptions.js"
import { isOfLog, levelOf } from "../../../objects/ObjectNames.js"
import { type Run, runBytes, totalBytes } from "../../../objects/Run.js"

/** Retention deletes whole runs. One run holds about this fraction of the size or the time that is retained. */
const retainedPart = 8
/** A level that has this many runs is merged as soon as that makes it eight times smaller. All of them are listed in each checkpoint. */
const levelRunsMax = 65_536
/** A shard that has more runs than this joins its large segments too, so that its manifest grows slowly. */
const manifestRunsMany = 256

interface PlannedShard {
  readonly runs: ReadonlyArray<Run>
  readonly options: ShardOptions
}

/** Consecutive runs of one shard that are written again together. In a shared object they become exactly one run. */
export interface MergeJob<S> {
  readonly shard: S
  readonly sources: ReadonlyArray<Run>
  readonly target: "shared" | "segment"
}

export interface Selection {
  /** Called only for runs in log objects and shared objects. */
  readonly includes: (run: Run) => boolean
  /** Whether a run must stay as it is, because it is damaged or reserved. */
  readonly isSkipped: (run: Run) => boolean
  readonly mayShare: boolean
}

export const segmentBytesOf = (
  { cleanup, retentionBytes, segmentBytes: wanted }: ShardOptions,
  limits: ObjectLogOptions
): number => {
  const segmentBytes = Math.min(wanted ?? Number.POSITIVE_INFINITY, limits.segmentBytes)
  if (retentionBytes === undefined || !retains(cleanup)) return segmentBytes
  return Math.min(segmentBytes, Math.ceil(retentionBytes / retainedPart))
}

/** How far apart the timestamps of runs that are joined may be. */
const spanMsOf = (options: ShardOptions): number => {
  const { cleanup, retentionMs } = options
  const retainedMs = retentionMs !== undefined && retains(cleanup) ? retentionMs / retainedPart : Number.POSITIVE_INFINITY
  return Math.min(retainedMs, rollMsOf(options))
}

const ownBytesOf = (limits: ObjectLogOptions): number => Math.min(limits.ownSegmentBytes, limits.segmentBytes)

/** Splits runs into groups of limited size and time span. Runs of log objects arrived together, so their timestamps do not split them. */
export const groupsOf = (runs: ReadonlyArray<Run>, bytesMax: number, spanMs: number): Array<Array<Run>> => {
  const groups: Array<Array<Run>> = []
  let bytes = 0
  for (const run of runs) {
    const group = groups.at(-1)
    bytes += runBytes(run)
    const isNear = (first: Run) => run.maxTimestampMs - first.maxTimestampMs <= spanMs || levelOf(first.object) === 0
    if (group !== undefined && bytes <= bytesMax && isNear(group[0])) group.push(run)
    else {
      groups.push([run])
      bytes = runBytes(run)
    }
  }
  return groups
}

export const planShard = <S extends PlannedShard>(
  shard: S,
  selection: Selection,
  limits: ObjectLogOptions
): Array<MergeJob<S>> => {
  const { runs } = shard
  const jobs: Array<MergeJob<S>> = []
  const isLoose = (run: Run) => isOfLog(run.object) && !selection.isSkipped(run)
  const isSelected = (run: Run) => isLoose(run) && selection.includes(run)
  const segmentBytes = segmentBytesOf(shard.options, limits)
  const spanMs = spanMsOf(shard.options)
  const ownBytes = ownBytesOf(limits)
  for (let from = 0, plannedEnd = 0; from < runs.length; from++) {
    if (!isSelected(runs[from])) continue
    let to = from + 1
    while (to < runs.length && isSelected(runs[to])) to++
    const selected = runs.slice(from, to)
    if (selection.mayShare && totalBytes(selected) < ownBytes) {
      for (const sources of groupsOf(selected, segmentBytes, spanMs)) jobs.push({ shard, sources, target: "shared" })
    } else {
      // The manifest would list the older shared runs too, and then each later merge of them would need another manifest.
      while (from > plannedEnd && isLoose(runs[from - 1])) from--
      const groups = groupsOf(runs.slice(from, to), segmentBytes, spanMs)
      // An earlier segment is joined only if it is not larger than what follows it, so each byte is written again only a few times.
      const [first] = groups
      const oldestMs = first[first.length - 1].maxTimestampMs - spanMs
      const joins = (run: Run, bytes: number) =>
        runBytes(run) <= Math.min(bytes, segmentBytes - bytes) &&
        (runBytes(run) < ownBytes || runs.length > manifestRunsMany) &&
        run.maxTimestampMs >= oldestMs &&
        !selection.isSkipped(run)
      while (from > plannedEnd && joins(runs[from - 1], totalBytes(first))) first.unshift(runs[--from])
      for (const sources of groups) jobs.push({ shard, sources, target: "segment" })
    }
    from = to
    plannedEnd = to
  }
  return jobs
}

/** Whether merging a level of shared objects by these jobs is worth its requests. */
export const isLevelDue = <S>(jobs: ReadonlyArray<MergeJob<S>>, limits: ObjectLogOptions): boolean => {
  let [runCount, bytes, segmentBytes] = [0, 0, 0]
  for (const { sources, target } of jobs) {
    if (sources.length >= Math.max(2, limits.mergeRunsMax)) return true
    const jobBytes = totalBytes(sources)
    runCount += sources.length
    bytes += jobBytes
    if (target === "segment") segmentBytes += jobBytes
  }
  return (runCount >= levelRunsMax && runCount >= 8 * jobs.length) || segmentBytes > 0.75 * bytes
}

/** Splits jobs into steps that fit into memory, and keeps their order. */
export const stepsOf = <S>(jobs: ReadonlyArray<MergeJob<S>>, bytesMax: number): Array<Array<MergeJob<S>>> => {
  const steps: Array<Array<MergeJob<S>>> = []
  let bytes = 0
  for (const job of jobs) {
    const jobBytes = totalBytes(job.sources)
    bytes += jobBytes
    if (steps.length > 0 && bytes <= bytesMax) steps[steps.length - 1].push(job)
    else {
      steps.push([job])
      bytes = jobBytes
    }
  }
  return steps
}
