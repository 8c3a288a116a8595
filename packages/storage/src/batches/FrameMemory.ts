/**
 * The memory of large requests and of batches that wait in an engine, used again once the engine has written them. V8 starts a full
 * collection for every 64 MiB of new buffers that outlive the young generation, and its cost grows with the heap.
 *
 * A frame is free when its request has let go of it (`leaveFrame`) and every batch that was lent has come back. If a batch does not come
 * back, the frame is left to the garbage collector.
 */
import { registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { threadShares } from "@effectmq/runtime/memory/threadShares"
import { lend } from "./LentBatch.js"
import type { Shard } from "../Shard.js"

/** Smaller requests get no frame. */
export const frameBytesMin = 64 * 1024
/** Smaller batches get no frame: its objects would cost the collector more than their bytes do. */
const batchBytesMin = 2 * 1024
/** Bytes that are free at most. One checkpoint of the file engine can give back this much. */
const freeBytesMax = 256 * 1024 * 1024

class Frame {
  users = 0
  readonly leave = (): void => {
    if (--this.users === 0) release(this)
  }

  constructor(readonly memory: Buffer) {}
}

/** A property of the memory, because the collector is slow with a `WeakMap` of many thousand entries. */
const owner = Symbol("frame")
type OwnedMemory = ArrayBufferLike & { [owner]?: Frame }

const frameOf = (part: Uint8Array): Frame | undefined => (part.buffer as OwnedMemory)[owner]

const freeBySize = new Map<number, Array<Frame>>()
/** The least that was free since the last `trimFrames`: nobody needed that much. */
let idleBytes = 0

/** The free frames. */
const pool = {
  bytes: 0,
  clear: (): void => {
    freeBySize.clear()
    pool.bytes = 0
    idleBytes = 0
  }
}
registerCache(pool)

/** A quarter more than is asked for, at most, so that requests of about one size share their frames. */
const sizeFor = (length: number): number => {
  const step = 2 ** (Math.floor(Math.log2(length)) - 2)
  return Math.ceil(length / step) * step
}

/** A frame with one user. */
const take = (length: number): Frame => {
  const size = sizeFor(length)
  let frame = freeBySize.get(size)?.pop()
  if (frame === undefined) {
    noteAllocated(size)
    frame = new Frame(Buffer.allocUnsafeSlow(size))
    Object.defineProperty(frame.memory.buffer, owner, { value: frame })
  } else {
    pool.bytes -= size
    idleBytes = Math.min(idleBytes, pool.bytes)
  }
  frame.users = 1
  return frame
}

/** Uninitialized memory for a request. */
export const takeFrame = (length: number): Buffer =>
  length < frameBytesMin ? Buffer.allocUnsafeSlow(length) : take(length).memory.subarray(0, length)

/** Uninitialized memory for a batch that is then appended and not used by the caller again. undefined for a small batch. */
export const takeLent = (length: number): Buffer | undefined => {
  if (length < batchBytesMin) return undefined
  const frame = take(length)
  const batch = frame.memory.subarray(0, length)
  lend(batch, frame.leave)
  return batch
}

/** A batch to append in place of this one. It is lent, unless it is small, or would have to be copied for a shard that makes its own copy. */
export const asLent = (batch: Buffer, shard?: Pick<Shard, "copiesBatches">): Buffer => {
  if (frameOf(batch) !== undefined || shard?.copiesBatches?.() === true) {
    lendRecords(batch)
    return batch
  }
  const copy = takeLent(batch.length)
  copy?.set(batch)
  return copy ?? batch
}

const release = (frame: Frame): void => {
  const { length } = frame.memory
  if (pool.bytes + length > Math.min(freeBytesMax, threadShares.freeFrames)) return
  const free = freeBySize.get(length)
  if (free === undefined) freeBySize.set(length, [frame])
  else free.push(frame)
  pool.bytes += length
}

/** Storage may have the batch for as long as it needs it. If the batch is in a frame, the caller must be one of the frame's users. */
export const lendRecords = (records: Uint8Array): void => {
  const frame = frameOf(records)
  if (frame === undefined) return
  frame.users++
  lend(records, frame.leave)
}

/** The request that a part of the frame belongs to looks at it no more. */
export const leaveFrame = (part: Buffer): void => frameOf(part)?.leave()

/** To be called every few seconds: lets go of what nobody needed since. */
export const trimFrames = (): void => {
  for (const [size, free] of freeBySize) {
    while (idleBytes > 0 && free.pop() !== undefined) {
      idleBytes -= size
      pool.bytes -= size
    }
    if (free.length === 0) freeBySize.delete(size)
  }
  idleBytes = pool.bytes
}
