/**
 * Decides that a disk hangs when one small write takes too long.
 *
 * It counts ticks instead of reading a clock, so a process that was paused during a write does not blame its disk.
 */

/** With a tick every five seconds, a write has 15 to 20 seconds to complete. */
const ticksMax = 4

export class DiskWatchdog {
  /** undefined while no write is pending. */
  private pendingTicks: number | undefined

  constructor(private readonly onChange: (isHanging: boolean) => void) {}

  get isHanging(): boolean {
    return (this.pendingTicks ?? 0) >= ticksMax
  }

  writeBegan(): void {
    this.pendingTicks = 0
  }

  /** A write that fails also shows that the disk responds. */
  writeEnded(): void {
    const wasHanging = this.isHanging
    this.pendingTicks = undefined
    if (wasHanging) this.onChange(false)
  }

  tick(): void {
    if (this.pendingTicks !== undefined && ++this.pendingTicks === ticksMax) this.onChange(true)
  }
}
