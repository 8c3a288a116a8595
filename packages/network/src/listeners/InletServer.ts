/**
 * The server of an `Inlet`. Its connections pass the same limits and deadlines as those of a port.
 */
import type { IncomingMessage } from "node:http"
import { type AddressInfo, Socket } from "node:net"
import type { Duplex } from "node:stream"
import type { Ticker } from "@effectmq/runtime/clock/Ticks"
import { type Inlet, type InletTarget, requestsByConnection } from "./Inlet.js"
import { defaultWebSocketOptions } from "./websocket/WebSocketOptions.js"
import { type AcceptGate, type Arrival, ignoreError } from "./AcceptGate.js"
import type { ConnectionHome } from "../connections/ConnectionHome.js"
import { CopyingStream } from "../sockets/CopyingStream.js"
import { webSocketClientAddress } from "../sockets/Forwarding.js"
import { type PortServer, scanTicker, silenceMs } from "./ListenerServer.js"
import { carrySocket } from "../sockets/SocketCarrier.js"
import { verifiedCertificateOf } from "./tls/TlsStage.js"
import { carryWebSocket } from "./websocket/WebSocketCarrier.js"
import { answerUpgrade } from "./websocket/WebSocketStage.js"

type ClientAddresses = Pick<Socket, "localAddress" | "localPort" | "remoteAddress" | "remotePort">

export class InletServer implements PortServer, InletTarget {
  /** It starts with the first connection, because most programs never use their inlet. */
  private scanTimer: Ticker | undefined

  constructor(
    private readonly inlet: Inlet,
    private readonly gate: AcceptGate,
    readonly home: ConnectionHome,
    private readonly nowMs: () => number,
    private readonly isProxy: (address: string) => boolean
  ) {}

  accept(stream: Duplex, request: IncomingMessage | undefined): void {
    const below = request?.socket ?? stream
    const arrival = this.enter(stream, below, request)
    if (arrival === undefined) return
    this.gate.arrived(arrival)
    const connection = carrySocket(this.home, arrival.socket, arrival, verifiedCertificateOf(below))
    if (request !== undefined) requestsByConnection.set(connection, request)
  }

  upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const arrival = this.enter(socket, socket, request)
    const { messageBytesMax, path } = defaultWebSocketOptions
    const asked = { method: request.method, headers: request.headers, url: path }
    if (arrival === undefined || !answerUpgrade(asked, arrival.socket, head, arrival, defaultWebSocketOptions)) return
    this.gate.arrived(arrival)
    const connection = carryWebSocket(
      this.home,
      arrival.socket as Socket,
      messageBytesMax,
      arrival,
      verifiedCertificateOf(socket)
    )
    requestsByConnection.set(connection, request)
  }

  /** `below` has the addresses of the client, if it is a socket. */
  private enter(stream: Duplex, below: Duplex, request: IncomingMessage | undefined): Arrival | undefined {
    // The client may have left while the program was checking it. No event would then release its place.
    if (stream.destroyed || stream.readableEnded) return void stream.on("error", ignoreError).destroy()
    if (stream instanceof Socket) stream.setNoDelay(true).setKeepAlive(true, silenceMs).setTimeout(0).allowHalfOpen = true
    const { localAddress, localPort, remoteAddress, remotePort } = below as Socket
    const addresses = { localAddress, localPort, remoteAddress, remotePort } as ClientAddresses
    const arrival = this.gate.enter(stream instanceof Socket ? stream : Object.assign(new CopyingStream(stream), addresses))
    if (arrival === undefined) return undefined
    if (request !== undefined)
      arrival.remoteAddress = webSocketClientAddress(arrival.remoteAddress, request.headers, this.isProxy)
    this.scanTimer ??= scanTicker(this.gate, this.home, this.nowMs)
    return this.gate.place(arrival) ? arrival : undefined
  }

  begin(done: (error: undefined) => void): void {
    this.inlet.target = this
    done(undefined)
  }

  boundAddress(): AddressInfo {
    return { address: "", family: "", port: 0 }
  }

  stopAccepting(): void {
    this.gate.shutDown()
    this.home.beginShutdown()
  }

  finish(): void {
    this.scanTimer?.stop()
    this.home.destroyAll()
  }
}
