/**
 * The main thread's side of a socket that a thread owns, and the carrier of its connection.
 *
 * Invariants
 * - Input is confirmed only once the connection has received it, so a pause stops the thread's reading without any message.
 * - The peer's end and the close are reported after all the input that came before them.
 * - Nothing is sent while the handle is being recalled, because the thread may already have given it up.
 */
import { Buffer } from "node:buffer"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import type { Carrier } from "../connections/Carrier.js"
import type { CloseReason } from "../connections/Connection.js"
import type { StreamConnection } from "../connections/StreamConnection.js"
import { WebSocketWriter } from "../listeners/websocket/core/WebSocketWriter.js"
import { socketTurns } from "../pacing/ReadTurns.js"
import {
  adoptHandle,
  handleCarrier,
  type HandleSite,
  heldBytesMax,
  type MovedInput,
  shortTransferBytesMax
} from "../sockets/HandleCarrier.js"
import type { TcpHandle } from "../sockets/TcpHandles.js"
import { ChunkQueue } from "./ChunkQueue.js"
import { type Command, confirmedBytesMin, type Report, windowBytesMin } from "./ThreadMessages.js"

/** The members of `ThreadLink` that its sockets use. */
export interface SocketLink {
  readonly channel: {
    sendData(id: number, bytes: Uint8Array): void
    confirm(id: number, bytes: number): void
    sendEvent(id: number, command: Command): void
  }
  readonly windowBytes: number
}

/** The members of `ThreadedListener` that its sockets use. */
export interface SocketHost {
  readonly site: HandleSite<StreamConnection>
  readonly isPlain: boolean
  /** A plain connection returns to the main thread when it reads or writes this much at once. */
  readonly bulkBytesMin: number
  onShortTransfer(connection: StreamConnection): void
}

/** Follows a socket until its handshakes have ended. */
export interface Handshake {
  onOpened(report: Extract<Report, { kind: "opened" }>): void
  onRefused(report: Extract<Report, { kind: "refused" }>): void
  onClosed(): void
}

const paused = 1
const recalling = 2
/** The thread has refused to give the handle back. */
const kept = 4
/** The connection has ended its output. */
const ending = 8
const aborted = 16
/** The thread has closed the socket. */
const closed = 32
const bulky = 64

/** A connection that has returned because of bulk data stays on the main thread for at least this many short transfers. */
const transfersAfterBulk = 1024

export class ThreadSocket {
  /** Exactly one of these two is set until the socket has closed. */
  handshake: Handshake | undefined = undefined
  connection: StreamConnection | undefined = undefined
  private flags = 0
  held: ChunkQueue | undefined = undefined
  private handledBytes = 0
  /** The peer's end, while it waits behind `held`. */
  private peerEnd: { readonly reason?: CloseReason } | undefined = undefined
  unconfirmedBytes = 0
  /** The rest of the buffer that the connection is sending. */
  private unsent: Buffer | undefined = undefined
  private writer: WebSocketWriter | undefined = undefined
  /** The callers of `fetchInput` that have no answer yet, oldest first. */
  private fetchers: Array<() => void> | undefined = undefined

  constructor(
    readonly id: number,
    private readonly link: SocketLink,
    private readonly host: SocketHost
  ) {}

  /** Continues a plain connection whose handle has just been transferred. */
  takeOver(connection: StreamConnection, { held, isPaused }: MovedInput): void {
    this.connection = connection
    connection.changeCarrier(threadCarrier, this)
    if (held !== undefined) this.hold(held)
    // The thread has not counted the held bytes.
    this.handledBytes = -(held?.length ?? 0)
    if (isPaused) this.pause()
    else this.resume()
  }

  onData(chunk: Buffer): void {
    const { connection } = this
    if (connection === undefined || this.has(aborted)) return
    this.noteTransfer(connection, chunk.length)
    if (this.held === undefined && this.mayHandle(connection)) this.handle(connection, chunk)
    else this.hold(chunk)
  }

  onConfirmed(bytes: number): void {
    this.unconfirmedBytes -= bytes
    this.sendUnsent()
  }

  onReport(report: Report): void {
    switch (report.kind) {
      case "opened":
        return this.handshake?.onOpened(report)
      case "refused":
        return this.handshake?.onRefused(report)
      case "ended":
        this.peerEnd ??= report
        return this.handleHeld()
      case "kept":
        this.flags = (this.flags & ~recalling) | kept
        return this.has(ending) ? this.end(this.connection) : this.sendUnsent()
      case "fetched":
        return this.fetchers?.shift()?.()
      case "closed":
        return this.onClosed(report.failure)
    }
  }

  fetchInput(done: () => void): void {
    if (this.has(closed)) return done()
    this.fetchers ??= []
    this.fetchers.push(done)
    this.link.channel.sendEvent(this.id, { kind: "fetch" })
  }

  /** Asks the thread for the handle of a plain connection. */
  recall(): void {
    if (!this.host.isPlain || this.has(recalling | kept | ending | aborted | closed)) return
    this.flags |= recalling
    this.link.channel.sendEvent(this.id, { kind: "recall" })
  }

  onReturned(handle: TcpHandle, unread: Uint8Array | undefined): void {
    if (unread !== undefined) this.hold(Buffer.from(unread))
    const { connection, held, host, unsent } = this
    if (connection === undefined) return host.site.handles.close(handle)
    this.connection = this.held = this.unsent = undefined
    const input = { held: held?.joined(), isPaused: this.has(paused) }
    adoptHandle(host.site, handle, connection, input, this.has(bulky) ? transfersAfterBulk : 0)
    if (this.has(aborted)) handleCarrier.abort(connection)
    else if (this.has(ending)) handleCarrier.end(connection)
    else if (unsent !== undefined && handleCarrier.send(connection, unsent)) connection.onSent()
    this.answerFetchers()
  }

  onThreadEnded(reason: CloseReason): void {
    this.flags |= aborted
    this.held = undefined
    this.onClosed(reason)
  }

  /** The connection is an argument, because a protocol may write before `accept` has returned it. */
  send(connection: StreamConnection, bytes: Buffer): boolean {
    if (this.has(aborted | closed)) return true
    this.noteTransfer(connection, bytes.length)
    this.unsent = this.sendSome(connection, bytes)
    return this.unsent === undefined
  }

  end(connection: StreamConnection | undefined): void {
    this.flags |= ending
    if (connection === undefined || this.has(recalling | aborted | closed)) return
    this.link.channel.sendEvent(this.id, { kind: "end", reason: connection.reasonGiven() })
  }

  abort(): void {
    if (this.has(aborted)) return
    this.flags |= aborted
    this.held = this.unsent = undefined
    if (this.has(closed)) this.handleHeldSoon()
    else this.link.channel.sendEvent(this.id, { kind: "abort" })
  }

  pause(): void {
    this.flags |= paused
  }

  resume(): void {
    this.flags &= ~paused
    if (this.held !== undefined) this.handleHeldSoon()
  }

  private onClosed(failure: CloseReason | undefined): void {
    const { connection } = this
    this.flags |= closed
    if (connection === undefined) return this.handshake?.onClosed()
    if (failure !== undefined) connection.onFailed(failure)
    // The other carriers stop reading at this size, and then see the failure only behind the input.
    if (failure !== undefined && (this.held?.bytes ?? 0) < heldBytesMax) this.held = undefined
    // A protocol may have paused until its output drains.
    if (this.held !== undefined) this.sendUnsent()
    this.handleHeld()
    this.answerFetchers()
  }

  /** The thread has given the socket up, so it sends no further input or answers. */
  private answerFetchers(): void {
    for (const done of this.fetchers?.splice(0) ?? []) done()
  }

  private noteTransfer(connection: StreamConnection, bytes: number): void {
    if (bytes <= shortTransferBytesMax) this.host.onShortTransfer(connection)
    if (bytes < this.host.bulkBytesMin) return
    this.flags |= bulky
    this.recall()
  }

  private hold(chunk: Buffer): void {
    noteAllocated(chunk.length)
    this.held ??= new ChunkQueue()
    this.held.push(chunk)
  }

  private mayHandle(connection: StreamConnection): boolean {
    return !this.has(paused) && connection.home.hasTurn(connection)
  }

  private handle(connection: StreamConnection, chunk: Buffer): void {
    this.handledBytes += chunk.length
    if (this.handledBytes >= confirmedBytesMin && !this.has(closed)) {
      this.link.channel.confirm(this.id, this.handledBytes)
      this.handledBytes = 0
    }
    const beganMs = performance.now()
    connection.onReceived(chunk)
    socketTurns.handled(connection, performance.now() - beganMs)
  }

  /** A handler is never called from within a call that it makes. */
  private handleHeldSoon(): void {
    void Promise.resolve().then(() => this.handleHeld())
  }

  private handleHeld(): void {
    const { connection } = this
    if (connection === undefined) return
    while (this.held !== undefined) {
      if (!this.mayHandle(connection)) return
      const chunk = this.held.shift()
      if (this.held.bytes === 0) this.held = undefined
      if (chunk !== undefined) this.handle(connection, chunk)
    }
    this.reportPeerEnd(connection)
    if (!this.has(closed)) return
    this.connection = this.unsent = undefined
    this.host.site.onClosed?.(connection.remoteAddress)
    connection.onClosed()
  }

  private reportPeerEnd(connection: StreamConnection): void {
    const { peerEnd } = this
    this.peerEnd = undefined
    if (peerEnd === undefined || this.has(aborted)) return
    if (peerEnd.reason === undefined) return connection.onEnded()
    connection.handleWaitingInput()
    connection.close(peerEnd.reason)
  }

  private sendUnsent(): void {
    const { connection, unsent } = this
    if (connection === undefined || unsent === undefined) return
    this.unsent = this.has(closed) ? undefined : this.sendSome(connection, unsent)
    if (this.unsent === undefined) connection.onSent()
  }

  /** Sends as much as the window allows, and returns the rest. */
  private sendSome(connection: StreamConnection, bytes: Buffer): Buffer | undefined {
    const { link } = this
    for (let rest = bytes; ;) {
      if (this.has(recalling) || (this.unconfirmedBytes >= windowBytesMin && this.unconfirmedBytes >= link.windowBytes))
        return rest
      const writer = this.writerFor(connection)
      const length = writer?.pieceLength(rest, windowBytesMin) ?? Math.min(rest.length, windowBytesMin)
      const piece = length === rest.length ? rest : rest.subarray(0, length)
      // The thread may write a control frame between two records, so a record has only whole frames.
      const frames = writer?.frames(piece)
      const record = frames === undefined ? piece : frames.length === 1 ? frames[0] : Buffer.concat(frames)
      this.unconfirmedBytes += record.length
      link.channel.sendData(this.id, record)
      if (piece === rest) return undefined
      rest = rest.subarray(length)
    }
  }

  /** The frames of a WebSocket are made here, because only the protocol knows the sizes of its packets. */
  private writerFor(connection: StreamConnection): WebSocketWriter | undefined {
    if (this.writer === undefined && (connection.transport === "ws" || connection.transport === "wss"))
      this.writer = makeWriter(connection)
    return this.writer
  }

  private has(anyOf: number): boolean {
    return (this.flags & anyOf) !== 0
  }
}

const makeWriter = (connection: StreamConnection): WebSocketWriter =>
  new WebSocketWriter((written, at) => connection.handler?.packetSizeAt?.(written, at) ?? 0)

const socketOf = (connection: StreamConnection) => connection.socket as ThreadSocket

export const threadCarrier: Carrier<StreamConnection> = {
  send: (connection, bytes) => socketOf(connection).send(connection, bytes),
  end: (connection) => socketOf(connection).end(connection),
  abort: (connection) => socketOf(connection).abort(),
  unreadBytes: (connection) => socketOf(connection).held?.bytes ?? 0,
  unsentBytes: (connection) => socketOf(connection).unconfirmedBytes,
  fetchInput: (connection, done) => socketOf(connection).fetchInput(done),
  pauseReading: (connection) => socketOf(connection).pause(),
  resumeReading: (connection) => socketOf(connection).resume()
}
