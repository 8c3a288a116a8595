/**
 * Decides which connections of one listener go to a socket thread, and hands them over.
 *
 * A plain connection begins on the main thread, and moves when it is active under a high load. A TLS or WebSocket connection cannot move
 * after its handshake, so it goes to a thread at once if there are signs of a fleet.
 */
import type { Socket } from "node:net"
import type { SecureContextOptions } from "node:tls"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import type { TicketSeed } from "@effectmq/schemas/rpc/TicketRpcs"
import type { ConnectionLimitsService } from "../ConnectionLimits.js"
import type { PeerAddress } from "../connections/Carrier.js"
import type { PeerCertificate } from "../connections/Connection.js"
import type { ConnectionHome } from "../connections/ConnectionHome.js"
import { open } from "../connections/ConnectionState.js"
import type { StreamConnection } from "../connections/StreamConnection.js"
import type { Arrival } from "../listeners/AcceptGate.js"
import type { HandshakeSettings } from "../listeners/makeHandshakeStages.js"
import type { ListenerParts, OffloadedListener } from "../listeners/Offload.js"
import { handshakeBytes } from "../listeners/tls/HandshakeLine.js"
import { carryHandle, handleCarrier, type HandleSite, releaseHandle } from "../sockets/HandleCarrier.js"
import type { TcpHandle, TcpHandles } from "../sockets/TcpHandles.js"
import { RemoteHandshake } from "./RemoteHandshake.js"
import { connectionsMin } from "./SocketLoad.js"
import type { ThreadGroup } from "./ThreadGroup.js"
import type { ThreadLink } from "./ThreadLink.js"
import type { SocketHost } from "./ThreadSocket.js"

/** A listener with this many connections has a fleet, however slowly that has arrived. */
export const fleetConnectionsMin = 256
const bulkBytesMin = 32 * 1024
const movesPerTurn = 256

let lastListenerId = 0

export class ThreadedListener implements OffloadedListener, SocketHost {
  readonly site: HandleSite<StreamConnection> & { readonly home: ConnectionHome }
  readonly isPlain: boolean
  readonly bulkBytesMin: number
  readonly isBehind: () => boolean
  private readonly id = ++lastListenerId
  private settings: HandshakeSettings
  /** What each thread knows of this listener. */
  private readonly sentByLink = new WeakMap<ThreadLink, { settings: HandshakeSettings; seed: TicketSeed | undefined }>()
  /** The thread that `wantsNext` has chosen. */
  private chosen: ThreadLink | undefined
  private readonly movers = new Set<StreamConnection>()

  constructor(
    private readonly parts: ListenerParts,
    private readonly group: ThreadGroup,
    private readonly limits: ConnectionLimitsService,
    handles: TcpHandles
  ) {
    const { gate, home } = parts
    this.settings = parts.settings
    this.isPlain = home.kind === "tcp"
    this.bulkBytesMin = group.options.isForced === undefined ? bulkBytesMin : Number.POSITIVE_INFINITY
    this.isBehind = group.isBehind
    this.site = {
      handles,
      home,
      onClosed: (address) => gate.releasePlaces(address),
      onShortTransfer: (connection) => {
        this.onShortTransfer(connection)
        if (group.isNeeded) this.moveSoon(connection)
      }
    }
  }

  readonly wantsNext = (): boolean => {
    if (this.isPlain) return true
    this.chosen = (this.group.options.isForced?.() ?? this.hasFleet()) ? this.group.choose() : undefined
    return this.chosen !== undefined
  }

  take(handle: TcpHandle, peer: PeerAddress, certificate?: PeerCertificate, unread?: Buffer): void {
    const { chosen } = this
    if (chosen !== undefined) return this.handOver(chosen, handle, peer, certificate, unread)
    const connection = carryHandle(this.site, handle, peer, certificate, unread)
    if (this.group.options.isForced?.() === true) this.move(connection, this.group.choose())
  }

  takeSocket(socket: Socket, arrival: Arrival): void {
    const unread: Buffer | undefined = socket.read() ?? undefined
    arrival.gate.keepPlaces(arrival)
    this.take(this.site.handles.detach(socket), arrival, arrival.certificate, unread)
  }

  change({ context, messageBytesMax }: { readonly context?: SecureContextOptions; readonly messageBytesMax?: number }): void {
    const { tls, ws } = this.settings
    this.settings = {
      ...this.settings,
      tls: tls && { ...tls, context: context ?? tls.context },
      ws: ws && { ...ws, messageBytesMax: messageBytesMax ?? ws.messageBytesMax }
    }
  }

  onShortTransfer(connection: StreamConnection): void {
    this.group.load.noteTransfer(connection.id)
  }

  /** Call it after the listener's connections have ended. */
  stop(): void {
    for (const link of this.group.links)
      if (this.sentByLink.has(link)) link.channel.post({ kind: "stopListener", listenerId: this.id })
  }

  private hasFleet(): boolean {
    const { load } = this.group
    load.sample()
    // A lone client that reconnects in a loop is no fleet.
    const isArriving = this.limits.connections() >= connectionsMin && load.noteHandshake(performance.now())
    return isArriving || load.isHigh || this.parts.home.connections.size >= fleetConnectionsMin
  }

  private handOver(
    link: ThreadLink,
    handle: TcpHandle,
    peer: PeerAddress,
    certificate: PeerCertificate | undefined,
    unread: Buffer | undefined
  ): void {
    this.chosen = undefined
    this.sendSettings(link)
    const arrival = { listenerId: this.id, handle, remoteAddress: peer.remoteAddress, unread, atMs: this.parts.seeds.nowMs() }
    const socket = link.add(this, (id) => link.channel.transfer({ kind: "arrive", id, ...arrival }))
    const handshake = new RemoteHandshake(this.parts, socket, peer, certificate)
    if (socket !== undefined) return noteAllocated(handshakeBytes)
    this.site.handles.close(handle)
    handshake.refuse("accept-error", "the socket could not be passed to a thread, probably because too many files are open")
  }

  private sendSettings(link: ThreadLink): void {
    const { settings } = this
    const seed = settings.tls && this.parts.seeds.current()
    const sent = this.sentByLink.get(link)
    if (sent?.settings === settings && sent.seed === seed) return
    this.sentByLink.set(link, { settings, seed })
    link.channel.post({ kind: "listener", listenerId: this.id, settings, seed })
  }

  /** The connection is in the middle of a read or a write, so it moves in a later task. */
  private moveSoon(connection: StreamConnection): void {
    if (this.movers.size === 0) setImmediate(this.moveWaiting)
    if (this.movers.size < movesPerTurn) this.movers.add(connection)
  }

  /** A connection that does not move now is offered again with its next transfer. */
  private readonly moveWaiting = (): void => {
    for (const connection of this.movers) {
      if (connection.state !== open) continue
      const link = this.group.choose()
      if (link === undefined) break
      this.move(connection, link)
    }
    this.movers.clear()
  }

  private move(connection: StreamConnection, link: ThreadLink | undefined): void {
    if (link === undefined || connection.carrier !== handleCarrier) return
    releaseHandle(connection, (handle, input) => {
      const socket = link.add(this, (id) => link.channel.transfer({ kind: "adopt", id, handle }))
      socket?.takeOver(connection, input)
      return socket !== undefined
    })
  }
}
