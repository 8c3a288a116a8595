/**
 * Spreads a burst of short packets from thousands of connections over several turns of the event loop. Node reads every readable socket in
 * one turn, so a long turn would let even more packets gather for the next one.
 *
 * Invariants
 * - While any connection waits, new short input waits behind it. A client's DISCONNECT is therefore handled before its next CONNECT.
 * - No socket is paused. A connection that sends more than `waitingBytesMax` is handled at once, so lasting overload still backs up in the kernel.
 */
import { Buffer } from "node:buffer"

export interface InputTaker {
  runHandler(chunk: Buffer): void
}

export const waitingBytesMax = 2048
const turnMsMax = 20
/** The clock is read once for so many chunks. */
export const chunksPerLook = 32

export class InputLine {
  private readonly bytesByConnection = new Map<InputTaker, Buffer>()
  /** The chunks that this turn has handled, and the time of the first. */
  private handledCount = 0
  private beganMs = 0
  private isScheduled = false

  constructor(
    private readonly schedule: (run: () => void) => void,
    private readonly nowMs: () => number
  ) {}

  get isEmpty(): boolean {
    return this.bytesByConnection.size === 0
  }

  receive(connection: InputTaker, chunk: Buffer): void {
    this.scheduleNext()
    if (this.isEmpty && this.hasTime()) return connection.runHandler(chunk)
    const earlier = this.bytesByConnection.get(connection)
    if ((earlier?.length ?? 0) + chunk.length > waitingBytesMax) {
      this.release(connection)
      return connection.runHandler(chunk)
    }
    this.bytesByConnection.set(connection, earlier === undefined ? chunk : Buffer.concat([earlier, chunk]))
  }

  /** Handles the connection's waiting input now. */
  release(connection: InputTaker): void {
    const bytes = this.bytesByConnection.get(connection)
    if (bytes === undefined) return
    this.bytesByConnection.delete(connection)
    connection.runHandler(bytes)
  }

  private hasTime(): boolean {
    if (this.handledCount === 0) this.beganMs = this.nowMs()
    else if (this.handledCount % chunksPerLook === 0 && this.nowMs() - this.beganMs >= turnMsMax) return false
    this.handledCount++
    return true
  }

  private scheduleNext(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.schedule(this.next)
  }

  /** The waiting connections get the time that this turn's new input has left. */
  private readonly next = (): void => {
    this.isScheduled = false
    if (!this.isEmpty) this.scheduleNext()
    for (const connection of this.bytesByConnection.keys()) {
      if (!this.hasTime()) break
      this.release(connection)
    }
    this.handledCount = 0
  }
}
