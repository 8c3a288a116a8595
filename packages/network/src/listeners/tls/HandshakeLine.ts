/**
 * Decides which TLS handshake begins next while clients arrive faster than the node can serve them.
 *
 * Node accepts one connection in each turn of the event loop. If every turn also computed a handshake, the clients would queue in the kernel,
 * where their age is unknown, and the node would end up working only for clients that have given up. So connections are accepted first, and wait
 * here. A client that hangs up leaves the line at no cost. Once the wait is long, the newest client goes first, because it has time to finish.
 *
 * Clients also wait while the unfinished handshakes fill their share of the memory. The second half of that share is only for
 * clients whose first TLS record has arrived, so that silent sockets cannot take it.
 */
import { Buffer } from "node:buffer"
import type { Socket } from "node:net"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import type { Arrival } from "../AcceptGate.js"
import { inspectedPerMs } from "../../connections/turnAwaySenders.js"

/** Up to this wait, clients are served in the order of their arrival. */
export const orderlyWaitMsMax = 1000
/**
 * So many clients in a row never wait. Node sizes a TLS socket's input buffer by the first bytes that it is handed, so a client that has waited
 * takes three times as many reads for bulk data, for as long as it stays connected.
 */
export const promptHandshakesMax = 64
/** While connections keep arriving, a round of handshakes begins after this much accepting. */
const acceptingMsMax = 10
const handshakesPerTurn = 4
/** A client's first message is far shorter. One that sends more while it waits is refused. */
const helloBytesMax = 16 * 1024
/** About what OpenSSL takes for a connection. */
export const handshakeBytes = 40 * 1024
/** OpenSSL reserves the announced size of a hello at once, so a client can make its handshake take this much. */
export const handshakeBytesMax = 208 * 1024
/** So many handshakes of each listener can run even if the spare memory would not cover that size. */
const unfinishedMin = 32
/** After this time, an unfinished handshake gives its memory to a client that waits for it. */
export const contendedHandshakeMsMax = 5000
const longHello = "its TLS hello is too long to wait"
const recheckMs = 250
const recordHeaderBytes = 5

/** The header of a record ends with its length (RFC 8446, section 5.1). */
const hasWholeRecord = (bytes: Buffer): boolean =>
  bytes.length >= recordHeaderBytes && bytes.length >= recordHeaderBytes + bytes.readUInt16BE(3)

interface Waiting {
  readonly sinceMs: number
  /** Undefined once the client has left. */
  begin: (() => void) | undefined
}

export class HandshakeLine {
  private waiting: Array<Waiting> = []
  /** When each unfinished handshake began, oldest first.  */
  private readonly begunAtMs = new Map<Arrival, number>()
  /** The clients whose handshakes have not begun, including those that have sent nothing yet. */
  private readonly parked = new Map<Socket, Arrival>()
  private nextInspectionMs = 0
  private recheck: ReturnType<typeof setTimeout> | undefined
  private leftCount = 0
  private isScheduled = false
  private hasNewArrival = false
  /** The clients that have arrived since the line was last idle. */
  private arrivalCount = 0
  private servedAtMs = 0

  constructor(
    private readonly budget: Budget,
    private readonly begin: (socket: Socket) => void,
    private readonly schedule: (run: () => void) => void = setImmediate,
    private readonly nowMs: () => number = () => performance.now()
  ) {}

  enter(socket: Socket, arrival: Arrival): void {
    if (!this.isScheduled) this.arrivalCount = 0
    const isBusy = ++this.arrivalCount > promptHandshakesMax || 2 * this.begunAtMs.size >= this.unfinishedMax
    this.hasNewArrival = true
    this.plan()
    if (isBusy) this.park(socket, arrival)
    else this.start(socket, arrival)
  }

  finished(arrival: Arrival): void {
    if (this.forget(arrival) && this.waiting.length > 0) this.plan()
  }

  private get unfinishedMax(): number {
    // All listeners draw on the same spare memory.
    const { handshakes, newcomers } = this.budget.of
    const coveredCount =
      this.begunAtMs.size + Math.floor(newcomers.bytesMax / handshakeBytesMax) - handshakes.bytes / handshakeBytes
    return Math.min(Math.max(unfinishedMin, coveredCount), handshakes.countOf(handshakeBytes))
  }

  private forget(arrival: Arrival): boolean {
    const wasUnfinished = this.begunAtMs.delete(arrival)
    if (wasUnfinished) this.budget.of.handshakes.release(handshakeBytes)
    return wasUnfinished
  }

  private start(socket: Socket, arrival: Arrival): void {
    // An established connection keeps most of this memory, so the clients that were accepted in a burst may no longer fit.
    if (arrival.gate.refusesNow(arrival)) return
    this.begunAtMs.set(arrival, this.nowMs())
    this.budget.of.handshakes.take(handshakeBytes)
    socket.on("close", this.finished.bind(this, arrival))
    noteAllocated(handshakeBytes)
    this.begin(socket)
  }

  /** Returns whether another handshake may begin. */
  private makeRoom(): boolean {
    if (this.begunAtMs.size < this.unfinishedMax) return true
    const [[oldest, sinceMs]] = this.begunAtMs
    if (this.servedAtMs - sinceMs < contendedHandshakeMsMax) return false
    this.forget(oldest)
    oldest.gate.refuse(oldest, "handshakes-limit")
    return true
  }

  /** The socket is read from, so that its end is seen. It joins the line with its first record. */
  private park(socket: Socket, arrival: Arrival): void {
    let hello: Buffer | undefined
    let place: Waiting | undefined
    const begin = () => {
      socket.off("data", onData).off("end", onEnd).off("close", onClose).pause()
      socket.unshift(hello)
      this.parked.delete(socket)
      arrival.gate.setQueued(arrival, false)
      this.start(socket, arrival)
    }
    const onData = (chunk: Buffer) => {
      hello = hello === undefined ? chunk : Buffer.concat([hello, chunk])
      const isLong = hello.length > helloBytesMax
      if (isLong) this.refuseLongHellos(arrival)
      noteAllocated(chunk.length)
      if (isLong || !hasWholeRecord(hello) || place !== undefined) return
      place = { sinceMs: this.nowMs(), begin: () => socket.destroyed || begin() }
      this.waiting.push(place)
      arrival.gate.setQueued(arrival, true)
      this.plan()
    }
    const onEnd = () => arrival.gate.refuse(arrival, "tls-handshake", "the client left before its handshake began")
    const onClose = () => {
      this.parked.delete(socket)
      this.leave(place)
    }
    this.parked.set(socket, arrival)
    socket.on("data", onData).on("end", onEnd).on("close", onClose).resume()
  }

  /** The other clients are inspected too, because reading a flood of long hellos would make garbage faster than the node could collect it. */
  private refuseLongHellos(first: Arrival): void {
    first.gate.refuse(first, "handshakes-limit", longHello)
    const nowMs = this.nowMs()
    if (nowMs < this.nextInspectionMs) return
    this.nextInspectionMs = nowMs + this.parked.size / inspectedPerMs
    for (const [socket, arrival] of this.parked) {
      const unreadBytes = socket.destroyed ? 0 : (this.budget.clients.sockets?.inputBytesOf(socket) ?? 0)
      if (unreadBytes > helloBytesMax) arrival.gate.refuse(arrival, "handshakes-limit", longHello)
    }
  }

  private leave(place: Waiting | undefined): void {
    if (place?.begin === undefined) return
    place.begin = undefined
    if (2 * ++this.leftCount <= this.waiting.length) return
    this.waiting = this.waiting.filter(({ begin }) => begin !== undefined)
    this.leftCount = 0
  }

  private plan(): void {
    if (!this.isScheduled) this.schedule(this.next)
    this.isScheduled = true
  }

  private readonly next = (): void => {
    const { hasNewArrival } = this
    this.isScheduled = this.hasNewArrival = false
    const isServing = !hasNewArrival || this.nowMs() - this.servedAtMs >= acceptingMsMax
    const lacksRoom = isServing && !this.serve()
    clearTimeout(this.recheck)
    if (lacksRoom) this.recheck = setTimeout(() => this.plan(), recheckMs).unref()
    else if (hasNewArrival || this.waiting.length > 0) this.plan()
  }

  /** Returns false if a client must wait for memory. */
  private serve(): boolean {
    const { waiting } = this
    this.servedAtMs = this.nowMs()
    for (let count = 0; count < handshakesPerTurn && waiting.length > 0;) {
      const isOrderly = waiting[0].begin === undefined || this.servedAtMs - waiting[0].sinceMs <= orderlyWaitMsMax
      if (waiting.at(isOrderly ? 0 : -1)?.begin !== undefined && !this.makeRoom()) return false
      const place = (isOrderly ? waiting.shift() : waiting.pop()) as Waiting
      const { begin } = place
      place.begin = undefined
      if (begin === undefined) this.leftCount--
      else count++
      begin?.()
    }
    return true
  }
}
