/**
 * Bounds the waiting messages that are being published, for all tenants and shard groups of the process together. Storing a message copies it.
 *
 * A store may hold as much as is still free in the common share. So it takes about half at most, and one that is stalled leaves room for the others.
 * Even if the share is used up, each store may hold a few messages. With an unlimited budget, as in a simulation, stores do not affect each other.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

const commonShare = 1 / 16
const guaranteedBytes = 128 * 1024

let processBytes = 0

export class BytesUnderWay {
  private bytes = 0

  get isFull(): boolean {
    return this.bytes > guaranteedBytes && this.bytes > commonShare * processMemory.workingBytes - processBytes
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
