/**
 * Lets reads of segments wait while the process has no memory to spare for them. Hundreds of sessions may each ask for a large record in one
 * turn, and a read that has begun cannot be stopped.
 *
 * Without spare memory, a mebibyte or one read passes each time the memory is checked, because reading may be what frees the memory.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { Fifo } from "@effectmq/runtime/collections/Fifo"

/** A reader copies what it has read, and TLS copies that again. */
const copies = 3
const progressBytes = 1024 * 1024

let readingBytes = 0
/** What may still begin until the next check, although it does not fit. */
let grantedBytes = 0
const waiting = new Fifo<{ readonly bytes: number; readonly begin: () => void }>()

/** Counts the read as begun if it may begin. */
const admit = (bytes: number): boolean => {
  const fits = !processMemory.isScarce || copies * (readingBytes + bytes) <= processMemory.spareBytes
  if (!fits && grantedBytes <= 0) return false
  grantedBytes -= bytes
  readingBytes += bytes
  return true
}

const beginWaiting = (): void => {
  for (let next = waiting.peek(); next !== undefined && admit(next.bytes); next = waiting.peek()) waiting.shift()?.begin()
  if (waiting.length === 0) processMemory.refillListeners.delete(refilled)
}

const refilled = (): void => {
  grantedBytes = progressBytes - readingBytes
  beginWaiting()
}

/** `read` allocates and fills so many bytes. It must not wait for another read. */
export const withReadRoom = async <A>(bytes: number, read: () => Promise<A>): Promise<A> => {
  // Nothing is counted without a budget, because the reads of a simulated process that is killed never end.
  if (processMemory.spareBytes === Number.POSITIVE_INFINITY) return read().finally(() => noteAllocated(bytes))
  if (waiting.length > 0 || !admit(bytes)) {
    processMemory.refillListeners.add(refilled)
    await new Promise<void>((begin) => waiting.push({ bytes, begin }))
  }
  try {
    return await read()
  } finally {
    readingBytes -= bytes
    noteAllocated(bytes)
    if (waiting.length > 0) beginWaiting()
  }
}
