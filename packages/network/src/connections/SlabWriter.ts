/**
 * Copies a connection's output into the slab that it holds. The connection decides where the bytes go when the slab is full.
 */
import { Buffer } from "node:buffer"
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { largeSlabBytes, noSlab, releaseSlab, scrapSlab, takeLargeSlab } from "./SlabPool.js"

export abstract class SlabWriter {
  buffer: Buffer = noSlab
  length = 0
  /** `buffer.length`; 0 while no slab is held. */
  capacity = 0
  /**
   * What `writeRange` has copied ahead: from `length` on, up to where `aheadSource` ends to be copied (`aheadEnd`), the byte at
   * i of `buffer` is the one at i + `aheadShift` of `aheadSource`. Nothing but `writeRange` writes behind `length`; whatever
   * takes `length` back or changes the buffer forgets the source.
   */
  private aheadSource: Buffer | undefined = undefined
  private aheadShift = 0
  /** Where in the source the ranges began that follow one another. */
  private aheadStart = 0
  private aheadEnd = 0

  reserve(size: number): void {
    if (this.length + size > this.capacity) this.makeRoom(size)
  }

  write(bytes: Uint8Array): void {
    const size = bytes.length
    if (this.length + size > this.capacity) this.makeRoom(size)
    this.length = copyBytes(this.buffer, this.length, bytes, 0, size)
  }

  writeRange(source: Buffer, start: number, end: number): number {
    const size = end - start
    if (this.length + size > this.capacity) this.makeRoom(size)
    const at = this.length
    if (source !== this.aheadSource || start - at !== this.aheadShift) {
      this.aheadSource = source
      this.aheadShift = start - at
      this.aheadStart = start
      this.aheadEnd = start
    }
    if (end > this.aheadEnd) this.copyAhead(source, start, end)
    this.length = at + size
    return at
  }

  /** Copies a range, and behind it as much as has followed on before it: the copies of a long run double in size. */
  private copyAhead(source: Buffer, start: number, end: number): void {
    const { buffer, aheadShift } = this
    const from = Math.max(start, this.aheadEnd)
    const until = Math.min(end + start - this.aheadStart, source.length, buffer.length + aheadShift)
    copyBytes(buffer, from - aheadShift, source, from, until)
    this.aheadEnd = until
  }

  protected abstract makeRoom(size: number): void

  protected moveToLargeSlab(): void {
    const large = takeLargeSlab()
    this.buffer.copy(large, 0, 0, this.length)
    releaseSlab(this.buffer)
    this.buffer = large
    this.capacity = largeSlabBytes
    this.aheadSource = undefined
  }

  protected emptySlab(): void {
    this.length = 0
    this.aheadSource = undefined
  }

  protected dropSlab(): void {
    if (this.capacity > 0) releaseSlab(this.buffer)
    this.forgetSlab()
  }

  protected forgetSlab(): void {
    this.buffer = noSlab
    this.capacity = 0
    this.length = 0
    this.aheadSource = undefined
  }

  /** Lets writers to a closed connection write on, into nothing. */
  protected useScrap(size: number): void {
    this.forgetSlab()
    this.buffer = size > largeSlabBytes ? Buffer.allocUnsafeSlow(size) : scrapSlab
  }
}
