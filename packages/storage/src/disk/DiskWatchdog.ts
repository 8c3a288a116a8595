/**
 * Decides that a disk hangs when one of its calls has been pending for 15 to 20 seconds.
 *
 * It counts ticks instead of reading a clock, so a process that was paused during a call does not blame its disk.
 */
import type { DiskCall } from "./Disk.js"

/** The owner of a watchdog calls `tick` at this interval. */
export const watchdogTickMs = 5_000
const ticksMax = 4

export class DiskWatchdog {
  /** The call that has been pending for too long, as of the last `tick` or `check`. */
  hangingCall: DiskCall | undefined
  private ticksByCall = new Map<DiskCall, number>()

  constructor(
    /** The oldest pending call of each source. A call is the same object until it returns. */
    private readonly oldestCalls: () => ReadonlyArray<DiskCall | undefined>,
    private readonly onChange: (hangingCall: DiskCall | undefined) => void = () => {}
  ) {}

  tick(): void {
    this.update(1)
  }

  /** Notices between two ticks that a call has returned. A call that fails also shows that the disk responds. */
  check(): void {
    this.update(0)
  }

  private update(ticks: number): void {
    const calls = this.oldestCalls().filter((call) => call !== undefined)
    this.ticksByCall = new Map(calls.map((call) => [call, (this.ticksByCall.get(call) ?? 0) + ticks]))
    const wasHanging = this.hangingCall !== undefined
    this.hangingCall = calls.find((call) => (this.ticksByCall.get(call) ?? 0) >= ticksMax)
    if (wasHanging !== (this.hangingCall !== undefined)) this.onChange(this.hangingCall)
  }
}
