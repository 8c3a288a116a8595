/**
 * How many bytes of waiting messages all queues of a node keep in memory together. What is over it waits in the store.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import type { UnstoredLanes } from "./UnstoredLanes.js"
import { countQueueMemory } from "@effectmq/runtime/memory/HeldMessages"

export class QueueMemory {
  /** Absent where the queues cannot move to another node. */
  unstored: UnstoredLanes | undefined = undefined
  usedBytes = 0
  /** Messages that are only in memory, and that consumers have not acknowledged yet. */
  private heldBytes = 0

  constructor(
    readonly bytesMax = 64 * 1024 * 1024,
    /** Of one lane of one queue. */
    readonly laneBytesMax = 4 * 1024 * 1024
  ) {
    countQueueMemory(this)
  }

  /** Counts a change of the messages that consumers hold, and returns it. */
  hold(bytes: number): number {
    this.heldBytes += bytes
    return bytes
  }

  /** Whether a message that need not be durable may stay out of the store. A consumer keeps it in memory until it acknowledges it. */
  get allowsUnstored(): boolean {
    return this.unstored?.isMoving !== true && this.heldBytes < processMemory.workingBytes / 8
  }

  /** Whether a lane that has so many may take more. A lane that has nothing always may: one message is in memory to be given out. */
  allows(laneBytes: number): boolean {
    if (laneBytes === 0) return true
    return (
      laneBytes < this.laneBytesMax &&
      this.usedBytes < processMemory.capped(this.bytesMax, processMemory.isShort ? 1 / 32 : 1 / 4)
    )
  }
}
