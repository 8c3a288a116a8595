/**
 * Counts requests that wait for data, such as long polls. Their objects are in no account of bytes, and a client can send thousands at once.
 */
import { memoryStage } from "./MemoryBudget.js"
import { processMemory } from "./ProcessMemory.js"
import { noteAllocated } from "./allocations.js"

/** About what the fibers of one call take, if it goes to another node. */
export const waitingCallBytes = 12 * 1024

export class WaitingRequests {
  private bytes = 0

  /** They may take a quarter of a small process's working memory, and an eighth in any process that slows its clients. */
  get isFull(): boolean {
    if (processMemory.stage >= memoryStage.slowing) return this.bytes >= processMemory.workingBytes / 8
    return !processMemory.isAmple && this.bytes >= processMemory.workingBytes / 4
  }

  /** Returns the function that ends the wait. Only its first call has an effect. */
  add(bytes: number): () => void {
    let heldBytes = bytes
    this.bytes += bytes
    noteAllocated(bytes)
    return () => {
      this.bytes -= heldBytes
      heldBytes = 0
    }
  }
}
