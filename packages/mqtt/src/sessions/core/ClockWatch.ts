/**
 * The wall clock, and when somebody sets it: a clock that nobody sets says how much time has passed in truth.
 */
export interface TenantClocks {
  /** The calendar's, ms since 1970. */
  readonly nowMs: () => number
  /** One that nobody sets, ms since whenever. */
  readonly uptimeMs: () => number
}

/** The two are compared where the wall clock has moved by so much; smaller steps count as time. */
const stepMs = 1000

export class ClockWatch {
  private lastMs: number
  private lastUptimeMs: number

  constructor(
    private readonly clocks: TenantClocks,
    /** The clock was set by so much; called from within `nowMs`, before it answers. */
    private readonly onSet: (byMs: number) => void
  ) {
    this.lastMs = clocks.nowMs()
    this.lastUptimeMs = clocks.uptimeMs()
  }

  readonly nowMs = (): number => {
    const nowMs = this.clocks.nowMs()
    const passedMs = nowMs - this.lastMs
    if (passedMs < 0 || passedMs >= stepMs) this.compare(nowMs, passedMs)
    return nowMs
  }

  private compare(nowMs: number, passedMs: number): void {
    const uptimeMs = this.clocks.uptimeMs()
    const byMs = Math.round(passedMs - (uptimeMs - this.lastUptimeMs))
    this.lastMs = nowMs
    this.lastUptimeMs = uptimeMs
    if (Math.abs(byMs) >= stepMs) this.onSet(byMs)
  }
}
