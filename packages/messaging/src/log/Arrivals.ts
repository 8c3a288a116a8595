/**
 * Lets a fleet of clients that comes back go before the reading of the log.
 *
 * Node accepts one connection in a turn of its event loop. If each turn also reads a piece of the log, a fleet gets in by a hundred a second,
 * and the log is read once for every few of them. So reading rests while they come: they get in at full speed, and share their passes.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

/** A fleet is so many, each within `gapMsMax` of the one before. */
const fleetMin = 8
const gapMsMax = 1000
/** A rest ends when nobody has come for a step, or after so many steps. */
const stepMs = 5
const stepsMax = 20

export class Arrivals {
  /** Those who came in a row. */
  count = 0
  private lastAtMs = Number.NEGATIVE_INFINITY

  constructor(private readonly time: Time) {}

  arrived(): void {
    this.count = this.isRecent ? this.count + 1 : 1
    this.lastAtMs = this.time.nowMs()
  }

  get isFleet(): boolean {
    return this.count >= fleetMin && this.isRecent
  }

  /** Runs the task once those who wait to get in have had their turn. */
  rest(task: () => void, steps = stepsMax): void {
    const before = this.count
    this.time.after(stepMs, () => {
      if (steps > 1 && this.count !== before) this.rest(task, steps - 1)
      else task()
    })
  }

  /** For work that connected clients wait for. It rests for one step at most, and only while clients keep coming. */
  restBriefly(task: () => void): void {
    if (this.isFleet && this.time.nowMs() - this.lastAtMs < stepMs) this.rest(task, 1)
    else task()
  }

  private get isRecent(): boolean {
    return Math.abs(this.time.nowMs() - this.lastAtMs) < gapMsMax
  }
}
