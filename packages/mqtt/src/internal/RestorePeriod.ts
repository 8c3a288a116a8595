/**
 * The time from a shard group's activation until it serves clients. No client can resume its session meanwhile, but it may start a new one in
 * another group.
 *
 * A session whose disconnect was stored expires by that time [MQTT-4.1.0-2]. The others were connected when the previous activation failed,
 * and their expiry interval begins at the end of this period. Until then their `disconnectedAtMs` stays 0, in memory and in their headers, so
 * the next activation treats them in the same way if this one fails.
 */
import type { Session } from "../core/Session.js"

export class RestorePeriod {
  /** undefined while the period lasts. */
  private untilMs: number | undefined
  private fromUptimeMs: number | undefined
  private readonly waiting: Array<() => void> = []

  constructor(private readonly uptimeMs: () => number = () => 0) {}

  begin(): void {
    this.fromUptimeMs = this.uptimeMs()
  }

  end(nowMs: number): void {
    this.untilMs = nowMs
    for (const task of this.waiting.splice(0)) task()
  }

  /** Runs the task at once unless the period lasts. */
  whenOver(task: () => void): void {
    if (this.fromUptimeMs !== undefined && this.untilMs === undefined) this.waiting.push(task)
    else task()
  }

  clockSet(byMs: number): void {
    if (this.untilMs !== undefined) this.untilMs += byMs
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
