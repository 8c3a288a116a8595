/**
 * The time from a shard group's activation until it serves clients. No client can resume its session meanwhile, but it may start a new one in
 * another group.
 *
 * A session whose disconnect was stored expires by that time [MQTT-4.1.0-2]. The others were connected when the previous activation failed,
 * and their expiry interval and will delay begin at the end of this period. Until then their `disconnectedAtMs` stays 0, in memory and in
 * their headers, so the next activation treats them in the same way if this one fails.
 */
import type { Session } from "./core/Session.js"
import type { SessionContext } from "./core/SessionPorts.js"
import { changeEach } from "./changeInSteps.js"
import type { SessionTable } from "./SessionTable.js"

export class RestorePeriod {
  /** The time at which the period ended. It is undefined until then. */
  untilMs: number | undefined
  private fromUptimeMs: number | undefined
  /** One walk over the sessions of each tenant. */
  private readonly waiting: Array<() => void> = []

  constructor(private readonly uptimeMs: () => number = () => 0) {}

  begin(): void {
    this.fromUptimeMs = this.uptimeMs()
  }

  end(nowMs: number): void {
    this.untilMs = nowMs
    this.walkNext()
  }

  /** Drops the walks that have not begun. */
  stop(): void {
    this.waiting.length = 0
  }

  /**
   * Visits a tenant's sessions with the time at which the period ended, or at once and with the current time if it does not last.
   * Dormant sessions have no wills, so they are rebuilt and visited last.
   * Tenants that have waited go one after another, because each walk begins with many steps and no pause.
   */
  visitWhenOver(
    context: SessionContext<Session>,
    sessions: SessionTable<Session>,
    visit: (session: Session, atMs: number) => void
  ): void {
    const waits = this.fromUptimeMs !== undefined && this.untilMs === undefined
    const step = (session: Session) => {
      // Reading the clock notices a correction, which also shifts `untilMs`.
      const nowMs = context.nowMs()
      visit(session, waits ? (this.untilMs ?? nowMs) : nowMs)
    }
    const walk = () =>
      changeEach(context, sessions.awake(), step, () => {
        if (waits) context.space.time.afterTick(() => this.walkNext())
        sessions.wakeAll(() => changeEach(context, sessions.awake(), step))
      })
    if (waits) this.waiting.push(walk)
    else walk()
  }

  private walkNext(): void {
    this.waiting.shift()?.()
  }

  clockSet(byMs: number): void {
    if (this.untilMs !== undefined) this.untilMs += byMs
  }

  /** Whether the session is a restored one whose will became due before the group could publish it. */
  isOverdue({ connectedAtMs, willDueMs }: Session): boolean {
    return connectedAtMs === 0 && (this.untilMs === undefined || (willDueMs !== 0 && willDueMs <= this.untilMs))
  }

  /** Measures how long a will has waited: from now on, or from the activation if it `isOverdue`. */
  waitOf(isOverdue: boolean): () => number {
    const sinceMs = (isOverdue ? this.fromUptimeMs : undefined) ?? this.uptimeMs()
    return () => this.uptimeMs() - sinceMs
  }
}
