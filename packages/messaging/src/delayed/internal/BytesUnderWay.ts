/**
 * Bounds the waiting messages that are being published, for all tenants and shard groups of the process together. Storing a message copies it.
 *
 * A store may hold as much as is still free in the common share. So it takes at most half, and one that is stalled leaves room for the others.
 * A store that holds nothing may always publish one message. With an unlimited budget, as in a simulation, stores do not affect each other.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

const commonShare = 1 / 16

let processBytes = 0

export class BytesUnderWay {
  private bytes = 0

  get isFull(): boolean {
    return this.bytes > 0 && this.bytes > commonShare * processMemory.workingBytes - processBytes
  }

  add(bytes: number): void {
    this.bytes += bytes
    processBytes += bytes
  }

  /** A publish may end after `clear`. */
  remove(bytes: number): void {
    this.add(-Math.min(bytes, this.bytes))
  }

  clear(): void {
    this.remove(this.bytes)
  }
}
