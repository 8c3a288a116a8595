/**
 * Stands in at the listener's gate for a socket whose handshakes run in a thread. The limit on handshakes, the limits of addresses,
 * revocations, refusals and the stop therefore treat that socket like any other.
 */
import { Duplex } from "node:stream"
import type { RefusalReason } from "../ConnectionLimits.js"
import type { PeerAddress } from "../connections/Carrier.js"
import type { PeerCertificate } from "../connections/Connection.js"
import type { Arrival } from "../listeners/AcceptGate.js"
import type { ListenerParts } from "../listeners/Offload.js"
import { restoreChain } from "../listeners/tls/ClientTrust.js"
import type { Report } from "./ThreadMessages.js"
import { type Handshake, threadCarrier, type ThreadSocket } from "./ThreadSocket.js"

export class RemoteHandshake extends Duplex implements Handshake {
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localAddress: string | undefined
  readonly localPort: number
  private readonly arrival: Arrival

  /**
   * @param socket is undefined if the handle has not reached the thread
   * @param certificate is the one that a proxy has named
   */
  constructor(
    private readonly parts: ListenerParts,
    private socket: ThreadSocket | undefined,
    peer: PeerAddress,
    certificate: PeerCertificate | undefined
  ) {
    super()
    this.remoteAddress = peer.remoteAddress
    this.remotePort = peer.remotePort
    this.localAddress = peer.localAddress
    this.localPort = peer.localPort
    if (socket !== undefined) socket.handshake = this
    this.arrival = parts.gate.waitPlaced(this, peer.remoteAddress)
    this.arrival.certificate = certificate
    // The thread applies the handshake's timeout, because it knows how long the socket has waited in its own line.
    parts.gate.setQueued(this.arrival, true)
  }

  refuse(reason: RefusalReason, detail: string): void {
    this.parts.gate.refuse(this.arrival, reason, detail)
  }

  onOpened({ certificate, chain, remoteAddress }: Extract<Report, { kind: "opened" }>): void {
    const { arrival, parts, socket } = this
    if (socket === undefined) return
    if (certificate !== undefined && chain !== undefined) restoreChain(certificate, chain)
    arrival.certificate ??= certificate
    if (!parts.gate.move(arrival, remoteAddress) || !parts.admits(arrival)) return
    parts.gate.keepPlaces(arrival)
    socket.handshake = undefined
    socket.connection = parts.home.accept(threadCarrier, socket, arrival, arrival.certificate)
  }

  onRefused({ detail, reason }: Extract<Report, { kind: "refused" }>): void {
    this.parts.gate.refuseGently(this.arrival, reason, detail)
  }

  onClosed(): void {
    this.socket = undefined
    this.destroy()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.socket?.abort()
    this.socket = undefined
    done(error)
  }
}
