/**
 * Remembers the offsets at which a leader has sent consumers to followers. A consumer that returns with the same offset may be unable to reach
 * its follower or to read there. The leader then serves it for a while, so that it is never only sent back and forth.
 */
import { Cache } from "@effectmq/schemas/limits/Cache"

const stalledHoldMs = 5_000
/** A consumer can notice the end of its follower before the leader does, and must not be sent there again at once. */
const holdMs = 1_000
const redirectBytes = 200

interface Redirect {
  readonly offset: number
  heldUntilMs?: number
}

export class Redirects {
  /** Entries outlast the five minutes after which clients ask the leader again. A forgotten entry costs its consumer one more attempt at the follower. */
  private readonly latestByKey = new Cache<string, Redirect>({ bytesMax: 200_000 * redirectBytes, idleMs: 600_000 })

  /** Records the redirect, or returns false if the leader must serve this fetch. `key` names the connection and the partition. */
  tryRedirect(key: string, offset: number, nowMs: number): boolean {
    const latest = this.latestByKey.get(key)
    if (latest !== undefined) latest.heldUntilMs ??= nowMs + (latest.offset === offset ? stalledHoldMs : holdMs)
    if (nowMs < (latest?.heldUntilMs ?? nowMs)) return false
    this.latestByKey.set(key, { offset }, redirectBytes)
    return true
  }
}
