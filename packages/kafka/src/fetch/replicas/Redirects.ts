/**
 * Remembers the offsets at which a leader has sent consumers to followers. A consumer that returns without the records that were waiting may be
 * unable to reach its follower or to read there. The leader then serves it, for twice as long after each such failure.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"

/** A consumer can notice the end of its follower before the leader does, and must not be sent there again at once. */
const holdMs = 1_000
const failedHoldMs = 5_000
const holdMsMax = 300_000
const failuresBeforeWarning = 3
const redirectBytes = 200

interface Position {
  readonly offset: number
  readonly hasRecords: boolean
}

interface Redirect extends Position {
  failures: number
  heldUntilMs?: number
}

export class Redirects {
  /** Entries outlast the five minutes after which clients ask the leader again. A forgotten entry costs its consumer one more attempt at the follower. */
  private readonly latestByKey = new Cache<string, Redirect>({ bytesMax: 200_000 * redirectBytes, idleMs: 2 * holdMsMax })

  /** Records the redirect, or returns false if the leader must serve this fetch. `key` names the connection and the partition. */
  tryRedirect(key: string, position: Position, nowMs: number, warn: () => void): boolean {
    const latest = this.latestByKey.get(key)
    if (latest !== undefined && latest.heldUntilMs === undefined) {
      const hasFailed = latest.offset === position.offset && latest.hasRecords
      latest.heldUntilMs = nowMs + (hasFailed ? Math.min(failedHoldMs * 2 ** latest.failures, holdMsMax) : holdMs)
      if (latest.offset !== position.offset) latest.failures = 0
      if (hasFailed && ++latest.failures === failuresBeforeWarning) warn()
    }
    if (nowMs < (latest?.heldUntilMs ?? nowMs)) return false
    // After a hold, only a redirect with waiting records can show whether the follower works.
    if (latest !== undefined && !position.hasRecords) return false
    this.latestByKey.set(key, { ...position, failures: latest?.failures ?? 0 }, redirectBytes)
    return true
  }
}
