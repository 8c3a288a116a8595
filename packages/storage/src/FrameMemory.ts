/**
 * The memory of large requests and of large encrypted batches, used again once storage has written the batches that came in it.
 *
 * A frame is free when its request has let go of it (`leaveFrame`) and every batch that was lent has come back. If one does not, because
 * somebody reads it, the frame is left to the garbage collector.
 */
import { lend } from "./LentBatch.js"

/** Smaller ones are not worth it. */
export const frameBytesMin = 64 * 1024
/** Bytes that are free at most. */
const freeBytesMax = 64 * 1024 * 1024

class Frame {
  users = 0
  readonly leave = (): void => {
    if (--this.users === 0) release(this)
  }

  constructor(readonly memory: Buffer) {}
}

const frameByBuffer = new WeakMap<ArrayBufferLike, Frame>()
const freeBySize = new Map<number, Array<Frame>>()
let freeBytes = 0
/** The least that was free since the last `trimFrames`: nobody needed that much. */
let idleBytes = 0

/** A quarter more than is asked for, at most, so that requests of about one size share their frames. */
const sizeFor = (length: number): number => {
  const step = 2 ** (Math.floor(Math.log2(length)) - 2)
  return Math.ceil(length / step) * step
}

/** Memory for a request: what is in it is what somebody left. */
export const takeFrame = (length: number): Buffer => {
  if (length < frameBytesMin) return Buffer.allocUnsafeSlow(length)
  const size = sizeFor(length)
  let frame = freeBySize.get(size)?.pop()
  if (frame === undefined) {
    frame = new Frame(Buffer.allocUnsafeSlow(size))
    frameByBuffer.set(frame.memory.buffer, frame)
  } else {
    freeBytes -= size
    idleBytes = Math.min(idleBytes, freeBytes)
  }
  frame.users = 1
  return frame.memory.subarray(0, length)
}

const release = (frame: Frame): void => {
  const { length } = frame.memory
  if (freeBytes + length > freeBytesMax) return
  const free = freeBySize.get(length)
  if (free === undefined) freeBySize.set(length, [frame])
  else free.push(frame)
  freeBytes += length
}

/** Storage may have the batch for as long as it needs it. */
export const lendRecords = (records: Buffer): void => {
  const frame = frameByBuffer.get(records.buffer)
  if (frame === undefined) return
  frame.users++
  lend(records, frame.leave)
}

/** The request that a part of the frame belongs to looks at it no more. */
export const leaveFrame = (part: Buffer): void => frameByBuffer.get(part.buffer)?.leave()

/** To be called every few seconds: lets go of what nobody needed since. */
export const trimFrames = (): void => {
  for (const [size, free] of freeBySize) {
    while (idleBytes > 0 && free.pop() !== undefined) {
      idleBytes -= size
      freeBytes -= size
    }
    if (free.length === 0) freeBySize.delete(size)
  }
  idleBytes = freeBytes
}
