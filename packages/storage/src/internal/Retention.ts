/**
 * Which offset retention by age and size moves the start of a shard to.
 */
import { postponedMs } from "@effectmq/schemas/time/NodeClock"

export interface RetainedRun {
  readonly endOffset: number
  readonly sizeBytes: number
  readonly maxTimestampMs: number
}

/**
 * Goes from the oldest run on: a run goes when all of it is older than `retentionMs`, or when what follows it still has
 * `retentionBytes`. undefined where nothing goes. A run that reaches beyond `keptFrom` stays.
 */
export const retentionCut = (
  runs: Iterable<RetainedRun>,
  sizeBytes: number,
  limits: { readonly retentionMs?: number | undefined; readonly retentionBytes?: number | undefined; readonly nowMs: number },
  keptFrom = Number.POSITIVE_INFINITY
): number | undefined => {
  let cut: number | undefined
  let rest = sizeBytes
  const passedMs = limits.nowMs - postponedMs()
  for (const run of runs) {
    rest -= run.sizeBytes
    const isOld = limits.retentionMs !== undefined && run.maxTimestampMs < passedMs - limits.retentionMs
    const isOver = limits.retentionBytes !== undefined && rest >= limits.retentionBytes
    if ((!isOld && !isOver) || run.endOffset > keptFrom) break
    cut = run.endOffset
  }
  return cut
}
