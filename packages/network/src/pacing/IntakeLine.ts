/**
 * Slows the clients that send much while memory is short, whatever their protocol. The process allows a number of bytes for each tenth of a
 * second. Once those are used up, senders are paused, and they are resumed in the order of their arrival.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import type { HeldBack } from "./LargeTurns.js"

/** The reason to pause a connection that waits here. */
export const waitsForMemory = 1 << 20

/** Acknowledgements, heartbeats and logins are shorter than this, and never wait. */
const shortChunkBytesMax = 512

export class IntakeLine {
  /** The size of each connection's latest chunk, which is the estimate for its next one. */
  private readonly waiting = new Map<HeldBack, number>()

  get size(): number {
    return this.waiting.size
  }

  /** The waiting connections, in the order of their arrival. */
  senders(): Iterable<HeldBack> {
    return this.waiting.keys()
  }

  /** Counts a chunk that the connection is about to handle. Returns true if the connection is paused, which applies to the chunks after it. */
  received(connection: HeldBack, bytes: number): boolean {
    processMemory.intakeBytes -= bytes
    if (processMemory.intakeBytes > 0 || bytes <= shortChunkBytesMax) return false
    connection.pause(waitsForMemory)
    this.waiting.set(connection, bytes)
    processMemory.refillListeners.add(this.resumeSome)
    return true
  }

  /** Returns true if the connection was waiting. It is not resumed. */
  forget(connection: HeldBack): boolean {
    return this.waiting.delete(connection)
  }

  private readonly resumeSome = (): void => {
    let roomBytes = processMemory.intakeBytes
    for (const [connection, bytes] of this.waiting) {
      if (roomBytes <= 0) return
      roomBytes -= bytes
      this.waiting.delete(connection)
      connection.resume(waitsForMemory)
    }
    processMemory.refillListeners.delete(this.resumeSome)
  }
}

/** The one line of all listeners of the process. */
export const intakeLine = new IntakeLine()
