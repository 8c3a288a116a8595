/**
 * Guards input that a protocol has held back and now handles from a callback, outside the socket's own guard.
 *
 * The callback may be part of another client's work, such as the completion of a shared write. A bug must end only the connection whose input
 * caused it, and must not leave that connection paused.
 */
import type { Connection } from "../connections/Connection.js"

/** `log` gets the stack of what the task has thrown. */
export const containFault = (connection: Pick<Connection, "close">, task: () => void, log: (stack: string) => void): void => {
  try {
    task()
  } catch (error) {
    log((error instanceof Error ? error.stack : undefined) ?? String(error))
    connection.close("handler-fault")
  }
}
