/**
 * Disconnects the latest senders of a burst when their buffers leave hardly any memory spare. A fleet that is already connected can
 * fill a small container within one turn of the event loop, so this cannot wait for the stages of the relief.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { ConnectionSet } from "./ConnectionSet.js"
import { open } from "./ConnectionState.js"
import { type IntakeLine, intakeLineOf } from "../pacing/IntakeLine.js"
import { StreamConnection } from "./StreamConnection.js"

/** A paused sender with this much unread input is expected to fill its buffers. A carrier stops reading at this size. */
const fillingBytesMin = 16 * 1024
/** A client that has not been paused yet may only be a consumer with one long request, or with many acknowledgements. */
const unpausedFillingBytesMin = 32 * 1024
/** Full buffers are one read in the protocol, one in the carrier, and two in the system. */
const fullBuffersBytes = 4 * 64 * 1024

/** An inspection costs a system call for each connection. At this rate, inspections take about a tenth of the time. */
export const inspectedPerMs = 64

type Connections = ConnectionSet<StreamConnection>

const nextInspectionMs = new WeakMap<Connections, number>()

/** Whether so little memory is spare that a burst of senders would not fit. */
export const isSpareLow = ({ measured }: Budget): boolean => measured.spareBytes < measured.workingBytes / 4

/** Says goodbye, but does not wait for the client, because only the end of the socket frees the system's buffer. */
const turnAway = (budget: Budget, connection: StreamConnection, heldBytes: number): void => {
  intakeLineOf(budget).forget(connection)
  budget.clients.noteShed(connection.budget, heldBytes)
  connection.runHandler(() => connection.handler.onEvicted?.())
  connection.flush()
  connection.destroy("closed-by-broker")
}

/** The senders that already wait come first, so they are the ones that stay. A connection that its protocol has paused takes no more memory. */
function* sendersOf(intakeLine: IntakeLine, connections: Connections): Generator<StreamConnection> {
  for (const sender of intakeLine.senders()) if (sender instanceof StreamConnection) yield sender
  for (const connection of connections) if (connection.pauseBits === 0) yield connection
}

/**
 * Call it after one of `connections` has been paused. The others are inspected too, because most of a burst lies in sockets that have not
 * been read yet. A few senders always stay, and so do all that have little unread input.
 */
export const turnAwaySenders = (budget: Budget, connections: Connections, nowMs: number): void => {
  if (!isSpareLow(budget) || nowMs < (nextInspectionMs.get(connections) ?? nowMs)) return
  const intakeLine = intakeLineOf(budget)
  nextInspectionMs.set(connections, nowMs + Math.floor(Math.max(connections.size, intakeLine.size) / inspectedPerMs))
  let roomBytes = budget.of.burstInput.bytesMax
  for (const sender of sendersOf(intakeLine, connections)) {
    if (sender.state !== open) continue
    const { unreadBytes } = sender.budget
    if (unreadBytes < (sender.pauseBits === 0 ? unpausedFillingBytesMin : fillingBytesMin)) continue
    roomBytes -= Math.max(unreadBytes, fullBuffersBytes)
    if (roomBytes < 0) turnAway(budget, sender, unreadBytes)
  }
}
