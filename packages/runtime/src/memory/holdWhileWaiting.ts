/**
 * Counts a request that waits for data, such as a long poll. A client can send thousands at once.
 */
import type { Allowance } from "./Allowance.js"
import { noteAllocated } from "./allocations.js"

/** About what the fibers of one call take, if it goes to another node. */
export const waitingCallBytes = 12 * 1024

/** Returns the function that ends the wait. Only its first call has an effect. */
export const holdWhileWaiting = (allowance: Allowance, bytes: number): (() => void) => {
  let heldBytes = bytes
  allowance.take(bytes)
  noteAllocated(bytes)
  return () => {
    allowance.release(heldBytes)
    heldBytes = 0
  }
}
