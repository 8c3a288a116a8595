/**
 * A plain TCP connection on Node's handle as carrier. It saves the memory and the work of a `net.Socket`, and behaves like `SocketCarrier`.
 *
 * Like a socket, a paused connection continues to read until it holds 16 KiB. It therefore notices that its peer has gone, and a short pause costs no system call.
 * A connection can release its handle, and adopt one, which is how it moves between threads.
 */
import { Buffer } from "node:buffer"
import type { CarriedConnection, Carrier, CarrierHome, PeerAddress } from "../connections/Carrier.js"
import type { PeerCertificate } from "../connections/Connection.js"
import { socketTurns } from "../pacing/ReadTurns.js"
import { smallSlabBytes } from "../connections/SlabPool.js"
import type { HandleOwner, TcpHandle, TcpHandles } from "./TcpHandles.js"

/** A paused connection stops reading once it holds this much. */
export const heldBytesMax = 16 * 1024

const paused = 1
const readingStopped = 2
/** The peer has ended its output. */
const endRead = 4
/** The connection has been told of that, after all the input. */
const endReported = 8
const shutDown = 16
const closing = 32
const writing = 64
const outputEnded = 128
/** The connection is offered to another process, so nothing is read from its socket. */
const suspended = 256

/** With reads and writes up to this size, the system calls cost more than the bytes. */
export const shortTransferBytesMax = 4096
/** A connection reports its short transfers after this many, which is more than a login takes. */
const firstQuietTransfers = 6
/** After a long transfer, it stays quiet for this many. */
const laterQuietTransfers = 64

/** The parts that all connections of a listener share. */
export interface HandleSite<C> {
  readonly handles: TcpHandles
  readonly onClosed?: (remoteAddress: string) => void
  /** Is called for each read and write of a connection whose recent transfers have all been short. It must not call the connection. */
  onShortTransfer?(connection: C): void
}

/** The state of a connection's input, which moves with its handle. */
export interface MovedInput {
  readonly isPaused: boolean
  /** These bytes have been read, but the connection has not received them. */
  readonly held: Buffer | undefined
}

/** Gives a handle to another thread, and returns whether that has succeeded. */
type Transfer = (handle: TcpHandle, input: MovedInput) => boolean

class CarriedHandle<C extends CarriedConnection> implements HandleOwner {
  private flags = 0
  quietTransfers = firstQuietTransfers
  /** The input that was read during a pause. */
  held: Buffer | undefined = undefined
  /** These bytes are sent in front of the next write. */
  header: Buffer | undefined = undefined
  readonly connection: C

  constructor(
    private readonly site: HandleSite<C>,
    readonly handle: TcpHandle,
    connect: (carried: CarriedHandle<C>) => C
  ) {
    site.handles.own(handle, this)
    this.connection = connect(this)
  }

  /** `held` is handled in a later task. */
  begin(held: Buffer | undefined): void {
    if (!this.has(closing)) this.held = held
    this.setReading((held?.length ?? 0) < heldBytesMax)
    if (!this.has(paused)) this.resume()
  }

  release(transfer: Transfer): boolean {
    if (this.has(endRead | closing | writing | outputEnded | suspended)) return false
    if (!transfer(this.handle, { isPaused: this.has(paused), held: this.held })) return false
    this.flags |= closing
    this.held = undefined
    return true
  }

  suspend(): boolean {
    if (this.has(endRead | closing | outputEnded)) return false
    this.flags |= suspended
    this.setReading(false)
    return true
  }

  continue(): void {
    this.flags &= ~suspended
    if (this.has(readingStopped) && (this.held?.length ?? 0) < heldBytesMax) this.setReading(true)
  }

  surrender(take: (handle: TcpHandle, held: Buffer | undefined) => void): boolean {
    if (this.has(closing | writing)) return false
    this.flags |= closing
    take(this.handle, this.held)
    this.held = undefined
    this.connection.onFailed("moved")
    this.onClosed()
    return true
  }

  private noteTransfer(connection: C, bytes: number): void {
    if (bytes > shortTransferBytesMax) this.quietTransfers = Math.max(this.quietTransfers, laterQuietTransfers)
    else if (this.quietTransfers > 0) this.quietTransfers--
    else this.site.onShortTransfer?.(connection)
  }

  setReading(isReading: boolean): void {
    this.flags = isReading ? this.flags & ~readingStopped : this.flags | readingStopped
    if (!this.has(closing) && !this.site.handles.setReading(this.handle, isReading)) this.onFailed()
  }

  absorb(shared: Buffer, length: number): boolean {
    this.noteTransfer(this.connection, length)
    return this.held === undefined && !this.has(paused) && this.connection.absorb?.(shared, length) === true
  }

  onRead(chunk: Buffer): void {
    const { connection, held } = this
    this.noteTransfer(connection, chunk.length)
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
  send(connection: C, bytes: Buffer): boolean {
    const { header } = this
    this.header = undefined
    if (this.has(closing)) return true
    const outcome = this.site.handles.write(this.handle, bytes, header)
    if (outcome === "failed") this.onFailed(connection)
    else if (outcome === "pending") this.flags |= writing
    this.noteTransfer(connection, bytes.length)
    return outcome !== "pending"
  }

  onWritten(): void {
    this.flags &= ~writing
    if (!this.has(closing)) this.connection.onSent()
  }

  /** No write is pending here, so closing is enough if the peer has ended too. */
  end(): void {
    this.flags |= outputEnded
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

  close(resets = false): void {
    if (this.has(closing)) return
    this.flags |= closing
    this.held = undefined
    if (resets) this.site.handles.reset(this.handle)
    else this.site.handles.close(this.handle)
  }

  onClosed(): void {
    this.site.onClosed?.(this.connection.remoteAddress)
    this.connection.onClosed()
  }

  private has(anyOf: number): boolean {
    return (this.flags & anyOf) !== 0
  }
}

const carriedOf = (connection: CarriedConnection) => connection.socket as CarriedHandle<CarriedConnection>

export const handleCarrier: Carrier<CarriedConnection> = {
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

/** Gives the handle to the protocol. `unread` is the input that a gate has already read from it. */
export const carryHandle = <C extends CarriedConnection>(
  site: HandleSite<C> & { readonly home: CarrierHome<C> },
  handle: TcpHandle,
  peer: PeerAddress,
  certificate?: PeerCertificate,
  unread?: Buffer
): C => {
  const carried = new CarriedHandle<C>(site, handle, (socket) => site.home.accept(handleCarrier, socket, peer, certificate))
  carried.begin(unread)
  return carried.connection
}

/**
 * Offers the handle of a connection on this carrier to `transfer`. Returns false, and changes nothing, if a write is pending, if either side
 * has begun to end the connection, or if the transfer has failed.
 */
export const releaseHandle = (connection: CarriedConnection, transfer: Transfer): boolean =>
  carriedOf(connection).release(transfer)

/** Stops reading until `continueHandle` or `surrenderHandle`. Returns false if either side has begun to end the connection. */
export const suspendHandle = (connection: CarriedConnection): boolean => carriedOf(connection).suspend()

export const continueHandle = (connection: CarriedConnection): void => carriedOf(connection).continue()

/** Gives a suspended handle and its unread input to `take`, and ends the connection here. Returns false if a write is pending. */
export const surrenderHandle = (
  connection: CarriedConnection,
  take: (handle: TcpHandle, held: Buffer | undefined) => void
): boolean => carriedOf(connection).surrender(take)

/** Continues a connection on a handle that has come from another thread. It does not report its first `quietTransfers`. */
export const adoptHandle = <C extends CarriedConnection>(
  site: HandleSite<C>,
  handle: TcpHandle,
  connection: C,
  { held, isPaused }: MovedInput,
  quietTransfers = 0
): void => {
  const carried = new CarriedHandle(site, handle, () => connection)
  connection.changeCarrier(handleCarrier, carried)
  carried.quietTransfers = quietTransfers
  if (isPaused) carried.pause()
  carried.begin(held)
}

/** Aborts a connection on this carrier whose output has not been ended, and discards the output that the system holds. */
export const resetHandle = (connection: CarriedConnection): void => carriedOf(connection).close(true)
