/**
 * Decides whether this node's disk is much slower than the disks of the other replicas. An owner applies an entry only after its own sync, so such
 * a node delays every write of its groups. It then hands them over and declines others. All replicas of a node share one `DiskPace`.
 *
 * Only a comparison makes a disk slow, so nothing moves while all disks are slow. A node that turns out slow again waits twice as long each time.
 */

/** A disk is slower if it takes longer than `slowMsMin`, and `slowFactor` times as long as a majority of the replicas without it. */
const slowMsMin = 50
const slowFactor = 8
/** The comparisons must agree for this long, and in this number. A comparison that disagrees cancels two of the others. */
const evidenceMsMin = 10_000
const evidenceMin = 3
const evidenceMax = 10
/** The disk counts as slow until it has had no run of so many slow syncs for the hold time. */
const slowRunMin = 3
const firstHoldMs = 30_000
const holdMsMax = 16 * firstHoldMs

export class DiskPace {
  private evidence = 0
  private evidenceSinceMs = 0
  private slowUntilMs = Number.NEGATIVE_INFINITY
  private holdMs = 0
  private slowSyncMs = slowMsMin
  private slowRun = 0

  constructor(
    private readonly warn: (message: string) => void,
    private readonly nowMs: () => number = () => performance.now()
  ) {}

  get isSlow(): boolean {
    return this.nowMs() < this.slowUntilMs
  }

  /** An owner reports how long one entry took to be synced here, and on a majority of the replicas without this one. */
  compared(ownMs: number, othersMs: number): void {
    const [nowMs, limitMs] = [this.nowMs(), Math.max(slowMsMin, slowFactor * othersMs)]
    if (this.evidence === 0) this.evidenceSinceMs = nowMs - ownMs
    this.evidence = ownMs > limitMs ? Math.min(this.evidence + 1, evidenceMax) : Math.max(this.evidence - 2, 0)
    if (ownMs <= limitMs || this.evidence < evidenceMin || nowMs - this.evidenceSinceMs < evidenceMsMin) return
    this.evidence = 0
    if (this.isSlow) return
    const isRelapse = nowMs - this.slowUntilMs < holdMsMax
    this.holdMs = isRelapse ? Math.min(2 * this.holdMs, holdMsMax) : firstHoldMs
    this.slowUntilMs = nowMs + this.holdMs
    this.slowSyncMs = Math.max(limitMs, ownMs / 4)
    this.warn(
      `this node hands its shard groups over, because its disk takes ${Math.round(ownMs)} ms for a sync, and the other replicas take ${Math.round(othersMs)} ms`
    )
  }

  /** Any replica reports how long its log took to sync some entries. */
  synced(ms: number): void {
    this.slowRun = ms > this.slowSyncMs ? this.slowRun + 1 : 0
    if (this.slowRun >= slowRunMin && this.isSlow) this.slowUntilMs = this.nowMs() + this.holdMs
  }
}
