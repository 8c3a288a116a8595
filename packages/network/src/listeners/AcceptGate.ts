/**
 * What an accepted socket passes before anything is read from it: the limits. Holds its places until the socket is gone.
 */
import type { Socket } from "node:net"
import type { Duplex } from "node:stream"
import type { PeerCertificate } from "../connections/Connection.js"
import type { RefusalReason } from "../ConnectionLimits.js"
import { clientAddress } from "../sockets/ClientAddress.js"
import type { Admission } from "./Admission.js"
import type { RefusalLog } from "./RefusalLog.js"
import type { PeerAddress } from "../connections/Carrier.js"
import { fromNextScan } from "../connections/ConnectionState.js"

const queuedMsMax = 60_000

const arrivalOf = Symbol("arrival")

/** A TCP socket, the stream of a QUIC connection, or the stand-in for a socket in another thread. */
type ClientSocket = Duplex & { readonly [Name in keyof PeerAddress]?: PeerAddress[Name] | undefined }

interface ArrivedSocket extends Duplex {
  [arrivalOf]?: Arrival
}

/** A socket that was let in, from its accept to its end. */
export class Arrival implements PeerAddress {
  /** A place of this address is held. */
  placed = false
  /** Still on its way to the protocol: PROXY header, TLS, WebSocket request. */
  arriving = true
  /** What the client proved by TLS. */
  certificate: PeerCertificate | undefined = undefined
  sinceMs: number = fromNextScan
  /** It waits for the node, and not the node for it. */
  isQueued = false

  constructor(
    readonly gate: AcceptGate,
    /** The accepted one, below TLS. */
    readonly socket: Duplex,
    public remoteAddress: string,
    public remotePort: number,
    readonly localPort: number,
    readonly localAddress: string | undefined
  ) {}
}

/** One gate on a socket's way to the protocol: goes on by calling the next one, or ends the socket. */
export type Stage = (socket: Socket, arrival: Arrival) => void

function onSocketClosed(this: ArrivedSocket): void {
  const arrival = this[arrivalOf]
  if (arrival !== undefined) arrival.gate.leave(arrival)
}

/** A socket may fail before it has an owner that cares; its end is all that matters then. */
export function ignoreError(): void {}

export const arrivalOfSocket = (socket: object): Arrival | undefined => (socket as ArrivedSocket)[arrivalOf]

/** Lets a TLS socket be found as what its raw socket is. */
export const shareArrival = (socket: Socket, arrival: Arrival): void => {
  ;(socket as ArrivedSocket)[arrivalOf] = arrival
}

export class AcceptGate {
  /** Those on their way to the protocol that wait for something. */
  private readonly arriving = new Set<Arrival>()

  constructor(
    private readonly admission: Admission,
    private readonly refusals: Pick<RefusalLog, "refused">,
    private readonly handshakeTimeoutMs: number,
    private readonly nowMs: () => number,
    private readonly handshakesMax: number
  ) {}

  /** Lets the socket in, or ends it. The address is not counted yet: see `place`. */
  enter(socket: ClientSocket): Arrival | undefined {
    const address = clientAddress(socket.remoteAddress)
    const reason = this.admission.enter(this.nowMs())
    if (reason !== undefined) {
      socket.on("error", ignoreError)
      socket.destroy()
      this.refusals.refused(reason, address, this.nowMs())
      return undefined
    }
    return this.arrive(socket, address)
  }

  /** `enter`, `place` and `wait` for a socket that is costly to make: `open` is called only once it has both places. */
  admit<S extends ClientSocket>(remoteAddress: string, open: () => S): S | undefined {
    const address = clientAddress(remoteAddress)
    if (!this.takePlaces(address)) return undefined
    let socket: S
    try {
      socket = open()
    } catch (error) {
      this.releasePlaces(address)
      throw error
    }
    this.waitPlaced(socket, address)
    return socket
  }

  /** `wait` for a socket whose places the caller has taken. They are released when the socket closes. */
  waitPlaced(socket: ClientSocket, address: string): Arrival {
    const arrival = this.arrive(socket, address)
    arrival.placed = true
    this.wait(arrival)
    return arrival
  }

  /** The connection goes on without its socket object. The caller must release its places. */
  keepPlaces(arrival: Arrival): void {
    this.arrived(arrival)
    arrival.socket.off("close", onSocketClosed)
  }

  /** Takes a place of the listener and one of the address, or counts a refusal. */
  takePlaces(address: string): boolean {
    const notEntered = this.admission.enter(this.nowMs())
    const reason = notEntered ?? this.admission.place(address)
    if (reason === undefined) return true
    if (notEntered === undefined) this.admission.leave(address, false)
    this.refusals.refused(reason, address, this.nowMs())
    return false
  }

  /** `takePlaces` for a connection that stays in another process if this fails, which is therefore no refusal. */
  reservePlaces(address: string): boolean {
    return this.admission.reserve(address)
  }

  releasePlaces(address: string): void {
    this.admission.leave(address, true)
  }

  private arrive(socket: ClientSocket, address: string): Arrival {
    const localAddress = socket.localAddress === undefined ? undefined : clientAddress(socket.localAddress)
    const arrival = new Arrival(this, socket, address, socket.remotePort ?? 0, socket.localPort ?? 0, localAddress)
    ;(socket as ArrivedSocket)[arrivalOf] = arrival
    socket.on("close", onSocketClosed)
    return arrival
  }

  /** Takes the place of the client's address, which must be known by now; or ends the socket. */
  place(arrival: Arrival): boolean {
    const reason = this.admission.place(arrival.remoteAddress)
    if (reason !== undefined) this.refuse(arrival, reason)
    arrival.placed = reason === undefined
    return arrival.placed
  }

  /** Moves a placed socket to the address that its HTTP request has revealed, or ends it if that address has no place left. */
  move(arrival: Arrival, address: string): boolean {
    if (address === arrival.remoteAddress) return true
    this.admission.unplace(arrival.remoteAddress)
    arrival.remoteAddress = address
    return this.place(arrival)
  }

  /** The socket has something to pass that takes time; bounded by the handshake timeout. */
  wait(arrival: Arrival): void {
    if (this.arriving.has(arrival)) return
    this.arriving.add(arrival)
    arrival.socket.on("error", ignoreError)
    if (this.arriving.size <= this.handshakesMax) return
    // The one that took longest, so that those who are quick get in however many are slow.
    for (const oldest of this.arriving) {
      this.refuse(oldest, "handshakes-limit")
      this.arriving.delete(oldest)
      return
    }
  }

  /** Ends an accepted socket if memory has run out while it waited for its handshake. Returns whether it did. */
  refusesNow(arrival: Arrival): boolean {
    const lacksMemory = this.admission.lacksMemory(this.arriving.size)
    if (lacksMemory) this.refuse(arrival, "total-limit")
    return lacksMemory
  }

  /** The time in the node's own queue does not count towards the handshake timeout. */
  setQueued(arrival: Arrival, isQueued: boolean): void {
    arrival.isQueued = isQueued
    arrival.sinceMs = fromNextScan
  }

  /** The protocol gets it now. */
  arrived(arrival: Arrival): void {
    arrival.arriving = false
    this.arriving.delete(arrival)
  }

  /** Counts and ends it. */
  refuse(arrival: Arrival, reason: RefusalReason, detail = ""): void {
    this.refuseGently(arrival, reason, detail)
    arrival.socket.destroy()
  }

  /** Counts it; the caller has told the client why and ends it. */
  refuseGently(arrival: Arrival, reason: RefusalReason, detail = ""): void {
    if (!arrival.arriving) return
    this.wait(arrival)
    arrival.arriving = false
    this.refusals.refused(reason, arrival.remoteAddress, this.nowMs(), detail)
  }

  /** @internal the socket is gone */
  leave(arrival: Arrival): void {
    this.arriving.delete(arrival)
    this.admission.leave(arrival.remoteAddress, arrival.placed)
  }

  /** Ends those that take too long. */
  scan(nowMs: number): void {
    for (const arrival of this.arriving) {
      if (arrival.sinceMs === fromNextScan) arrival.sinceMs = nowMs
      else if (nowMs - arrival.sinceMs >= (arrival.isQueued ? queuedMsMax : this.handshakeTimeoutMs))
        this.refuse(arrival, "handshake-timeout")
    }
  }

  shutDown(): void {
    this.admission.closed = true
    for (const arrival of [...this.arriving]) this.refuse(arrival, "shutting-down")
  }
}
