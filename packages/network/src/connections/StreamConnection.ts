/**
 * The one class behind every `Connection`: gathers output in slabs, bounds it, and keeps the deadlines' state.
 *
 * Invariants: at most one buffer is with the carrier (`sending`); what cannot be handed over waits in `queue`, in order, and
 * the newest bytes in `buffer`. A connection that holds a slab is either dirty (written at the end of the tick) or waits for
 * the carrier or for its turn among large messages (`deferred`). Handlers are never called from within a call they make. No timers and no closures here: 16,000 of these idle
 * must cost little more than their sockets.
 */
import { Buffer } from "node:buffer"
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import type { CloseReason, Connection, ConnectionHandler, PeerCertificate, TransportKind } from "./Connection.js"
import { indirectWork } from "../budgets/ConnectionBudget.js"
import type { Carrier, PeerAddress } from "./Carrier.js"
import type { DeadlineSlot } from "./ConnectionDeadlines.js"
import type { ConnectionHome } from "./ConnectionHome.js"
import { closed, closing, ending, fromNextScan, open } from "./ConnectionState.js"
import { largeSlabBytes, newSlab, noSlab, releaseSlab, smallSlabBytes, takeLargeSlab, takeSmallSlab } from "./SlabPool.js"
import { SlabWriter } from "./SlabWriter.js"
import { StreamBudget } from "./StreamBudget.js"

/** Payloads from this size on are not copied by `writeShared`. */
const sharedBytesMin = 32 * 1024

/** Longer output is never postponed. */
const postponedBytesMax = 1024

/** Bytes that wait; `slab` goes back to the pool afterwards. */
interface Waiting {
  readonly slab: Buffer
  readonly bytes: Buffer
}

let nextId = 1

export class StreamConnection extends SlabWriter implements Connection {
  saturated = false
  dirty = false
  state: 0 | 1 | 2 | 3 = open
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
  private isOutputEnded = false
  receivedBytes: number
  sentBytes: number
  private aborted = false
  pauseBits = 0
  idleTimeoutMs = 0
  sinceMs: number = fromNextScan
  deadlineSlot: DeadlineSlot | undefined = undefined
  readonly id: number
  readonly transport: TransportKind
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localPort: number
  readonly localAddress: string | undefined
  readonly peerCertificate: PeerCertificate | undefined
  /** Set by whoever accepts, before anything can be received. */
  handler!: ConnectionHandler
  /** The carrier's write callback, made when first needed. */
  sentCallback: ((error?: Error | null) => void) | undefined = undefined
  private closeReason: CloseReason | undefined = undefined
  private sending: Waiting | undefined = undefined
  private queue: Array<Waiting> | undefined = undefined
  /** What is in `queue` waits for a turn among large messages; nothing is with the carrier. */
  private deferred = false
  /** Short output that waits for a later tick. It comes before `buffer`, and exists only while nothing else waits. */
  private postponed: Buffer | undefined = undefined
  /** In `sending`, `queue` and `postponed`. */
  private waitingBytes = 0
  /** Links between nodes never ask for one. */
  private usedBudget: StreamBudget | undefined = undefined
  private tap: ((bytes: Buffer) => void) | undefined = undefined

  constructor(
    readonly carrier: Carrier,
    /** What the carrier works on. */
    readonly socket: unknown,
    readonly home: ConnectionHome,
    peer: PeerAddress,
    peerCertificate: PeerCertificate | undefined
  ) {
    super()
    this.id = nextId++
    // V8 reserves a field that is declared as 0 for small integers, and converts every connection after one has passed 2 GiB.
    this.receivedBytes = this.sentBytes = 0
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
    return (this.usedBudget ??= new StreamBudget(this, this.home.flush.work, this.home.memoryBudgets))
  }

  writeShared(bytes: Buffer): void {
    if (bytes.length < sharedBytesMin) return this.write(bytes)
    if (this.state !== open) return
    this.givePostponed()
    const { large } = this.home.flush
    if (this.sending === undefined && !this.deferred && !large.allows(bytes.length)) {
      this.deferred = true
      large.defer(this)
    }
    if (!this.prependGathered()) this.handOver()
    if (this.state !== open) return
    this.dropSlab()
    this.sendOrWait(noSlab, bytes)
  }

  /** A header that is written alone costs a system call and a packet, and wakes the peer before it can use the bytes. */
  private prependGathered(): boolean {
    if (this.length === 0 || this.sending !== undefined || this.deferred || this.isOutputEnded) return false
    const header = this.buffer.subarray(0, this.length)
    if (this.carrier.prepend?.(this, header) !== true) return false
    this.noteGiven(header)
    return true
  }

  /** Called when it is its turn among large messages. */
  writeLarge(): number {
    if (!this.deferred || this.state !== open) return 0
    const waitedBytes = this.waitingBytes
    this.deferred = false
    this.giveQueue()
    this.flushGathered()
    this.noteDrained()
    return waitedBytes
  }

  flush(): void {
    this.flushGathered()
  }

  bufferedBytes(): number {
    return this.state === open ? this.waitingBytes + this.length : this.waitingBytes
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

  tapOutput(listener: ((bytes: Buffer) => void) | undefined): number {
    this.tap = listener
    return this.bufferedBytes() - (this.sending?.bytes.length ?? 0)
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
    if (this.deferred) {
      this.deferred = false
      this.giveQueue()
    }
    this.handOver()
    // Handing over may have found that the peer is too slow, and ended the connection.
    if (this.state !== open) return
    if (this.length > 0) this.queueGathered()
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

  endOutput(): boolean {
    this.flushGathered()
    if (this.state !== open || this.bufferedBytes() > 0) return false
    this.isOutputEnded = true
    this.carrier.end(this)
    return true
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
    this.hear()
    this.home.noteReceived(this, chunk.length)
    this.receivedBytes += chunk.length
    if (this.pauseBits === 0) this.hasEarlyChunk = false
    const { input, isCrowded } = this.home
    if ((isCrowded || !input.isEmpty) && this.state === open && input.keeps(this, chunk)) return
    this.runHandler(chunk)
  }

  takeFromLine(chunk: Buffer): void {
    this.hear()
    this.hasEarlyChunk = this.pauseBits !== 0
    this.runHandler(chunk)
  }

  handleWaitingInput(): boolean {
    return this.home.input.release(this)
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

  /** Called by the carrier when the buffer it holds is free again. */
  onSent(): void {
    const sent = this.sending
    if (sent === undefined || this.state === closed) return
    this.sending = undefined
    this.waitingBytes -= sent.bytes.length
    releaseSlab(sent.slab)
    this.giveQueue()
    if (this.state !== open) return this.endIfSent()
    if (this.sending === undefined) this.flushGathered()
    this.noteDrained()
  }

  /** Gives the carrier what waits, until it keeps something. */
  private giveQueue(): void {
    const queue = this.queue
    while (queue !== undefined && queue.length > 0) {
      const next = queue.shift() as Waiting
      if (!this.give(next.bytes)) {
        this.sending = next
        break
      }
      this.waitingBytes -= next.bytes.length
      releaseSlab(next.slab)
    }
  }

  private noteDrained(): void {
    this.usedBudget?.giveSent()
    if (this.saturated && this.waitingBytes + this.length <= this.home.lowWaterMarkBytes) {
      this.saturated = false
      this.handler.onDrain()
    }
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
    // A slab that the carrier may still look at is left to the collector.
    this.sending = undefined
    this.queue = undefined
    this.postponed = undefined
    this.waitingBytes = 0
    this.dropSlab()
    this.useScrap(0)
    const reason = this.closeReason ?? "peer-closed"
    try {
      this.handler.onClose(reason)
    } finally {
      this.home.onConnectionClosed(this, reason)
    }
  }

  flushGathered(): void {
    if (this.state !== open) return
    if (this.sending === undefined && !this.deferred) this.handOver()
    if (this.length === 0) this.dropSlab()
    this.usedBudget?.giveSent()
    this.noteSaturation()
  }

  postponeGathered(): boolean {
    const { home, length } = this
    if (length === 0 || this.state !== open || this.sending !== undefined || this.deferred) return false
    if (!home.isCrowded || this.waitingBytes + length > postponedBytesMax) return false
    const earlier = this.postponed ?? noSlab
    this.postponed = Buffer.allocUnsafe(earlier.length + length)
    copyBytes(this.postponed, copyBytes(this.postponed, 0, earlier, 0, earlier.length), this.buffer, 0, length)
    this.waitingBytes += length
    this.dropSlab()
    return true
  }

  private givePostponed(): void {
    const bytes = this.postponed
    if (bytes === undefined) return
    this.postponed = undefined
    if (this.give(bytes)) this.waitingBytes -= bytes.length
    else this.sending = { slab: noSlab, bytes }
  }

  /** The slow path of `reserve`. */
  protected makeRoom(size: number): void {
    if (this.state !== open) return this.useScrap(size)
    const wanted = this.length + size
    if (this.capacity === smallSlabBytes && wanted <= largeSlabBytes) return this.moveToLargeSlab()
    const wasFull = this.length > 0
    if (wasFull) {
      this.handOver()
      if (this.length > 0) this.queueGathered()
      // Handing over may have found that the peer is too slow, and ended the connection.
      if (this.state !== open) {
        this.useScrap(size)
        return
      }
      this.noteSaturation()
      if (size <= this.capacity) return
    }
    this.dropSlab()
    this.buffer = size > largeSlabBytes ? newSlab(size) : wasFull || size > smallSlabBytes ? takeLargeSlab() : takeSmallSlab()
    this.capacity = this.buffer.length
    if (!this.dirty) this.home.flush.mark(this)
  }

  /** Gives what has gathered to the carrier if that is free; if it takes it at once, the slab is kept and empty. */
  private handOver(): void {
    this.givePostponed()
    if (this.length === 0) return
    if (this.sending !== undefined || this.deferred) {
      this.queueGathered()
      return
    }
    const { buffer, length } = this
    const bytes = length === buffer.length ? buffer : buffer.subarray(0, length)
    if (this.give(bytes)) return this.emptySlab()
    this.sending = { slab: buffer, bytes }
    this.waitingBytes += length
    this.forgetSlab()
  }

  private queueGathered(): void {
    const { buffer, length } = this
    this.forgetSlab()
    this.sendOrWait(buffer, buffer.subarray(0, length))
  }

  private sendOrWait(slab: Buffer, bytes: Buffer): void {
    const waiting: Waiting = { slab, bytes }
    if (this.sending === undefined && !this.deferred) {
      if (this.give(bytes)) {
        releaseSlab(slab)
        return
      }
      this.sending = waiting
      this.waitingBytes += bytes.length
      this.noteSaturation()
      return
    }
    this.waitingBytes += bytes.length
    this.queue ??= []
    this.queue.push(waiting)
    this.noteSaturation()
    if (this.waitingBytes > this.home.outputBytesMax || !this.hasMemoryFor(waiting)) this.destroy("output-overflow")
  }

  /** Output that is written in spite of back-pressure counts against the memory budget. Shared payloads are not the connection's own. */
  private hasMemoryFor({ bytes, slab }: Waiting): boolean {
    const budget = this.usedBudget
    if (budget === undefined || slab === noSlab) return true
    return this.waitingBytes - budget.unsentBytes <= 2 * this.home.highWaterMarkBytes || budget.takeUntilSent(bytes.length)
  }

  private give(bytes: Buffer): boolean {
    this.noteGiven(bytes)
    return this.isOutputEnded || this.carrier.send(this, bytes)
  }

  private noteGiven(bytes: Buffer): void {
    this.home.noteSending(this, this.carrier, bytes.length)
    this.sentBytes += bytes.length
    this.tap?.(bytes)
  }

  private hear(): void {
    if (!this.heard) this.home.deadlines.watch(this)
    this.heard = true
  }

  private noteSaturation(): void {
    if (!this.saturated && this.waitingBytes + this.length > this.home.saturatedBytes) this.saturated = true
  }

  private endIfSent(): void {
    if (this.state !== closing || this.sending !== undefined || this.waitsForPeer) return
    this.state = ending
    if (!this.isOutputEnded) this.carrier.end(this)
  }
}
