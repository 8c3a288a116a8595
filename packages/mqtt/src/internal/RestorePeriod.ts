/**
 * The time from a shard group's activation until it serves clients. No client can resume its session meanwhile, but it may start a new one in
 * another group.
 *
 * A session whose disconnect was stored expires by that time [MQTT-4.1.0-2]. The others were connected when the previous activation failed,
 * and their expiry interval begins at the end of this period.
 */
import { neverExpires, type Session } from "../core/Session.js"

export class RestorePeriod {
  private fromMs = Number.POSITIVE_INFINITY
  /** undefined while the period lasts. */
  private untilMs: number | undefined
  private fromUptimeMs: number | undefined

  constructor(private readonly uptimeMs: () => number = () => 0) {}

  begin(nowMs: number): void {
    this.fromMs = nowMs
    this.fromUptimeMs = this.uptimeMs()
  }

  end(nowMs: number): void {
    this.untilMs = nowMs
  }

  clockSet(byMs: number): void {
    this.fromMs += byMs
    if (this.untilMs !== undefined) this.untilMs += byMs
  }

  /** While the period lasts, this is the earliest time at which the session can expire. */
  expiresAtMs({ disconnectedAtMs, expirySeconds }: Session, nowMs: number): number {
    if (expirySeconds === neverExpires) return Number.POSITIVE_INFINITY
    const startMs = disconnectedAtMs < this.fromMs ? disconnectedAtMs : Math.max(disconnectedAtMs, this.untilMs ?? nowMs)
    return startMs + expirySeconds * 1000
  }

  /** Whether the session is a restored one whose will became due before the group could publish it. */
  isOverdue({ connectedAtMs, willDueMs }: Session): boolean {
    return connectedAtMs === 0 && willDueMs <= (this.untilMs ?? willDueMs)
  }

  /** Measures how long a will has waited: from now on, or from the activation if it `isOverdue`. */
  waitOf(isOverdue: boolean): () => number {
    const sinceMs = (isOverdue ? this.fromUptimeMs : undefined) ?? this.uptimeMs()
    return () => this.uptimeMs() - sinceMs
  }
}
