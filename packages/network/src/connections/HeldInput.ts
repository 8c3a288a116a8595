/**
 * Stands in for the handler of a connection that is between two handlers. It stops reading, and keeps the events that still arrive.
 */
import type { CloseReason, Connection, ConnectionHandler } from "./Connection.js"

/** One bit of `Connection.pause`, above those of protocols. */
const isHeld = 1 << 24

export class HeldInput implements ConnectionHandler {
  readonly chunks: Array<Buffer> = []
  closeReason: CloseReason | undefined
  isShuttingDown = false

  constructor(readonly connection: Connection) {
    connection.pause(isHeld)
  }

  onData(chunk: Buffer): void {
    this.chunks.push(chunk)
  }

  onDrain(): void {}

  onClose(reason: CloseReason): void {
    this.closeReason = reason
  }

  onShutdown(): void {
    this.isShuttingDown = true
  }

  /** Gives the connection and all kept events to the handler that `next` returns. `isRelayed` is as in `Connection.handTo`. */
  release(next: () => ConnectionHandler, isRelayed = true): void {
    this.connection.resume(isHeld)
    const handler = next()
    this.connection.handTo(handler, isRelayed)
    // A handler may hand the connection on within `onData`, so it gets only one chunk.
    if (this.chunks.length > 0) handler.onData(Buffer.concat(this.chunks.splice(0)))
    if (this.closeReason !== undefined) handler.onClose(this.closeReason)
    else if (this.isShuttingDown) handler.onShutdown()
  }
}
