/**
 * One listening port: accepts, lets each socket pass its gates (limits, PROXY header, TLS, WebSocket request) and gives it to
 * the protocol. Everything here is plain callbacks; `Listener` makes Effects of it.
 */
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import { createServer, type AddressInfo, type Server, type Socket } from "node:net"
import type { AnyTransportKind } from "../connections/Connection.js"
import { clientAddress } from "../sockets/ClientAddress.js"
import type { AcceptGate, Stage } from "./AcceptGate.js"
import { type ConnectionHome, scanIntervalMs } from "../connections/ConnectionHome.js"
import { carryHandle } from "../sockets/HandleCarrier.js"
import type { OffloadedListener } from "./Offload.js"
import { listenedTime } from "../connections/listenedTime.js"
import type { TcpHandle, TcpHandles } from "../sockets/TcpHandles.js"

export interface ListenAt {
  readonly kind: AnyTransportKind
  readonly host: string
  readonly port: number
  readonly backlog: number
  readonly exclusive: boolean
  readonly reusePort: boolean
}

/** What `Listener` needs of a port, by TCP or by UDP. */
export type PortServer = Pick<ListenerServer, "home" | "begin" | "boundAddress" | "stopAccepting" | "finish">

/** How long a peer is silent before the system asks whether it is there. */
export const silenceMs = 60_000

/** Checks the deadlines of handshakes and connections. */
export const scanTicker = (gate: AcceptGate, home: ConnectionHome, nowMs: () => number, isBehind?: () => boolean): Ticker => {
  const listenedMs = listenedTime(nowMs, isBehind)
  return new Ticker(scanIntervalMs, () => {
    const now = listenedMs()
    gate.scan(now)
    home.scan(now)
  }).unref()
}

export class ListenerServer {
  private readonly server: Server
  private readonly scanTimer: Ticker

  constructor(
    private readonly at: ListenAt,
    readonly gate: AcceptGate,
    readonly home: ConnectionHome,
    private readonly firstStage: Stage,
    nowMs: () => number,
    /** An error of accepting, for instance too many open files: the listener lives on. */
    private readonly onAcceptError: (error: Error) => void,
    /** Given if connections may need no `net.Socket` on this thread. */
    private readonly handles?: TcpHandles,
    private readonly offloaded?: OffloadedListener
  ) {
    // Peers that vanish are found by the system where their protocol has no keep alive of its own.
    const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: silenceMs }
    this.server = createServer(options, (socket) => this.onAccepted(socket))
    this.scanTimer = scanTicker(gate, home, nowMs, offloaded?.isBehind)
  }

  private onAccepted(socket: Socket): void {
    this.home.limitSystemBuffers(socket)
    const arrival = this.gate.enter(socket)
    if (arrival !== undefined) this.firstStage(socket, arrival)
  }

  private acceptHandles(handles: TcpHandles): void {
    const { gate, home, offloaded } = this
    const site = { handles, home, onClosed: (address: string) => gate.releasePlaces(address) }
    let localAddress: string | undefined
    const accepted = (handle: TcpHandle): void => {
      const [remote, local] = handles.addressesOf(handle)
      const remoteAddress = clientAddress(remote.address)
      if (!gate.takePlaces(remoteAddress)) return handles.close(handle)
      home.limitSystemBuffers(handle)
      // Connections to the same local address share one string.
      const address = local.address && clientAddress(local.address)
      if (address !== localAddress) localAddress = address
      const peer = { remoteAddress, remotePort: remote.port ?? 0, localAddress, localPort: local.port ?? 0 }
      if (offloaded === undefined) carryHandle(site, handle, peer)
      else offloaded.take(handle, peer)
    }
    handles.accept(this.server, silenceMs / 1000, accepted, offloaded?.wantsNext)
  }

  /** Calls back once, with an error or without. */
  begin(done: (error: NodeJS.ErrnoException | undefined) => void): void {
    const { server } = this
    const failed = (error: NodeJS.ErrnoException): void => {
      this.scanTimer.stop()
      done(error)
    }
    server.once("error", failed)
    const { kind: _, ...options } = this.at
    server.listen(options, () => {
      server.off("error", failed)
      server.on("error", this.onAcceptError)
      if (this.handles !== undefined) this.acceptHandles(this.handles)
      done(undefined)
    })
  }

  boundAddress(): AddressInfo {
    return this.server.address() as AddressInfo
  }

  /** Takes no more; those on their way in are ended, those that are in are told. */
  stopAccepting(): void {
    this.server.close()
    this.gate.shutDown()
    this.home.beginShutdown()
  }

  /** Ends what is left. */
  finish(): void {
    this.scanTimer.stop()
    this.home.destroyAll()
  }
}
