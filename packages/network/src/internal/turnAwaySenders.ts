/**
 * Disconnects the latest of the slowed senders when their buffers leave hardly any memory spare. A fleet that is already connected can
 * fill a small container within one turn of the event loop, so this cannot wait for the stages of the relief.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { open } from "./ConnectionState.js"
import { intakeLine } from "./IntakeLine.js"
import { fullBuffersBytes } from "./StreamBudget.js"
import { StreamConnection } from "./StreamConnection.js"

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

/** Call it after a sender has been paused. A few senders always stay, and so do all whose buffers are not full. */
export const turnAwaySenders = (): void => {
  if (--pausesUntilCheck > 0 || !isSpareLow()) return
  pausesUntilCheck = intakeLine.size / 64
  let roomBytes = Math.max(processMemory.workingBytes / 8, 4 * processMemory.spareBytes)
  for (const sender of intakeLine.senders()) {
    if (!(sender instanceof StreamConnection) || sender.state !== open) continue
    const heldBytes = sender.budget.unreadBytes
    if (heldBytes < fullBuffersBytes) continue
    roomBytes -= heldBytes
    if (roomBytes < 0) turnAway(sender, heldBytes)
  }
}
