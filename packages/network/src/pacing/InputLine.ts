/**
 * Spreads a burst of short packets from thousands of connections over several turns of the event loop. Node reads every readable socket in
 * one turn, so a long turn would let even more packets gather for the next one.
 *
 * Invariants
 * - While any connection waits, new short input waits behind it. Each connection's bytes keep their order.
 * - No socket is paused. A connection that sends more than may wait is handled at once, so lasting overload still backs up in the kernel.
 */
import { Buffer } from "node:buffer"
import { chargeTurn } from "@effectmq/runtime/scheduler/turns"

export interface InputTaker {
  /** The input of a relayed client waits only on the node that has its session, where a takeover can ask for it. */
  readonly isHandedOn: boolean
  takeFromLine(chunk: Buffer): void
}

interface WaitingInput {
  readonly chunks: Array<Buffer>
  sizeBytes: number
  readonly sinceMs: number
}

export const waitingBytesMax = 2048
const waitingChunksMax = 8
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

  /** Returns false if the caller must handle the chunk now. */
  keeps(connection: InputTaker, chunk: Buffer): boolean {
    this.scheduleNext()
    if (this.isEmpty && this.hasPromptTime()) return false
    const input = this.inputByConnection.get(connection) ?? { chunks: [], sizeBytes: 0, sinceMs: this.nowMs() }
    input.sizeBytes += chunk.length
    const mayWait = input.sizeBytes <= waitingBytesMax && input.chunks.length < waitingChunksMax && !connection.isHandedOn
    if (!mayWait && input.chunks.length === 0) return false
    // A slice would keep a whole read alive.
    input.chunks.push(mayWait && chunk.buffer.byteLength > waitingBytesMax ? Buffer.from(chunk) : chunk)
    if (mayWait) this.inputByConnection.set(connection, input)
    else this.release(connection)
    return true
  }

  /** Handles the connection's waiting input now. Returns false if it has none. */
  release(connection: InputTaker): boolean {
    const input = this.inputByConnection.get(connection)
    if (input === undefined) return false
    this.inputByConnection.delete(connection)
    for (const chunk of input.chunks) connection.takeFromLine(chunk)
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
    let tookMs = 0
    for (const [connection, { sinceMs }] of this.inputByConnection) {
      this.release(connection)
      tookMs = this.nowMs() - fromMs
      if (tookMs >= (fromMs - sinceMs > overdueMs ? overdueMsMax : turnMsMax)) break
    }
    chargeTurn("network.waiting-input", tookMs)
  }
}
