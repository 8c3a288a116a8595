/**
 * How long an owner whose log was ended waits before it claims its shards again. Meanwhile the other owner finishes its takeover.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"

const waitMsMax = 60_000

interface Ending {
  readonly reopenMs: number
  /** A cluster says who may take a shard. So owners never fight for one, and each move of a partition ends a log. */
  readonly isArbitrated: boolean
  readonly lastWaitMs: number
  /** Since the log was begun, the last wait included. */
  readonly ageMs: number
}

export const reopenWaitMs = ({ ageMs, isArbitrated, lastWaitMs, reopenMs }: Ending): number => {
  const calmMs = isArbitrated ? lastWaitMs + reopenMs : 2 * waitMsMax
  if (lastWaitMs > 0 && ageMs <= calmMs) return backoffMs({ firstMs: lastWaitMs, maxMs: waitMsMax }, 1)
  return Math.min(waitMsMax, isArbitrated ? reopenMs / 4 : reopenMs)
}
