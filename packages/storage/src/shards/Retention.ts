/**
 * Which offset retention by age and size moves the start of a shard to.
 */
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { retains, type ShardOptions } from "../Shard.js"

export interface RetainedRun {
  readonly endOffset: number
  readonly sizeBytes: number
  readonly maxTimestampMs: number
}

export const hasRetention = ({ cleanup, retentionBytes, retentionMs }: ShardOptions): boolean =>
  retains(cleanup) && (retentionMs ?? retentionBytes) !== undefined

/** Returns false only if retention would remove nothing from a shard. `oldestMs` is the `maxTimestampMs` of its first run. */
export const mayNeedRetention = (options: ShardOptions, oldestMs: number, sizeBytes: number, nowMs: number): boolean => {
  const { cleanup, retentionBytes = Number.POSITIVE_INFINITY, retentionMs = Number.POSITIVE_INFINITY } = options
  return retains(cleanup) && (oldestMs < nowMs - retentionMs || sizeBytes >= retentionBytes)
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
