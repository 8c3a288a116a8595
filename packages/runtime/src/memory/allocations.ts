/**
 * Counts the large allocations of this thread. A timer alone would be too slow to notice a burst, so the code that measures the process or
 * paces its garbage collections is also called after a number of bytes.
 */

/** About what the objects of a buffer and of its message take beside the bytes. */
const copyOverheadBytes = 512

/** `totalBytes` never falls. `dueBytes` is the total at which the next watch is due. */
const count = { totalBytes: 0, dueBytes: Number.POSITIVE_INFINITY }
const dueBytesByWatch = new Map<() => void, number>()

const callDue = (): void => {
  const due = [...dueBytesByWatch].flatMap(([watch, dueBytes]) => (dueBytes <= count.totalBytes ? [watch] : []))
  for (const watch of due) dueBytesByWatch.delete(watch)
  count.dueBytes = Math.min(...dueBytesByWatch.values())
  for (const watch of due) watch()
}

/** Reports new buffers. This may collect garbage and change the allowances, but it calls no part of the broker. */
export const noteAllocated = (bytes: number): void => {
  count.totalBytes += bytes
  if (count.totalBytes >= count.dueBytes) callDue()
}

/** Reports the copy of a message. One disconnect can copy thousands, and their originals stay until a collection. */
export const noteCopied = (bytes: number): void => noteAllocated(bytes + copyOverheadBytes)

/** Calls `watch` once, when so many further bytes have been allocated. A later call for the same function replaces the earlier one. */
export const afterAllocating = (bytes: number, watch: () => void): void => {
  dueBytesByWatch.set(watch, count.totalBytes + bytes)
  count.dueBytes = Math.min(count.dueBytes, count.totalBytes + bytes)
}

export const stopWatchingAllocations = (watch: () => void): void => void dueBytesByWatch.delete(watch)
