/**
 * Disconnects the latest of the slowed senders when their buffers leave hardly any memory spare. A fleet that is already connected can
 * fill a small container within one turn of the event loop, so this cannot wait for the stages of the relief.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { open } from "./ConnectionState.js"
import { intakeLine } from "./IntakeLine.js"
import { StreamConnection } from "./StreamConnection.js"

/** A sender with this much unread input is expected to fill its buffers. A carrier stops reading at this size. */
const fillingBytesMin = 16 * 1024
/** Full buffers are one read in the protocol, one in the carrier, and two in the system. */
const fullBuffersBytes = 4 * 64 * 1024

/** The line is inspected only after so many further pauses, which keeps the work for each pause constant. */
let pausesUntilCheck = 0

/** Whether so little memory is spare that a burst of senders would not fit. */
export const isSpareLow = (): boolean => processMemory.spareBytes < processMemory.workingBytes / 4

/** Says goodbye, but does not wait for the client, because only the end of the socket frees the system's buffer. */
const turnAway = (connection: StreamConnection, heldBytes: number): void => {
  intakeLine.forget(connection)
  processMemory.noteShed(connection.budget, heldBytes)
  connection.runHandler(() => connection.handler.onEvicted?.())
  connection.flush()
  connection.destroy("closed-by-broker")
}

/** Call it after a sender has been paused. A few senders always stay, and so do all that have little unread input. */
export const turnAwaySenders = (): void => {
  if (--pausesUntilCheck > 0 || !isSpareLow()) return
  pausesUntilCheck = intakeLine.size / 64
  let roomBytes = Math.max(processMemory.workingBytes / 8, 4 * processMemory.spareBytes)
  for (const sender of intakeLine.senders()) {
    if (!(sender instanceof StreamConnection) || sender.state !== open) continue
    const { unreadBytes } = sender.budget
    if (unreadBytes < fillingBytesMin) continue
    roomBytes -= Math.max(unreadBytes, fullBuffersBytes)
    if (roomBytes < 0) turnAway(sender, unreadBytes)
  }
}
