/**
 * Counts requests that wait for data, such as long polls. Each holds fibers that no account of bytes sees, and a client can send thousands at once.
 */
import { memoryStage, processMemory } from "./ProcessMemory.js"

/** About what the fibers of a request and of its call to another node take. */
const requestBytes = 12 * 1024

export class WaitingRequests {
  private count = 0

  /** While clients are slowed for want of memory, the waiting requests may take an eighth of the working memory. */
  get isFull(): boolean {
    return processMemory.stage >= memoryStage.slowing && this.count * requestBytes >= processMemory.workingBytes / 8
  }

  add(): void {
    this.count++
    processMemory.allocated(requestBytes)
  }

  remove(count = 1): void {
    this.count -= count
  }
}
