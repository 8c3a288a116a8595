/**
 * A rate of bytes, as an exponentially weighted average over about a minute. It needs no timer.
 *
 * Such averages add up: the meter of a group's former owner falls exactly as that of its new owner rises. So a move does not change the sum.
 */
const windowMs = 60_000

export class TrafficMeter {
  private weightedBytes = 0
  private atMs = 0

  add(bytes: number, nowMs: number): void {
    this.weightedBytes = this.weightedBytesAt(nowMs) + bytes
    this.atMs = nowMs
  }

  bytesPerSecond(nowMs: number): number {
    return Math.round((this.weightedBytesAt(nowMs) * 1000) / windowMs)
  }

  private weightedBytesAt(nowMs: number): number {
    return this.weightedBytes * Math.exp(Math.min(0, this.atMs - nowMs) / windowMs)
  }
}
