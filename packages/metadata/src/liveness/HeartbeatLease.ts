/**
 * The time during which the leader does not fence this node for silence. It starts when a heartbeat that the leader has accepted was sent,
 * and so it ends before the leader's own timeout, which starts when that heartbeat arrived.
 *
 * Staleness cannot serve this purpose: an observer notices a silent member only after it has been fenced.
 */
import { uptimeMsNow } from "../time/uptime.js"

/** The rest of the leader's timeout is a margin for users that sample the lease. */
const shareOfTimeout = 0.75

export class HeartbeatLease {
  private endsAtMs = Number.NEGATIVE_INFINITY

  constructor(private readonly silentMsMax: number) {
    this.renew(uptimeMsNow())
  }

  renew(sentAtMs: number): void {
    this.endsAtMs = sentAtMs + this.silentMsMax * shareOfTimeout
  }

  /** The node is fenced, or the node that it took for the leader has lost its majority. */
  end(): void {
    this.endsAtMs = Number.NEGATIVE_INFINITY
  }

  readonly hasEnded = (): boolean => uptimeMsNow() >= this.endsAtMs
}
