/**
 * `node:cluster` keeps its copy of an accepted socket until the worker confirms that it has one. If the worker dies first, nobody closes
 * that copy, and the client waits for ever. Node has no public hook for this, so its messages to the worker are watched.
 */
import type { Worker } from "node:cluster"

interface ClusterMessage {
  readonly act?: string
  readonly seq?: number
  readonly ack?: number
}

interface Handle {
  close(): void
}

export const closeStrandedSockets = ({ process: child }: Worker): void => {
  /** At most one for each port. */
  const handlesBySequence = new Map<number | undefined, Handle>()
  const { send } = child
  child.send = (...parameters: ReadonlyArray<unknown>) => {
    const [message, handle] = parameters as readonly [ClusterMessage, Handle]
    if (message.act === "newconn") handlesBySequence.set(message.seq, handle)
    return Reflect.apply(send, child, parameters)
  }
  child.on("internalMessage", ({ ack }: ClusterMessage) => handlesBySequence.delete(ack))
  child.once("close", () => {
    for (const handle of handlesBySequence.values()) handle.close()
  })
}
