/**
 * Memory for large reads of segments, which is used again after a reader has given it back. A new buffer for each read costs page faults
 * and garbage collections.
 *
 * Invariant: a buffer is either free or has one borrower. A buffer that is never given back is left to the garbage collector.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"

/** Smaller reads get new memory. Sizes are rounded up to a multiple of this, so that similar reads share their buffers. */
const stepBytes = 64 * 1024
const freeBytesMax = 32 * 1024 * 1024

export class ReadBuffers {
  /** The buffer that was given back last is at the end. */
  readonly #free: Array<Buffer> = []
  #freeBytes = 0
  #wasUsed = false

  constructor(private readonly memory: Allowance = noBudget.of.readBuffers) {}

  /** Returns uninitialized memory of at least this size, and at most about twice as much. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes < stepBytes) return Buffer.allocUnsafe(sizeBytes)
    this.#wasUsed = true
    const index = this.#free.findLastIndex(({ length }) => length >= sizeBytes && length <= 2 * sizeBytes)
    return index < 0 ? Buffer.allocUnsafeSlow(Math.ceil(sizeBytes / stepBytes) * stepBytes) : this.#remove(index)
  }

  giveBack(buffer: Buffer): void {
    if (buffer.length < stepBytes) return
    this.#free.push(buffer)
    this.#freeBytes += buffer.length
    while (this.#freeBytes > this.memory.capped(freeBytesMax)) this.#remove(0)
  }

  /** Drops the free buffers if none was asked for since the last call. */
  expire(): void {
    while (!this.#wasUsed && this.#free.length > 0) this.#remove(0)
    this.#wasUsed = false
  }

  #remove(index: number): Buffer {
    const [buffer] = this.#free.splice(index, 1)
    this.#freeBytes -= buffer.length
    return buffer
  }
}
