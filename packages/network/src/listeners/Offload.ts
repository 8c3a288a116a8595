/**
 * The port through which a listener gives sockets to other threads. `threads/SocketThreads` implements it.
 */
import type { Socket } from "node:net"
import type { SecureContextOptions } from "node:tls"
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { PeerAddress } from "../connections/Carrier.js"
import type { ConnectionHome } from "../connections/ConnectionHome.js"
import type { StreamConnection } from "../connections/StreamConnection.js"
import type { HandleSite } from "../sockets/HandleCarrier.js"
import type { TcpHandle } from "../sockets/TcpHandles.js"
import type { AcceptGate, Arrival } from "./AcceptGate.js"
import type { HandshakeSettings } from "./makeHandshakeStages.js"
import type { SeedSource } from "./tls/TlsStage.js"

/** The parts of a listener that stay on the main thread. */
export interface ListenerParts {
  readonly gate: AcceptGate
  readonly home: ConnectionHome
  readonly settings: HandshakeSettings
  readonly seeds: SeedSource
  /** The last check after a handshake. If it returns false, it has ended the socket. */
  admits(arrival: Arrival): boolean
}

export interface OffloadedListener {
  /** A plain connection on this site moves to a thread when the load calls for it. */
  readonly site: HandleSite<StreamConnection>
  /** Whether the connection that has just arrived is to be taken. If so, the caller calls `take` or `takeSocket` at once, or refuses it. */
  readonly wantsNext: () => boolean
  /** Whether input may be waiting in a thread, so that deadlines must not advance. */
  readonly isBehind: () => boolean
  /** Takes a handle whose places the caller has taken. They are released when the connection ends. */
  take(handle: TcpHandle, peer: PeerAddress): void
  /** The same for a socket from which a PROXY header may have been read. */
  takeSocket(socket: Socket, arrival: Arrival): void
  /** The changes apply to the handshakes that begin from now on. */
  change(changes: { readonly context?: SecureContextOptions; readonly messageBytesMax?: number }): void
}

/** Succeeds with undefined if this process cannot move sockets. */
export type OffloadService = (parts: ListenerParts) => Effect.Effect<OffloadedListener | undefined, never, Scope>

export const Offload = Context.Reference("@effectmq/network/listeners/Offload", {
  defaultValue: (): OffloadService | undefined => undefined
})
