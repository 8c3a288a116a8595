/**
 * The end of a wait for work whose length is unknown, such as a shard group that writes its sessions as it closes.
 */
export interface ProgressLimits {
  /** The wait ends if the progress has not changed for this long. */
  readonly stallMsMax: number
  readonly totalMsMax: number
}

export class ProgressDeadline {
  private readonly beganMs = performance.now()
  private changedAtMs = this.beganMs
  private seen: number

  constructor(
    private readonly progress: () => number,
    private readonly limits: ProgressLimits
  ) {
    this.seen = progress()
  }

  /** Progress counts from the call that notices it. */
  hasPassed(): boolean {
    const [nowMs, progress] = [performance.now(), this.progress()]
    if (progress !== this.seen) [this.seen, this.changedAtMs] = [progress, nowMs]
    return nowMs - this.changedAtMs >= this.limits.stallMsMax || nowMs - this.beganMs >= this.limits.totalMsMax
  }
}
