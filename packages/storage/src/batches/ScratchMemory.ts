/**
 * Pooled memory for bytes that are needed for a while and then dropped together. New buffers would outlive the young generation, and every
 * 64 MiB of them would cause a full garbage collection, whose cost grows with the heap.
 */
import { leaveFrame, takeFrame } from "./FrameMemory.js"

const frameBytes = 1024 * 1024

export class ScratchMemory {
  #frames: Array<Buffer> = []
  /** The used part of the last frame. */
  #usedBytes = 0

  /** Returns uninitialized memory of exactly this size, which is valid until `release`. */
  readonly take = (sizeBytes: number): Buffer => {
    let frame = this.#frames.at(-1)
    if (frame === undefined || this.#usedBytes + sizeBytes > frame.length) {
      frame = takeFrame(Math.max(sizeBytes, frameBytes))
      this.#frames.push(frame)
      this.#usedBytes = 0
    }
    this.#usedBytes += sizeBytes
    return frame.subarray(this.#usedBytes - sizeBytes, this.#usedBytes)
  }

  copy(bytes: Uint8Array): Buffer {
    const copy = this.take(bytes.length)
    copy.set(bytes)
    return copy
  }

  /** No read or write may still use the memory. If this is never called, the memory is left to the garbage collector. */
  release(): void {
    for (const frame of this.#frames) leaveFrame(frame)
    this.#frames = []
  }
}
