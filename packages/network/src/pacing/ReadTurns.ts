/**
 * Shares the process between a connection that sends without end and all others.
 *
 * The system's loop reads a socket up to 32 times before it looks at the next: from a publisher at full speed that is 2 MiB, and whoever
 * acknowledges has to wait for as long as that takes. So a connection whose chunks have taken their time is not read from until the others
 * have had their turn.
 */
import type { HeldBack } from "./LargeTurns.js"

/** How long one connection may keep the process in one turn of the event loop. */
const turnMs = 0.5

/** The reason to pause a connection whose turn is over; protocols have the lower bits, `heldBack` the one below. */
const turnIsOver = 1 << 17

export class ReadTurns {
  private last: HeldBack | undefined = undefined
  private spentMs = 0
  private waiting: Array<HeldBack> = []

  constructor(private readonly schedule: (run: () => void) => void) {}

  /** A chunk of the connection took so long. Chunks that the loop reads from one socket come one after the other. */
  handled(connection: HeldBack, tookMs: number): void {
    if (connection !== this.last) {
      this.last = connection
      this.spentMs = 0
    }
    this.spentMs += tookMs
    if (this.spentMs < turnMs) return
    this.last = undefined
    connection.pause(turnIsOver)
    this.waiting.push(connection)
    if (this.waiting.length === 1) this.schedule(this.next)
  }

  private readonly next = (): void => {
    const { waiting } = this
    this.waiting = []
    for (const connection of waiting) connection.resume(turnIsOver)
  }
}

/** The one of all sockets of the process. */
export const socketTurns = new ReadTurns((run) => {
  setImmediate(run)
})
