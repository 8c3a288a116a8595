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

/** A sender of such chunks fills its buffers when it is paused. */
export const longChunkBytesMin = 16 * 1024

/** Estimates the memory of a paused sender from its latest chunk. Full buffers are one read in the protocol, one in the carrier, and two in the system. */
export const pausedBytesOf = (chunkBytes: number): number => (chunkBytes < longChunkBytesMin ? chunkBytes : 4 * 64 * 1024)

export class IntakeLine {
  /** The size of each connection's latest chunk, which is the estimate for its next one. */
  private readonly waiting = new Map<HeldBack, number>()
  private heldBytes = 0

  /** Waiting holds memory too. The line is full once it holds much, and so little is spare that the senders of a burst would not fit. */
  get isFull(): boolean {
    const { heldBytes } = this
    return heldBytes >= processMemory.workingBytes / 8 && processMemory.spareBytes < heldBytes / 4
  }

  /** Counts a chunk that the connection is about to handle. The pause applies to the chunks after it. */
  received(connection: HeldBack, bytes: number): void {
    processMemory.intakeBytes -= bytes
    if (processMemory.intakeBytes > 0 || bytes <= shortChunkBytesMax) return
    connection.pause(waitsForMemory)
    this.heldBytes += pausedBytesOf(bytes) - pausedBytesOf(this.waiting.get(connection) ?? 0)
    this.waiting.set(connection, bytes)
    processMemory.refillListeners.add(this.resumeSome)
  }

  /** Returns true if the connection was waiting. It is not resumed. */
  forget(connection: HeldBack): boolean {
    this.heldBytes -= pausedBytesOf(this.waiting.get(connection) ?? 0)
    return this.waiting.delete(connection)
  }

  private readonly resumeSome = (): void => {
    let roomBytes = processMemory.intakeBytes
    for (const [connection, bytes] of this.waiting) {
      if (roomBytes <= 0) return
      roomBytes -= bytes
      this.forget(connection)
      connection.resume(waitsForMemory)
    }
    processMemory.refillListeners.delete(this.resumeSome)
  }
}

/** The one line of all listeners of the process. */
export const intakeLine = new IntakeLine()
