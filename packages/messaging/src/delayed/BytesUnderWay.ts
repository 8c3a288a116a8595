/**
 * Bounds the waiting messages that are being published, for all tenants and shard groups of the process together. Storing a message copies it.
 *
 * A store may hold as much as is still free in the common share. So it takes about half at most, and one that is stalled leaves room for the others.
 * If the share is used up, each store may still hold a few messages, and beyond twice the share one message.
 * With an unlimited budget, as in a simulation, stores do not affect each other.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

const commonShare = 1 / 16
const guaranteedBytes = 128 * 1024

let processBytes = 0

export class BytesUnderWay {
  private bytes = 0
  /** The part of `bytes` that `processBytes` includes. Without a budget there is none. */
  private sharedBytes = 0

  get isFull(): boolean {
    const commonBytes = commonShare * processMemory.workingBytes
    return this.bytes > Math.max(commonBytes - processBytes, processBytes < 2 * commonBytes ? guaranteedBytes : 0)
  }

  add(bytes: number): void {
    this.bytes += bytes
    const sharedBytes = Number.isFinite(processMemory.workingBytes) ? this.bytes : 0
    processBytes += sharedBytes - this.sharedBytes
    this.sharedBytes = sharedBytes
  }

  /** A publish may end after `clear`. */
  remove(bytes: number): void {
    this.add(-Math.min(bytes, this.bytes))
  }

  clear(): void {
    this.remove(this.bytes)
  }
}
