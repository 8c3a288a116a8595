/**
 * Lets reads of segments wait while the process has no memory to spare for them. Hundreds of sessions may each ask for a large record in one
 * turn, and a read that has begun cannot be stopped.
 *
 * Without spare memory, a mebibyte or one read passes each time the memory is checked, because reading may be what frees the memory.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** A reader copies what it has read, and TLS copies that again. */
const copies = 3
const progressBytes = 1024 * 1024

let readingBytes = 0
const waiting = new Fifo<{ readonly bytes: number; readonly begin: () => void }>()

const fits = (bytes: number): boolean => copies * (readingBytes + bytes) <= processMemory.spareBytes

const beginWaiting = (grantedBytes: number): void => {
  let leftBytes = grantedBytes
  for (let next = waiting.peek(); next !== undefined && (leftBytes > 0 || fits(next.bytes)); next = waiting.peek()) {
    waiting.shift()
    leftBytes -= next.bytes
    readingBytes += next.bytes
    next.begin()
  }
  if (waiting.length === 0) processMemory.refillListeners.delete(refilled)
}

const refilled = (): void => beginWaiting(progressBytes - readingBytes)

/** `read` allocates and fills so many bytes. It must not wait for another read. */
export const withReadRoom = async <A>(bytes: number, read: () => Promise<A>): Promise<A> => {
  if (waiting.length === 0 && fits(bytes)) readingBytes += bytes
  else {
    processMemory.refillListeners.add(refilled)
    await new Promise<void>((begin) => waiting.push({ bytes, begin }))
  }
  try {
    return await read()
  } finally {
    readingBytes -= bytes
    processMemory.allocated(bytes)
    if (waiting.length > 0) beginWaiting(0)
  }
}
