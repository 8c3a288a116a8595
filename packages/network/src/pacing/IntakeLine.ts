/**
 * Slows the clients that send much while memory is short, whatever their protocol. The process allows a number of bytes for each tenth of a
 * second. Once those are used up, senders are paused, and they are resumed in the order of their arrival.
 *
 * The clients of a heavy tenant are paused once half of the bytes are used up, and are resumed after the others.
 */
import { type Budget, perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Pace } from "@effectmq/runtime/memory/Pace"
import type { HeldBack } from "./LargeTurns.js"

/** The reason to pause a connection that waits here. */
export const waitsForMemory = 1 << 20

/** Acknowledgements, heartbeats and logins are shorter than this, and never wait. */
const shortChunkBytesMax = 512

export class IntakeLine {
  /** The size of each connection's latest chunk, which is the estimate for its next one. */
  private readonly waiting = new Map<HeldBack, number>()

  private readonly heavy = new Map<HeldBack, number>()

  constructor(private readonly budget: { readonly intake: Pace; readonly tenants: Pick<Budget["tenants"], "isHeavy"> }) {}

  get size(): number {
    return this.waiting.size + this.heavy.size
  }

  /** The waiting connections, in the order in which they are resumed. */
  *senders(): Generator<HeldBack> {
    yield* this.waiting.keys()
    yield* this.heavy.keys()
  }

  /** Counts a chunk that the connection is about to handle. Returns true if the connection is paused, which applies to the chunks after it. */
  received(connection: HeldBack, bytes: number, tenant = ""): boolean {
    const { intake, tenants } = this.budget
    const isHeavy = tenants.isHeavy(tenant)
    intake.take(bytes)
    if (intake.bytes < (isHeavy ? intake.bytesMax / 2 : intake.bytesMax) || bytes <= shortChunkBytesMax) return false
    connection.pause(waitsForMemory)
    const line = isHeavy ? this.heavy : this.waiting
    line.set(connection, bytes)
    intake.whenFree(this.resumeSome)
    return true
  }

  /** Returns true if the connection was waiting. It is not resumed. */
  forget(connection: HeldBack): boolean {
    const wasHeavy = this.heavy.delete(connection)
    return this.waiting.delete(connection) || wasHeavy
  }

  private readonly resumeSome = (): void => {
    const { intake } = this.budget
    const { freeBytes } = intake
    const resumedBytes = this.resume(this.waiting, freeBytes)
    // One client of a heavy tenant always goes on, because its requests may be what frees the memory.
    this.resume(this.heavy, intake.isLimited ? Math.max(1, freeBytes / 2 - resumedBytes) : freeBytes)
    if (this.size > 0) intake.whenFree(this.resumeSome)
  }

  /** Returns the bytes that the resumed connections are expected to send. */
  private resume(line: Map<HeldBack, number>, roomBytes: number): number {
    let resumedBytes = 0
    for (const [connection, bytes] of line) {
      if (resumedBytes >= roomBytes) break
      resumedBytes += bytes
      this.forget(connection)
      connection.resume(waitsForMemory)
    }
    return resumedBytes
  }
}

/** The one line of all listeners of a node. */
export const intakeLineOf = perBudget((budget) => new IntakeLine(budget))
