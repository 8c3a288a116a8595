/**
 * The one class behind every `Connection`. It passes input to the handler, keeps the state of the deadlines, and closes the connection.
 * `ConnectionOutput` has its output side.
 *
 * Invariant: a handler is never called from within a call that it makes.
 * A connection has no timers and no closures, because 16,000 idle ones must cost little more than their sockets.
 */
import type { Buffer } from "node:buffer"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { indirectWork } from "../budgets/ConnectionBudget.js"
import type { AccountPool } from "../budgets/AccountPool.js"
import type { InputLine } from "../pacing/InputLine.js"
import type { Carrier, PeerAddress } from "./Carrier.js"
import type {
  AnyTransportKind,
  CloseReason,
  Connection,
  ConnectionHandler,
  PeerCertificate,
  TransportKind
} from "./Connection.js"
import type { ConnectionDeadlines, DeadlineSlot } from "./ConnectionDeadlines.js"
import { ConnectionOutput, type OutputHost } from "./ConnectionOutput.js"
import { closed, closing, ending, fromNextScan, open } from "./ConnectionState.js"
import { StreamBudget } from "./StreamBudget.js"

/** The members of `ConnectionHome` that a connection and its carrier use. */
export interface ConnectionHost extends OutputHost {
  readonly kind: AnyTransportKind
  readonly transport: TransportKind
  readonly input: InputLine
  readonly memoryPools: ReadonlyArray<AccountPool>
  readonly memoryBudget: Budget
  readonly deadlines: Pick<ConnectionDeadlines<StreamConnection>, "watch">
  hasTurn(connection: StreamConnection): boolean
  noteReceived(connection: StreamConnection, bytes: number): void
  closeIfDismissed(connection: StreamConnection): void
  beforeAbort(connection: StreamConnection, carrier: Carrier<StreamConnection>): void
  onHandlerFault(error: unknown, connection: StreamConnection): void
  onConnectionClosed(connection: StreamConnection, reason: CloseReason): void
}

let nextId = 1

export class StreamConnection extends ConnectionOutput implements Connection {
  /** Something was received since the last scan. */
  heard = false
  isEstablished = false
  isAnswering = false
  isHandedOn = false
  /** The line gave the handler its latest chunk during a pause. The carrier would have held back that chunk, and the peer's end behind it. */
  private hasEarlyChunk = false
  private isEndPending = false
  /** The connection is closing, and leaves it to the peer to end the carrier. */
  private waitsForPeer = false
  receivedBytes: number
  private aborted = false
  pauseBits = 0
  idleTimeoutMs = 0
  sinceMs: number = fromNextScan
  deadlineSlot: DeadlineSlot<StreamConnection> | undefined = undefined
  readonly id: number
  readonly transport: TransportKind
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localPort: number
  readonly localAddress: string | undefined
  readonly peerCertificate: PeerCertificate | undefined
  /** It is set when the connection is accepted, before any bytes are received. */
  handler!: ConnectionHandler
  /** The carrier's write callback, made when first needed. */
  sentCallback: ((error?: Error | null) => void) | undefined = undefined
  private closeReason: CloseReason | undefined = undefined

  constructor(
    public carrier: Carrier<StreamConnection>,
    /** What the carrier works on. */
    public socket: unknown,
    readonly home: ConnectionHost,
    peer: PeerAddress,
    peerCertificate: PeerCertificate | undefined
  ) {
    super()
    this.id = nextId++
    // It is assigned here for the same reason as `sentBytes`.
    this.receivedBytes = 0
    this.transport = home.transport
    this.remoteAddress = peer.remoteAddress
    this.remotePort = peer.remotePort
    this.localPort = peer.localPort
    this.localAddress = peer.localAddress
    this.peerCertificate = peerCertificate
  }

  get isQuic(): boolean {
    return this.home.kind === "quic"
  }

  get budget(): StreamBudget {
    return (this.usedBudget ??= new StreamBudget(this, this.home.flush.work, this.home.memoryPools, this.home.memoryBudget))
  }

  changeCarrier(carrier: Carrier<StreamConnection>, socket: unknown): void {
    this.carrier = carrier
    this.socket = socket
  }

  established(): void {
    if (this.isEstablished) return
    this.isEstablished = true
    this.sinceMs = fromNextScan
  }

  answering(isAnswering: boolean): void {
    if (this.isEstablished) return
    this.isAnswering = isAnswering
    this.sinceMs = fromNextScan
  }

  setIdleTimeout(timeoutMs: number): void {
    this.idleTimeoutMs = timeoutMs
    this.hear()
  }

  pause(reason: number): void {
    if (this.pauseBits === 0 && this.state === open) this.carrier.pauseReading(this)
    this.pauseBits |= reason
  }

  resume(reason: number): void {
    if (this.pauseBits === 0) return
    this.pauseBits &= ~reason
    if (this.pauseBits !== 0 || this.state !== open) return
    this.hear()
    this.carrier.resumeReading(this)
    // The end is handled in a later task, because a handler may call `resume` before parsing its buffered input.
    if (this.isEndPending) this.home.flush.later(() => this.onEnded())
  }

  handTo(handler: ConnectionHandler, isRelayed = true): void {
    this.tap = undefined
    this.isHandedOn = isRelayed
    this.handler = handler
  }

  close(reason: CloseReason, options?: { readonly waitsForPeer?: boolean }): void {
    this.waitsForPeer = options?.waitsForPeer === true
    if (this.state !== open) return this.endIfSent()
    if (reason === "peer-closed" && this.usedBudget?.yields) return this.usedBudget.postpone(() => this.close(reason, options))
    this.usedBudget?.releaseInput()
    if (!this.handOverAll()) return
    this.closeReason = reason
    this.state = closing
    this.sinceMs = fromNextScan
    this.hear()
    this.dropSlab()
    this.useScrap(0)
    // What still arrives is dropped, but the peer's end must be seen.
    if (this.pauseBits !== 0) this.carrier.resumeReading(this)
    this.endIfSent()
  }

  destroy(reason: CloseReason): void {
    if (this.aborted || this.state === closed) return
    this.usedBudget?.releaseInput()
    this.aborted = true
    this.givePostponed()
    this.closeReason ??= reason
    this.state = ending
    this.dropSlab()
    this.useScrap(0)
    this.home.beforeAbort(this, this.carrier)
    this.carrier.abort(this)
  }

  /** The reason that was given to `close` or `destroy`, for carriers that tell their peer. */
  reasonGiven(): CloseReason {
    return this.closeReason ?? "closed-by-broker"
  }

  /** Called by the carrier with each chunk. */
  onReceived(chunk: Buffer): void {
    this.noteReceived(chunk.length)
    const { input, isCrowded } = this.home
    if ((isCrowded || !input.isEmpty) && this.state === open && input.keeps(this, chunk)) return
    this.runHandler(chunk)
  }

  /** Lets the handler copy bytes from the carrier's own memory, unless earlier chunks may be waiting or these would have to wait. */
  absorb(shared: Buffer, length: number): boolean {
    const { input, isCrowded } = this.home
    if (this.state !== open || !this.isEstablished || isCrowded || !input.isEmpty || this.usedBudget?.yields) return false
    if (this.handler.absorb?.(shared, length) !== true) return false
    this.noteReceived(length)
    return true
  }

  private noteReceived(length: number): void {
    this.hear()
    this.home.noteReceived(this, length)
    this.receivedBytes += length
    if (this.pauseBits === 0) this.hasEarlyChunk = false
  }

  takeFromLine(chunk: Buffer): void {
    this.hear()
    this.hasEarlyChunk = this.pauseBits !== 0
    this.runHandler(chunk)
  }

  handleWaitingInput(): boolean {
    return this.home.input.release(this)
  }

  fetchInput(done: () => void): void {
    if (this.carrier.fetchInput === undefined) done()
    else this.carrier.fetchInput(this, done)
  }

  /** Tells the handler that the node stops. */
  onShutdown(): void {
    this.handleWaitingInput()
    if (this.state === open) this.handler.onShutdown()
  }

  /** Gives the handler a chunk, or runs its continuation. */
  runHandler(input: Buffer | (() => void)): void {
    this.home.closeIfDismissed(this)
    if (typeof input !== "function") {
      if (this.state !== open) return
      if (this.usedBudget?.yields) return this.usedBudget.postpone(this.runHandler.bind(this, input))
    }
    const { flush } = this.home
    const { deferrals } = flush.large
    indirectWork.units = 0
    flush.beginChunk()
    try {
      if (typeof input === "function") input()
      else this.handler.onData(input)
    } catch (error) {
      this.home.onHandlerFault(error, this)
      this.destroy("handler-fault")
    }
    flush.endChunk()
    if (flush.large.deferrals !== deferrals && this.state === open) flush.large.holdBack(this)
  }

  /** Its memory was given to others. */
  evict(): void {
    this.home.flush.later(() => {
      if (this.state === open) this.runHandler(() => this.handler.onEvicted?.())
      if (this.waitingBytes > this.home.lowWaterMarkBytes) this.destroy("output-overflow")
      else this.close("closed-by-broker")
    })
  }

  /** Called by the carrier after the peer's last bytes. */
  onEnded(): void {
    this.handleWaitingInput()
    this.isEndPending = this.hasEarlyChunk && this.pauseBits !== 0
    if (!this.isEndPending) this.close("peer-closed")
  }

  /** Called by the carrier when it has noticed an error or the peer's end; the first reason that is known counts. */
  onFailed(reason: CloseReason): void {
    this.closeReason ??= reason
  }

  /** Called by the carrier, once, when nothing is left. */
  onClosed(): void {
    this.handleWaitingInput()
    if (this.state === closed) return
    if (this.state === open && this.usedBudget?.yields) return this.usedBudget.postpone(() => this.onClosed())
    this.state = closed
    this.usedBudget?.close()
    this.dropOutput()
    const reason = this.closeReason ?? "peer-closed"
    try {
      this.handler.onClose(reason)
    } finally {
      this.home.onConnectionClosed(this, reason)
    }
  }

  private hear(): void {
    if (!this.heard) this.home.deadlines.watch(this)
    this.heard = true
  }

  protected endIfSent(): void {
    if (this.state !== closing || this.isSending || this.waitsForPeer) return
    this.state = ending
    if (!this.isOutputEnded) this.carrier.end(this)
  }
}
