/**
 * Counts what quiche buffers for one connection against the memory budget: what has arrived and is not read, in order or not, and what
 * is written and not acknowledged. quiche tells neither, so both are estimated from what goes in and out.
 */
import type { Buffer } from "node:buffer"
import type { MemoryAccount, AccountPool } from "../../budgets/AccountPool.js"
import { isLongHeader, windowBytesMax } from "./Quiche.js"

/** A little more than the header, tag and frame headers of a packet, so that acknowledgements count as nothing. */
const overheadBytes = 80
/** Not counted: padding and duplicates look like data. */
const slackBytes = 16 * 1024
/** The congestion window is asked for once in so many bytes. */
const windowCheckBytes = 64 * 1024

export interface QuicMemoryHolder {
  readonly memory: MemoryAccount
  /** Ends the connection as the budget does. */
  evicted(): void
}

export class QuicMemory {
  unacknowledgedBytes = 0
  /** Written since packets were last sent: no deadline covers them yet. */
  private unsentBytes = 0
  private unreadBytes = 0
  private countedBytes = 0
  private checkAtBytes = windowCheckBytes
  /** The longest time to quiche's next deadline so far, which is the idle timeout that both sides agreed on. */
  private idleMs = 3000

  constructor(
    private readonly holder: QuicMemoryHolder,
    private readonly budgets: ReadonlyArray<AccountPool>,
    private readonly congestionWindow: () => number
  ) {}

  /**
   * Whether the datagram may go into quiche. A paused connection fills only the first half of the budget. Beyond that its data are
   * dropped and the peer sends them again, so overload slows publishers and evicts nobody.
   */
  admits(datagram: Buffer, isPaused: boolean): boolean {
    if (datagram.length <= overheadBytes || isLongHeader(datagram)) return true
    if (isPaused && this.unreadBytes > slackBytes && this.budgets.some((budget) => budget.bytes > budget.bytesMax() / 2))
      return false
    this.unreadBytes = Math.min(this.unreadBytes + datagram.length - overheadBytes, windowBytesMax)
    return true
  }

  onRead(bytes: number): void {
    this.unreadBytes = Math.max(0, this.unreadBytes - bytes)
  }

  onWritten(bytes: number): void {
    this.unsentBytes += bytes
    this.unacknowledgedBytes += bytes
    if (this.unacknowledgedBytes < this.checkAtBytes) return
    this.unacknowledgedBytes = Math.min(this.unacknowledgedBytes, this.congestionWindow())
    this.checkAtBytes = this.unacknowledgedBytes + windowCheckBytes
  }

  onSent(): void {
    this.unsentBytes = 0
  }

  /** While anything is unacknowledged, quiche's next deadline is that of loss detection, long before the idle timeout. */
  onDeadline(inMs: number): void {
    this.idleMs = Math.max(this.idleMs, inMs)
    if (inMs < 0.9 * this.idleMs) return
    this.unacknowledgedBytes = this.unsentBytes
    this.checkAtBytes = windowCheckBytes
  }

  /** Brings the account up to date. False if there is no room: the connection has been evicted then. */
  balance(): boolean {
    const { memory } = this.holder
    const more = Math.max(0, this.unreadBytes - slackBytes) + this.unacknowledgedBytes - this.countedBytes
    if (more < 0) memory.give(-more)
    else if (more > 0 && !memory.take(more)) {
      this.holder.evicted()
      return false
    }
    this.countedBytes += more
    return true
  }
}
