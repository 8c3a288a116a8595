/**
 * A listener's place for a connection that another process has accepted.
 */
import type { PeerAddress } from "../connections/Carrier.js"
import type { ConnectionAcceptor } from "../connections/Connection.js"
import type { ConnectionHome } from "../connections/ConnectionHome.js"
import type { StreamConnection } from "../connections/StreamConnection.js"
import type { AcceptGate } from "./AcceptGate.js"
import { carryHandle, type HandleSite } from "../sockets/HandleCarrier.js"
import type { TcpHandle } from "../sockets/TcpHandles.js"

/** The holder calls exactly one of its methods. */
export interface ReservedPlace {
  /** `unread` is the input that the other process has read from the socket. The handler gets it in a later task. */
  take(handle: TcpHandle, acceptor: ConnectionAcceptor, unread: Buffer | undefined): StreamConnection
  release(): void
}

/** Returns undefined if a connection limit is reached, or if the listener is closing. */
export const reservePlace = (
  gate: AcceptGate,
  home: ConnectionHome,
  site: HandleSite<StreamConnection>,
  peer: PeerAddress
): ReservedPlace | undefined => {
  if (!gate.reservePlaces(peer.remoteAddress)) return undefined
  return {
    take: (handle, acceptor, unread) =>
      carryHandle<StreamConnection>(
        { ...site, home: { accept: (carrier, socket) => home.adopt(carrier, socket, peer, undefined, acceptor) } },
        handle,
        peer,
        undefined,
        unread
      ),
    release: () => gate.releasePlaces(peer.remoteAddress)
  }
}
