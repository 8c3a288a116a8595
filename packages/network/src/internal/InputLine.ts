/**
 * Spreads a burst of short packets from thousands of connections over several turns of the event loop. Node reads every readable socket in
 * one turn, so a long turn would let even more packets gather for the next one.
 *
 * Invariants
 * - While any connection waits, new short input waits behind it. Each connection's bytes keep their order.
 * - No socket is paused. A connection that sends more than may wait is handled at once, so lasting overload still backs up in the kernel.
 */
import { Buffer } from "node:buffer"

export interface InputTaker {
  /** Its latest input went through the line, so a pause by its handler came too late to hold anything back in the carrier. */
  hasInputWaited: boolean
  runHandler(chunk: Buffer): void
}

interface WaitingInput {
  bytes: Buffer
  chunkCount: number
  readonly sinceMs: number
}

export const waitingBytesMax = 2048
const waitingChunksMax = 16
export const turnMsMax = 20
/** So many chunks of a turn never begin a line, however long they take. */
export const promptChunks = 32
/** Input that has waited this long gets as much time as all other work, so that long chunks cannot starve it. */
export const overdueMs = 1000

export class InputLine {
  private readonly inputByConnection = new Map<InputTaker, WaitingInput>()
  /** The chunks that this turn has handled as they arrived, and the time of the first. */
  private promptCount = 0
  private beganMs = 0
  private lastTurnEndedMs = 0
  private isScheduled = false

  constructor(
    private readonly schedule: (run: () => void) => void,
    private readonly nowMs: () => number
  ) {}

  get isEmpty(): boolean {
    return this.inputByConnection.size === 0
  }

  /** Returns false if the caller must handle the chunk now. The connection's earlier input has then been handled. */
  keeps(connection: InputTaker, chunk: Buffer): boolean {
    this.scheduleNext()
    if (this.isEmpty && this.hasPromptTime()) return false
    const input = this.inputByConnection.get(connection)
    if ((input?.bytes.length ?? 0) + chunk.length > waitingBytesMax || input?.chunkCount === waitingChunksMax) {
      this.release(connection)
      return false
    }
    if (input === undefined) {
      // A slice would keep a whole read alive.
      const bytes = chunk.buffer.byteLength > waitingBytesMax ? Buffer.from(chunk) : chunk
      this.inputByConnection.set(connection, { bytes, chunkCount: 1, sinceMs: this.nowMs() })
    } else {
      input.bytes = Buffer.concat([input.bytes, chunk])
      input.chunkCount++
    }
    return true
  }

  /** Handles the connection's waiting input now. Returns false if it has none. */
  release(connection: InputTaker): boolean {
    const input = this.inputByConnection.get(connection)
    if (input === undefined) return false
    this.inputByConnection.delete(connection)
    connection.hasInputWaited = true
    connection.runHandler(input.bytes)
    return true
  }

  private hasPromptTime(): boolean {
    if (this.promptCount++ === 0) this.beganMs = this.nowMs()
    return this.promptCount <= promptChunks || this.nowMs() - this.beganMs < turnMsMax
  }

  private scheduleNext(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.schedule(this.next)
  }

  private readonly next = (): void => {
    const hasUsedTurn = this.promptCount > 0
    this.isScheduled = false
    this.promptCount = 0
    if (this.isEmpty) return
    this.scheduleNext()
    if (!hasUsedTurn) this.releaseSome()
    this.lastTurnEndedMs = this.nowMs()
  }

  private releaseSome(): void {
    const fromMs = this.nowMs()
    const overdueMsMax = Math.max(turnMsMax, fromMs - this.lastTurnEndedMs)
    for (const [connection, { sinceMs }] of this.inputByConnection) {
      this.release(connection)
      if (this.nowMs() - fromMs >= (fromMs - sinceMs > overdueMs ? overdueMsMax : turnMsMax)) return
    }
  }
}
