/**
 * How many bytes of waiting messages all queues of a node keep in memory together. What is over it waits in the store.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { UnstoredLanes } from "./UnstoredLanes.js"
import { countQueueMemory } from "@effectmq/runtime/memory/HeldMessages"

export class QueueMemory {
  /** Absent where the queues cannot move to another node. */
  unstored: UnstoredLanes | undefined = undefined
  /** The messages that wait in lanes. */
  readonly ready: Allowance
  /** Messages that are only in memory, and that consumers have not acknowledged yet. */
  private readonly held: Allowance

  constructor(
    readonly bytesMax = 64 * 1024 * 1024,
    /** Of one lane of one queue. */
    readonly laneBytesMax = 4 * 1024 * 1024,
    { of }: Budget = noBudget
  ) {
    this.ready = of.queues.upTo(() => bytesMax)
    this.held = of.unstoredMessages.upTo()
    countQueueMemory(this)
  }

  get usedBytes(): number {
    return this.ready.bytes
  }

  /** The queues leave this node with their messages. */
  close(): void {
    this.ready.close()
    this.held.close()
  }

  /** Counts a change of the messages that consumers hold, and returns it. */
  hold(bytes: number): number {
    this.held.change(bytes)
    return bytes
  }

  /** Whether a message that need not be durable may stay out of the store. A consumer keeps it in memory until it acknowledges it. */
  get allowsUnstored(): boolean {
    return this.unstored?.isMoving !== true && !this.held.isFull
  }

  /** Whether a lane that has so many may take more. A lane that has nothing always may: one message is in memory to be given out. */
  allows(laneBytes: number): boolean {
    if (laneBytes === 0) return true
    return laneBytes < this.laneBytesMax && !this.ready.isFull
  }
}
