/**
 * A listener without a port, for connections that the program has accepted itself. Pass it to `listen` as the option `inlet`.
 */
import type { IncomingMessage } from "node:http"
import type { Socket } from "node:net"
import type { Duplex } from "node:stream"
import type { Connection } from "../connections/Connection.js"

export interface InletTarget {
  /** Serves the protocol on a stream of bytes. `request` is the HTTP request from which the stream came, if there was one. */
  accept(stream: Duplex, request: IncomingMessage | undefined): void
  /** Answers the `upgrade` event of an HTTP server, whatever its path, and serves the protocol over that WebSocket. */
  upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void
}

export interface Inlet {
  /** The listener sets this when it begins. After its end, the target destroys the streams that it gets. */
  target?: InletTarget
}

/** The HTTP request of each connection that came through an inlet, or through a WebSocket listener with `keepsRequest`. */
export const requestsByConnection = new WeakMap<Connection, IncomingMessage>()
