/**
 * A plain TCP connection on Node's handle as carrier. It saves the memory and the work of a `net.Socket`, and behaves like `SocketCarrier`.
 *
 * Like a socket, a paused connection continues to read until it holds 16 KiB. It therefore notices that its peer has gone, and a short pause costs no system call.
 */
import { Buffer } from "node:buffer"
import type { Carrier, PeerAddress } from "../connections/Carrier.js"
import type { ConnectionHome } from "../connections/ConnectionHome.js"
import { socketTurns } from "../pacing/ReadTurns.js"
import { smallSlabBytes } from "../connections/SlabPool.js"
import type { StreamConnection } from "../connections/StreamConnection.js"
import type { HandleOwner, TcpHandle, TcpHandles } from "./TcpHandles.js"

/** A paused connection stops reading once it holds this much. */
const heldBytesMax = 16 * 1024

const paused = 1
const readingStopped = 2
/** The peer has ended its output. */
const endRead = 4
/** The connection has been told of that, after all the input. */
const endReported = 8
const shutDown = 16
const closing = 32

/** The parts that all connections of a listener share. */
export interface HandleSite {
  readonly handles: TcpHandles
  readonly home: ConnectionHome
  readonly onClosed?: (remoteAddress: string) => void
}

class CarriedHandle implements HandleOwner {
  private flags = 0
  /** The input that was read during a pause. */
  held: Buffer | undefined = undefined
  /** These bytes are sent in front of the next write. */
  header: Buffer | undefined = undefined
  private readonly connection: StreamConnection

  constructor(
    private readonly site: HandleSite,
    readonly handle: TcpHandle,
    peer: PeerAddress
  ) {
    site.handles.own(handle, this)
    this.connection = site.home.accept(handleCarrier, this, peer, undefined)
  }

  setReading(isReading: boolean): void {
    this.flags = isReading ? this.flags & ~readingStopped : this.flags | readingStopped
    if (!this.has(closing) && !this.site.handles.setReading(this.handle, isReading)) this.onFailed()
  }

  absorb(shared: Buffer, length: number): boolean {
    return this.held === undefined && !this.has(paused) && this.connection.absorb(shared, length)
  }

  onRead(chunk: Buffer): void {
    const { connection, held } = this
    if (held === undefined && !this.has(paused) && connection.home.hasTurn(connection)) {
      const beganMs = performance.now()
      connection.onReceived(chunk)
      socketTurns.handled(connection, performance.now() - beganMs)
      return
    }
    this.held = held === undefined ? chunk : Buffer.concat([held, chunk])
    if (this.held.length >= heldBytesMax) this.setReading(false)
  }

  onReadEnd(): void {
    this.flags |= endRead
    if (this.held !== undefined || this.has(endReported | closing)) return
    this.flags |= endReported
    this.connection.onEnded()
    if (this.has(shutDown)) this.close()
  }

  pause(): void {
    this.flags |= paused
  }

  resume(): void {
    this.flags &= ~paused
    // A handler is never called from within a call that it makes.
    if (this.held !== undefined) void Promise.resolve().then(() => this.releaseHeld())
  }

  private releaseHeld(): void {
    const { held } = this
    if (held === undefined || this.has(paused | closing)) return
    this.held = undefined
    if (this.has(readingStopped)) this.setReading(true)
    this.onRead(held)
    if (this.has(endRead)) this.onReadEnd()
  }

  /** The connection is an argument, because a protocol may write before `accept` has returned it. */
  send(connection: StreamConnection, bytes: Buffer): boolean {
    const { header } = this
    this.header = undefined
    if (this.has(closing)) return true
    const outcome = this.site.handles.write(this.handle, bytes, header)
    if (outcome === "failed") this.onFailed(connection)
    return outcome !== "pending"
  }

  onWritten(): void {
    if (!this.has(closing)) this.connection.onSent()
  }

  /** No write is pending here, so closing is enough if the peer has ended too. */
  end(): void {
    if (this.has(endReported | closing) || !this.site.handles.shutDown(this.handle)) this.onShutDown()
  }

  onShutDown(): void {
    this.flags |= shutDown
    if (this.has(endReported)) this.close()
  }

  onFailed(connection = this.connection): void {
    if (!this.has(closing)) connection.onFailed("peer-reset")
    this.close()
  }

  close(): void {
    if (this.has(closing)) return
    this.flags |= closing
    this.held = undefined
    this.site.handles.close(this.handle)
  }

  onClosed(): void {
    this.site.onClosed?.(this.connection.remoteAddress)
    this.connection.onClosed()
  }

  private has(anyOf: number): boolean {
    return (this.flags & anyOf) !== 0
  }
}

const carriedOf = (connection: StreamConnection) => connection.socket as CarriedHandle

export const handleCarrier: Carrier<StreamConnection> = {
  send: (connection, bytes) => carriedOf(connection).send(connection, bytes),
  prepend(connection, header) {
    if (header.length > smallSlabBytes) return false
    carriedOf(connection).header = Buffer.from(header)
    return true
  },
  end: (connection) => carriedOf(connection).end(),
  abort: (connection) => carriedOf(connection).close(),
  systemSocket: (connection) => carriedOf(connection).handle,
  unreadBytes: (connection) => carriedOf(connection).held?.length ?? 0,
  pauseReading: (connection) => carriedOf(connection).pause(),
  resumeReading: (connection) => carriedOf(connection).resume()
}

/** Gives the handle, from which nothing has been read, to the protocol. */
export const carryHandle = (site: HandleSite, handle: TcpHandle, peer: PeerAddress): void =>
  new CarriedHandle(site, handle, peer).setReading(true)
