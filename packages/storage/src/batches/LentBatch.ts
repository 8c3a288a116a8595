/**
 * Batches whose memory goes back to whoever appended them. A producer at full speed would else keep the garbage collector at work: it goes
 * through the whole heap for every 64 MiB of buffers.
 *
 * The appender calls `lend`. An engine calls `giveBack` once it has written a batch and no longer needs it. A reader may hold a batch for any
 * time, so an engine either hands out a copy (`copyLent`) or calls `keep`. A batch that is never given back is left to the collector.
 */
import { noteAllocated } from "@effectmq/runtime/memory/allocations"

const returned = Symbol("returned")

interface LentBatch extends Uint8Array {
  [returned]?: (() => void) | undefined
}

/** `callback` is called once, or never. */
export const lend = (batch: Uint8Array, callback: () => void): void => {
  ;(batch as LentBatch)[returned] = callback
}

const isLent = (batch: LentBatch): boolean => batch[returned] !== undefined

/** The batches for a reader. If one is lent, all are copied into one new buffer, so that they can also be sent with one write. */
export const copyLent = (batches: ReadonlyArray<Uint8Array>): ReadonlyArray<Uint8Array> => {
  if (!batches.some(isLent)) return batches
  const copy = Buffer.concat(batches)
  noteAllocated(copy.length)
  let at = 0
  return batches.map(({ length }) => copy.subarray(at, (at += length)))
}

export const keep = (batches: ReadonlyArray<Uint8Array>): void => {
  for (const batch of batches as ReadonlyArray<LentBatch>) if (batch[returned] !== undefined) batch[returned] = undefined
}

export const giveBack = (batch: Uint8Array): void => {
  const lent = batch as LentBatch
  const callback = lent[returned]
  if (callback === undefined) return
  lent[returned] = undefined
  callback()
}
