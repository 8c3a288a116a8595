/**
 * Times one entry in each of an owner's ticks: until the owner has synced it, and until a majority of the replicas has synced it without the owner.
 */
import type { DiskPace } from "../replica/DiskPace.js"

export class SyncRace {
  private isDue = true
  private entry: { readonly index: number; readonly sentAtMs: number; othersMs?: number } | undefined

  constructor(
    private readonly pace: DiskPace | undefined,
    /** The highest index that a majority has synced without the owner. */
    private readonly syncedByOthers: () => number
  ) {}

  tick(): void {
    this.isDue = true
  }

  sent(index: number): void {
    if (!this.isDue || this.entry !== undefined || this.pace === undefined) return
    this.isDue = false
    this.entry = { index, sentAtMs: performance.now() }
  }

  progressed(syncedHere: number): void {
    const { entry } = this
    if (entry === undefined) return
    const ms = performance.now() - entry.sentAtMs
    if (syncedHere >= entry.index) {
      this.entry = undefined
      this.pace?.compared(ms, entry.othersMs ?? ms)
    } else if (entry.othersMs === undefined && this.syncedByOthers() >= entry.index) entry.othersMs = ms
  }
}
