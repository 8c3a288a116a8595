/**
 * The timer of a Raft member's ticks. It sleeps through ticks that would only count, and the member takes those with its next turn.
 *
 * Invariants
 * - Ticks are due at multiples of their length since the start. So the members of a group keep different phases, and rarely campaign at once.
 * - A tick that the timer was allowed to sleep through counts as a tick. Any other that a busy or paused process did not take is missed.
 */
export class TickTimer {
  private timer: ReturnType<typeof setTimeout> | undefined
  private startMs: number | undefined
  /** The number of the last tick that was taken or missed. */
  private taken = 0
  /** The number of the tick that the timer is set for, or has fired for. */
  private awaited = 0
  private deferrable = 0

  constructor(
    private readonly tickMs: number,
    private readonly isDue: () => void
  ) {}

  start(): void {
    this.startMs = performance.now()
  }

  stop(): void {
    this.startMs = undefined
    this.clear()
  }

  /** Sets the timer for the tick after the next `deferrable` ones. */
  set(deferrable: number): void {
    const awaited = this.taken + deferrable + 1
    this.deferrable = deferrable
    if (this.startMs === undefined || (this.timer !== undefined && awaited === this.awaited)) return
    this.clear()
    this.awaited = awaited
    this.timer = setTimeout(this.fire, Math.max(0, Math.ceil(this.startMs + awaited * this.tickMs - performance.now())))
  }

  clear(): void {
    clearTimeout(this.timer)
    this.timer = undefined
  }

  /** The number of ticks that the timer has slept through. */
  takeDeferred(hasFired: boolean): number {
    const count = hasFired ? this.deferrable : Math.max(0, Math.min(this.deferrable, this.passed - this.taken))
    this.deferrable = 0
    this.taken += count
    return count
  }

  /** After the timer has fired: the number of tick lengths since the last tick. A timer may fire slightly early. */
  takeElapsed(): number {
    const elapsed = Math.max(1, this.passed - this.taken)
    this.taken += elapsed
    return elapsed
  }

  private get passed(): number {
    return this.startMs === undefined ? 0 : Math.floor((performance.now() - this.startMs) / this.tickMs)
  }

  private readonly fire = (): void => {
    this.timer = undefined
    this.isDue()
  }
}
