/**
 * The rules that a node's own tier and the shared tier have in common: which shards use a tier, and what stays on the disk.
 */
import { compacts, type ShardOptions } from "../Shard.js"
import { type Run, runBytes, runIndexOf } from "../objects/Run.js"
import { retentionCut } from "../shards/Retention.js"

export interface TierLimits {
  /** So much is copied as one object. */
  readonly objectBytes: number
  /** Records that have waited this long are copied even if they do not fill an object. */
  readonly afterMs: number
  /** The bytes that this node keeps of a shard that sets no local retention. */
  readonly localBytes: number
  readonly localMs: number
}

const mebibyte = 1024 * 1024
/** Larger than most are: what is kept of a shard on the disk is a few of them. */
const usualSegmentBytes = 128 * mebibyte

const retainPauseMsMax = 3_600_000

export const tierLimitsOf = (options: { readonly [K in keyof TierLimits]?: number | undefined }): TierLimits => ({
  objectBytes: options.objectBytes ?? 32 * mebibyte,
  afterMs: options.afterMs ?? 24 * 3_600_000,
  localBytes: options.localBytes ?? 1024 * mebibyte,
  localMs: options.localMs ?? 24 * 3_600_000
})

/** `isUsual` applies to a shard that does not say. */
export const usesTier = ({ cleanup, tier }: ShardOptions, isUsual: boolean | undefined): boolean =>
  tier !== undefined && !compacts(cleanup) && (tier.isOn ?? isUsual === true)

/** The tier applies retention by age, not the disk. Local records are removed in whole segments, so segments must end in time. */
export const localOptionsOf = (options: ShardOptions, { localBytes, localMs }: TierLimits): ShardOptions => {
  const { segmentBytes, segmentMs = Number.POSITIVE_INFINITY, tier } = options
  const segmentBytesMax = Math.max(mebibyte, (tier?.localBytes ?? localBytes) / 4)
  return {
    ...options,
    retentionMs: undefined,
    segmentBytes: segmentBytesMax < (segmentBytes ?? usualSegmentBytes) ? Math.floor(segmentBytesMax) : segmentBytes,
    segmentMs: Math.max(60_000, Math.min(segmentMs, (tier?.localMs ?? localMs) / 4)),
    // The tier has older records of the same keys: they must not come back.
    ...(compacts(options.cleanup) ? { tombstoneRetentionMs: Number.MAX_SAFE_INTEGER } : {})
  }
}

/** Records that are not copied yet do not count towards the limits. */
export const cutOf = (runs: ReadonlyArray<Run>, limits: Parameters<typeof retentionCut>[2]): number | undefined => {
  const sized = runs.map((run) => ({ ...run, sizeBytes: runBytes(run) }))
  return retentionCut(
    sized,
    sized.reduce((bytes, run) => bytes + run.sizeBytes, 0),
    limits
  )
}

/** The offset before which the disk need not keep these runs, which it has too. */
export const localCutOf = (
  runs: ReadonlyArray<Run>,
  { tier }: ShardOptions,
  limits: TierLimits,
  nowMs: number
): number | undefined =>
  cutOf(runs, { retentionMs: tier?.localMs ?? limits.localMs, retentionBytes: tier?.localBytes ?? limits.localBytes, nowMs })

/** Returns false only if `localCutOf` would find nothing among the runs that end behind `localStart`. It allocates nothing. */
export const mayNeedLocalCut = (
  runs: ReadonlyArray<Run>,
  localStart: number,
  { tier }: ShardOptions,
  limits: TierLimits,
  nowMs: number
): boolean => {
  const first = runIndexOf(runs, localStart)
  if (first === runs.length) return false
  let laterBytes = 0
  for (let at = first + 1; at < runs.length; at++) laterBytes += runBytes(runs[at])
  return (
    laterBytes >= (tier?.localBytes ?? limits.localBytes) ||
    runs[first].maxTimestampMs < nowMs - (tier?.localMs ?? limits.localMs)
  )
}

/** Whether a check of retention that was planned for `retainAtMs` is due. It is also due if the clock has stepped far back. */
export const isRetainDue = (retainAtMs: number, nowMs: number): boolean =>
  retainAtMs <= nowMs || retainAtMs - nowMs > retainPauseMsMax

/** The pause between two checks of a shard's retention. A check costs a read of its index. */
export const retainPauseMs = ({ retentionMs = 0 }: ShardOptions): number =>
  Math.min(retainPauseMsMax, Math.max(10_000, retentionMs / 20))

/** How late an upload that has failed or was interrupted may arrive, and still be deleted. */
export const abandonedMs = 24 * 3_600_000
