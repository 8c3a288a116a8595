/**
 * The output side of a `StreamConnection`: it gathers output in slabs, hands it to the carrier, and bounds the output that waits.
 * It is a base class, so that a connection is still one object with one hidden class.
 *
 * Invariants
 * - At most one buffer is with the carrier (`sending`). Further output waits in `queue`, in order, and the newest bytes are in `buffer`.
 * - A connection that holds a slab is dirty, and is written at the end of the tick. Otherwise it waits for the carrier, or for its turn among
 *   large messages (`deferred`).
 */
import { Buffer } from "node:buffer"
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import type { TickFlush } from "../pacing/TickFlush.js"
import type { Carrier } from "./Carrier.js"
import type { CloseReason, ConnectionHandler } from "./Connection.js"
import { closed, open } from "./ConnectionState.js"
import { largeSlabBytes, newSlab, noSlab, releaseSlab, smallSlabBytes, takeLargeSlab, takeSmallSlab } from "./SlabPool.js"
import { SlabWriter } from "./SlabWriter.js"
import type { StreamBudget } from "./StreamBudget.js"

/** The limits and counters that the output of a connection needs from its listener. */
export interface OutputHost {
  readonly flush: TickFlush
  readonly isCrowded: boolean
  readonly outputBytesMax: number
  readonly highWaterMarkBytes: number
  readonly lowWaterMarkBytes: number
  readonly saturatedBytes: number
  noteSending(bytes: number): void
}

/** Payloads from this size on are not copied by `writeShared`. */
const sharedBytesMin = 32 * 1024

/** Longer output is never postponed. */
const postponedBytesMax = 1024

/** Bytes that wait; `slab` goes back to the pool afterwards. */
interface Waiting {
  readonly slab: Buffer
  readonly bytes: Buffer
}

export abstract class ConnectionOutput extends SlabWriter {
  saturated = false
  dirty = false
  state: 0 | 1 | 2 | 3 = open
  sentBytes: number
  protected isOutputEnded = false
  private sending: Waiting | undefined = undefined
  private queue: Array<Waiting> | undefined = undefined
  /** What is in `queue` waits for a turn among large messages; nothing is with the carrier. */
  private deferred = false
  /** Short output that waits for a later tick. It comes before `buffer`, and exists only while nothing else waits. */
  private postponed: Buffer | undefined = undefined
  /** In `sending`, `queue` and `postponed`. */
  protected waitingBytes = 0
  /** Links between nodes never ask for one. */
  protected usedBudget: StreamBudget | undefined = undefined
  protected tap: ((bytes: Buffer) => void) | undefined = undefined

  abstract readonly carrier: Carrier<ConnectionOutput>
  abstract readonly home: OutputHost
  abstract readonly handler: Pick<ConnectionHandler, "onDrain">
  abstract destroy(reason: CloseReason): void
  /** Ends the carrier of a closing connection, unless output is still on its way. */
  protected abstract endIfSent(): void

  constructor() {
    super()
    // V8 reserves a field that is declared as 0 for small integers, and converts every connection after one has passed 2 GiB.
    this.sentBytes = 0
  }

  protected get isSending(): boolean {
    return this.sending !== undefined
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

  tapOutput(listener: ((bytes: Buffer) => void) | undefined): number {
    this.tap = listener
    return this.bufferedBytes() - (this.sending?.bytes.length ?? 0)
  }

  endOutput(): boolean {
    this.flushGathered()
    if (this.state !== open || this.bufferedBytes() > 0) return false
    this.isOutputEnded = true
    this.carrier.end(this)
    return true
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

  /** Passes all output on before a close. Returns false if that has ended the connection. */
  protected handOverAll(): boolean {
    if (this.deferred) {
      this.deferred = false
      this.giveQueue()
    }
    this.handOver()
    // Handing over may have found that the peer is too slow, and ended the connection.
    if (this.state !== open) return false
    if (this.length > 0) this.queueGathered()
    return true
  }

  /** Forgets all output once the carrier has closed. */
  protected dropOutput(): void {
    // A slab that the carrier may still look at is left to the collector.
    this.sending = undefined
    this.queue = undefined
    this.postponed = undefined
    this.waitingBytes = 0
    this.dropSlab()
    this.useScrap(0)
  }

  protected givePostponed(): void {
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
    this.home.noteSending(bytes.length)
    this.sentBytes += bytes.length
    this.tap?.(bytes)
  }

  private noteSaturation(): void {
    if (!this.saturated && this.waitingBytes + this.length > this.home.saturatedBytes) this.saturated = true
  }
}
