/**
 * An allowance that is renewed several times a second instead of being released, so it limits a rate.
 */
import { Allowance } from "./Allowance.js"

export class Pace extends Allowance {
  constructor(private readonly period = { bytesMax: Number.POSITIVE_INFINITY }) {
    super(() => period.bytesMax)
  }

  get isLimited(): boolean {
    return this.period.bytesMax !== Number.POSITIVE_INFINITY
  }

  /** Runs `work` now, or after the next renewal, even if other work takes all of that. */
  run(work: () => void): void {
    if (this.isFull) this.whenFree(() => work())
    else work()
  }

  /** Leaves at most so many bytes for the rest of this period. It calls no waiter. */
  lower(freeBytes: number): void {
    if (freeBytes >= this.freeBytes) return
    this.period.bytesMax = freeBytes
    this.bytes = 0
  }

  renew(bytesMax: number): void {
    this.period.bytesMax = bytesMax
    this.bytes = 0
    this.wake()
  }
}
