/**
 * Shares the process between clients that are connected and a fleet that logs in.
 *
 * Thousands of first packets can be readable in one turn of the event loop. A turn handles some of them; the other connections are not read
 * from until their turn, in the order in which they came. Each listener has its own line, so that other nodes do not wait behind clients.
 */
import type { HeldBack } from "./LargeTurns.js"

const chunksPerTurn = 64

/** The reason to pause; `ReadTurns` has the bit below. */
export const waitsInLine = 1 << 18

export class NewcomerTurns {
  private count = 0
  private isScheduled = false
  private readonly waiting: Array<HeldBack> = []

  constructor(private readonly schedule: (run: () => void) => void) {}

  /** Whether a chunk of a connection that has not logged in is handled now. If not, the connection is paused and the caller keeps the chunk. */
  admits(connection: HeldBack): boolean {
    this.plan()
    if (this.count++ < chunksPerTurn) return true
    connection.pause(waitsInLine)
    this.waiting.push(connection)
    return false
  }

  private plan(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.schedule(this.next)
  }

  private readonly next = (): void => {
    this.isScheduled = false
    this.count = 0
    for (const connection of this.waiting.splice(0, chunksPerTurn)) connection.resume(waitsInLine)
    if (this.waiting.length > 0) this.plan()
  }
}
