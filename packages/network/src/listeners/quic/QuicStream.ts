/**
 * One QUIC connection with its one stream, as the `Duplex` that the gates and the socket carrier expect.
 *
 * Packets only go into quiche. Everything else happens once per turn of the event loop, in `readTurn` and `sendTurn`: see `QuicTurns`.
 * A paused stream is not read, so QUIC's flow control stops the peer.
 */
import { Buffer } from "node:buffer"
import type { Socket as UdpSocket } from "node:dgram"
import { Duplex } from "node:stream"
import type { Host, QuicheConnection } from "./Binding.js"
import { datagramBytesMax, isLongHeader, pingAfterMsOf } from "./Quiche.js"
import type { QuicMemory } from "./QuicMemory.js"
import { acknowledgeLater, takeTurn, type TurnTaker } from "./QuicTurns.js"

const streamId = 0
const noBytes = Buffer.alloc(0)
const connectionRefused = 0x2
const firstCryptoError = 0x100
/** More than a full window of data. quiche 0.18 has states in which it offers acknowledgements without end. */
const datagramsPerTurnMax = 1024

const readBuffer = Buffer.allocUnsafeSlow(64 * 1024)
/** The unused rest of a slab for datagrams. The system may hold on to a datagram, so none is overwritten. */
let sendSlab = noBytes

export interface QuicStreamOwner {
  /** After packets were received, before the stream is read. */
  onProgress(stream: QuicStream): void
}

export class QuicStream extends Duplex implements TurnTaker {
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localPort: number
  /** Set once a protocol has the connection. */
  memory: QuicMemory | undefined = undefined
  /** A packet has arrived since the timer was last armed. */
  private wasHeard = false
  /** Known once the handshake is complete. */
  private pingAfterMs: number | undefined = undefined
  private pingAtMs = Number.POSITIVE_INFINITY
  /** Since packets were last sent. */
  private datagrams = 0
  /** There is more to send than an acknowledgement. */
  private mustSend = false
  private isScheduled = false
  private wantsData = true
  private hasReadAll = false
  /** The peer has closed the connection; what it sent before is still delivered. */
  private isPeerGone = false
  private unsent: Buffer = noBytes
  private onWritten: (() => void) | undefined = undefined
  private ending: "no" | "wanted" | "sent" = "no"
  private timer: NodeJS.Timeout | undefined = undefined
  private timerAtMs = Number.POSITIVE_INFINITY

  constructor(
    readonly quic: QuicheConnection,
    private readonly udp: UdpSocket,
    private readonly local: Host,
    remote: Host,
    private readonly owner: QuicStreamOwner
  ) {
    super({ autoDestroy: false, allowHalfOpen: true })
    this.remoteAddress = remote.host
    this.remotePort = remote.port
    this.localPort = local.port
  }

  receive(datagram: Buffer, from: Host): void {
    if (this.memory?.admits(datagram, !this.wantsData) === false) return
    try {
      this.quic.recv(datagram, { from, to: this.local })
      this.wasHeard = true
    } catch {
      // quiche has dropped the packet, or has begun to close the connection: `failure` tells.
    }
    // RFC 9000, 13.2.2: every second packet is acknowledged at once.
    if (++this.datagrams > 1 || isLongHeader(datagram)) this.mustSend = true
    this.awaitTurn()
  }

  /** Why the connection has failed, if it has. */
  failure(): string | undefined {
    const error = this.quic.localError() ?? this.quic.peerError()
    if (error === null) return this.quic.isClosed() ? "timed out" : undefined
    const { errorCode, isApp } = error
    return !isApp && errorCode >= firstCryptoError ? `TLS alert ${errorCode - firstCryptoError}` : `QUIC error ${errorCode}`
  }

  schedule(): void {
    this.mustSend = true
    this.awaitTurn()
  }

  acknowledge(): void {
    if (this.datagrams > 0) this.schedule()
  }

  private awaitTurn(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    takeTurn(this)
  }

  override _read(): void {
    if (this.wantsData) return
    this.wantsData = true
    this.schedule()
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.unsent = bytes
    this.onWritten = done
    this.schedule()
    try {
      this.writeStream()
    } catch (error) {
      this.destroy(error as Error)
    }
  }

  override _final(done: () => void): void {
    this.ending = "wanted"
    this.schedule()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.timer)
    try {
      const isOpen = this.quic.isEstablished()
      // A client can read a refusal only with the keys from our part of the handshake. And while a probe of the handshake is due,
      // a closing connection of quiche sends acknowledgements instead of its CONNECTION_CLOSE.
      this.sendPackets()
      this.quic.close(isOpen, isOpen ? 0 : connectionRefused, noBytes)
      this.sendPackets()
    } catch {
      // The peer finds out by its idle timeout.
    }
    done(error)
  }

  readTurn(): void {
    try {
      if (!this.destroyed) this.owner.onProgress(this)
      if (this.destroyed) return
      const isOver = this.quic.isDraining() || this.quic.isClosed()
      if (isOver && this.quic.peerError() === null) throw new Error(this.failure())
      this.isPeerGone = isOver
      // Before more is written: with steady traffic only this moment shows that all was acknowledged.
      if (this.memory !== undefined && this.memory.unacknowledgedBytes > datagramBytesMax)
        this.memory.onDeadline(this.quic.timeout() ?? 0)
      this.readStream()
      this.writeStream()
    } catch (error) {
      this.destroy(error as Error)
    }
  }

  sendTurn(): void {
    this.isScheduled = false
    if (this.destroyed) return
    const isOver = this.isPeerGone
    try {
      if (this.ending === "wanted" && (isOver || this.offer(noBytes, true) !== null)) {
        this.ending = "sent"
        this.mustSend = true
      }
      if (this.mustSend || this.ending === "sent") this.sendPackets()
      else acknowledgeLater(this)
      if (this.ending === "sent" && (isOver || this.isStreamComplete())) this.destroy()
      else if (!isOver) this.armTimer()
      if (this.destroyed) return
      if (this.memory?.balance() === false) this.abandon()
      // What the reader did meanwhile may have made room.
      else if (this.wantsData && !this.hasReadAll && this.quic.streamReadable(streamId)) this.schedule()
    } catch (error) {
      this.destroy(error as Error)
    }
  }

  /** After an eviction. The protocol has one turn to log it and tell the peer; a peer that does not answer must not keep the buffers. */
  private abandon(): void {
    this.memory = undefined
    setImmediate(() => setImmediate(() => this.destroy()))
  }

  private readStream(): void {
    while (!this.hasReadAll && !this.destroyed && (this.wantsData || this.isPeerGone)) {
      const read = this.quic.streamReadable(streamId) ? this.quic.streamRecv(streamId, readBuffer) : null
      if (read === null && !this.isPeerGone) return
      const [length, isLast] = read ?? [0, true]
      this.memory?.onRead(length)
      if (length > 0) this.wantsData = this.push(Buffer.from(readBuffer.subarray(0, length)))
      this.hasReadAll = isLast
      if (isLast) this.push(null)
    }
  }

  /** How many bytes quiche took; null if it has no room, or the stream is not open yet. */
  private offer(bytes: Buffer, isLast: boolean): number | null {
    try {
      return this.quic.streamSend(streamId, bytes, isLast)
    } catch (error) {
      if (/^(InvalidStreamState|StreamLimit)/.test((error as Error).message)) return isLast ? 0 : null
      throw error
    }
  }

  private writeStream(): void {
    const done = this.onWritten
    if (done === undefined) return
    const taken = this.isPeerGone ? this.unsent.length : (this.offer(this.unsent, false) ?? 0)
    if (taken > 0) this.mustSend = true
    this.memory?.onWritten(taken)
    if (taken < this.unsent.length) {
      this.unsent = this.unsent.subarray(taken)
      return
    }
    this.unsent = noBytes
    this.onWritten = undefined
    done()
  }

  /** quiche forgets a stream once both sides have ended it and all that was sent is acknowledged. */
  private isStreamComplete(): boolean {
    try {
      this.quic.streamCapacity(streamId)
      return false
    } catch {
      return true
    }
  }

  private sendPackets(): void {
    this.mustSend = false
    this.datagrams = 0
    this.memory?.onSent()
    for (let count = 0; count < datagramsPerTurnMax; count++) {
      if (sendSlab.length < datagramBytesMax) sendSlab = Buffer.allocUnsafeSlow(64 * 1024)
      const sent = this.quic.send(sendSlab)
      if (sent === null) return
      const [length, { to }] = sent
      this.udp.send(sendSlab, 0, length, to.port, to.host)
      sendSlab = sendSlab.subarray(length)
    }
    this.schedule()
  }

  /** The deadline moves with nearly every packet, mostly later: the timer is only ever brought forward. */
  private armTimer(): void {
    const inMs = this.quic.timeout()
    if (inMs === null) return
    this.memory?.onDeadline(inMs)
    const nowMs = performance.now()
    if (this.wasHeard && (this.pingAfterMs !== undefined || this.quic.isEstablished())) {
      this.pingAfterMs ??= pingAfterMsOf(this.quic)
      this.pingAtMs = nowMs + this.pingAfterMs
    }
    this.wasHeard = false
    const atMs = Math.min(nowMs + inMs, this.pingAtMs)
    if (atMs >= this.timerAtMs) return
    clearTimeout(this.timer)
    this.timerAtMs = atMs
    this.timer = setTimeout(() => this.onTimer(), Math.max(0, Math.ceil(atMs - nowMs)) + 1).unref()
  }

  private onTimer(): void {
    this.timerAtMs = Number.POSITIVE_INFINITY
    this.quic.onTimeout()
    if (!this.wasHeard && performance.now() >= this.pingAtMs && !this.quic.isClosed()) this.ping()
    this.schedule()
  }

  /** One ping is enough, because quiche probes until the peer answers or the idle timeout ends the connection. */
  private ping(): void {
    this.pingAtMs = Number.POSITIVE_INFINITY
    try {
      this.quic.sendAckEliciting()
    } catch (error) {
      // No path to the peer is left.
      this.destroy(error as Error)
    }
  }
}
