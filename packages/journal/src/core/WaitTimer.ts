/**
 * Times a wait that recurs, such as that for the next commit. The caller gives the time of a monotonic clock.
 */

/** A wait that has ended says nothing about the present after this time. */
const sampleAgeMsMax = 1_000

export class WaitTimer {
  private beganAtMs: number | undefined
  private lastMs = 0
  private endedAtMs = Number.NEGATIVE_INFINITY

  begin(nowMs: number): void {
    this.beganAtMs = nowMs
  }

  end(nowMs: number): void {
    this.lastMs = nowMs - (this.beganAtMs ?? nowMs)
    this.endedAtMs = nowMs
    this.beganAtMs = undefined
  }

  /** The longer of the current wait and the one before it; undefined if there has been none lately. */
  read(nowMs: number): number | undefined {
    const { beganAtMs, endedAtMs, lastMs } = this
    const isRecent = (beganAtMs ?? nowMs) - endedAtMs <= sampleAgeMsMax
    if (beganAtMs === undefined) return isRecent ? lastMs : undefined
    return Math.max(nowMs - beganAtMs, isRecent ? lastMs : 0)
  }
}
