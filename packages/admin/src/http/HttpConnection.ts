/**
 * Bounds the memory that the clients of all HTTP ports make the process hold.
 *
 * - The requests of one connection are answered one at a time, so it holds at most one response.
 * - Long bodies are read in turns. A turn lasts until the response, because handling a body takes several times its size.
 *   While memory is short, they are slowed like the input of the other protocols.
 * - Headers, short bodies and unsent responses share one limit. Above it, the connections that have been silent for longest are closed.
 *   An `AccountPool` would close the largest ones, so that many small stalled clients could lock out a larger request.
 * - Memory pressure sheds stalled connections like the clients of other protocols, also below that limit.
 */
import http, { type IncomingMessage, type RequestListener, type Server, type ServerResponse } from "node:http"
import type { Socket } from "node:net"
import { Server as TlsServer, TLSSocket } from "node:tls"
import { intakeLineOf } from "@effectmq/network/pacing/IntakeLine"
import { guaranteedBytes } from "@effectmq/network/budgets/AccountPool"
import type { Requester } from "@effectmq/runtime/scheduler/FairQueue"

import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { type HttpHolder, type HttpMemory, httpMemoryOf, shortBodyBytesMax } from "./HttpMemory.js"
import { countHandshakes, systemBufferBytes } from "./newcomers.js"

/** A client that is silent for so long in its turn is disconnected, if others wait. */
export const silentTurnMsMax = 5000
/** The timeout of a request keeps running while its body is slowed. */
const slowedMsMax = 5000
/** Node stops reading only while output waits, and a request that waits for an earlier one writes none. */
export const openRequestsMax = 500
/** Node applies the limit on headers to trailers too. */
const trailerBytesMax = 256 * 1024
/** About what the objects of a request and its response take. */
const requestBytes = 2048

/** Node keeps up to 1,000 parsers of closed connections, and each of them keeps the unfinished headers of its last request. */
const idleParsersMax = 8

const unlimited = Number.POSITIVE_INFINITY

const connectionsBySocket = new WeakMap<Socket, HttpConnection>()

/** It is infinite for a body that is sent in chunks. */
const bodyLengthOf = ({ headers }: IncomingMessage): number =>
  headers["transfer-encoding"] === undefined ? Number(headers["content-length"] ?? 0) : unlimited

/** With generous room for the separators. */
const headBytesOf = ({ rawHeaders, url = "" }: IncomingMessage): number =>
  rawHeaders.reduce((sum, text) => sum + text.length + 4, url.length + 32)

export class HttpConnection implements HttpHolder {
  /** This connection's part of `memory.requests`. */
  private bytes = 0
  /** The received bytes of a request whose headers Node has not finished parsing. */
  private headBytes = 0
  private openBytes = 0
  private openCount = 0
  /** Node does not show unfinished trailers, so this counts the bytes of chunked requests that have not been read as their body. */
  private trailerBytes = 0
  /** The body waits for its turn or for the intake, so the silence is not the client's. */
  private isQueued = false
  /** What the socket had written when `heldBytes` was last called. */
  private surveyedBytes = 0
  private latest: IncomingMessage | undefined
  /** The connection as `intakeLine` knows it before its first read. */
  private unread: { pause(): void; resume(): void } | undefined
  private endTurn: (() => void) | undefined
  private silence: ReturnType<typeof setTimeout> | undefined
  private readonly removeNewcomer: () => void

  constructor(
    private readonly memory: HttpMemory,
    server: Server,
    private readonly socket: Socket,
    private readonly onEvicted: () => void
  ) {
    // Without a listener, Node's parser reads from the socket directly. A listener could not keep a chunk from the parser, though.
    const emit = socket.on("data", () => {}).emit.bind(socket) as (event: string, ...values: Array<unknown>) => boolean
    socket.emit = (event: string, ...values: Array<unknown>) => {
      if (event === "data") this.received((values[0] as Buffer).length)
      return (event === "data" && socket.destroyed) || emit(event, ...values)
    }
    socket.once("close", () => this.release())
    this.removeNewcomer = memory.newcomers.add(server, { bytes: systemBufferBytes, evict: () => this.evict() })
    this.waitForIntake()
  }

  static of(socket: Socket): HttpConnection | undefined {
    return connectionsBySocket.get(socket)
  }

  /** Passes the server's requests to `handler`. `onEvicted` is called for each connection that is closed to free memory. */
  static serve(budget: Budget, server: Server, handler: RequestListener, onEvicted: () => void): void {
    const memory = httpMemoryOf(budget)
    if (server instanceof TlsServer) countHandshakes(memory.newcomers, server, onEvicted)
    server.on(server instanceof TlsServer ? "secureConnection" : "connection", (socket: Socket) => {
      // Other runtimes may lack this function.
      http.setMaxIdleHTTPParsers?.(idleParsersMax)
      connectionsBySocket.set(socket, new HttpConnection(memory, server, socket, onEvicted))
    })
    server.on("request", (request, response) => {
      const connection = HttpConnection.of(request.socket)
      if (connection === undefined) handler(request, response)
      else connection.accept(request, response, () => handler(request, response))
    })
  }

  /** Call it when reading a body begins. A long body is paused until its turn. One without a length is long once it has become so. */
  paceBody(request: IncomingMessage, bytesMax: number, requester: Requester): void {
    const isChunked = bodyLengthOf(request) === unlimited
    if (isChunked) request.on("data", ({ length }: Buffer) => (this.trailerBytes = Math.max(0, this.trailerBytes - length)))
    const bodyBytes = Math.min(bodyLengthOf(request), bytesMax)
    if (bodyBytes <= shortBodyBytesMax) return
    let shortBytesLeft = isChunked ? shortBodyBytesMax / 2 : 0
    const count = ({ length }: Buffer): void => {
      shortBytesLeft -= length
      if (shortBytesLeft > 0) return
      request.off("data", count)
      if (!this.socket.destroyed) this.waitForTurn(request, bodyBytes, requester)
    }
    request.on("data", count)
  }

  private waitForTurn(request: IncomingMessage, bodyBytes: number, requester: Requester): void {
    const { memory } = this
    const { bodies, longBodies, requests } = memory
    const intakeLine = intakeLineOf(memory.budget)
    let takenBytes = 0
    this.endTurn?.()
    request.pause()
    const sender = {
      pause: () => {
        this.isQueued = true
        request.pause()
      },
      resume: () => {
        this.isQueued = false
        this.silence?.refresh()
        request.resume()
      }
    }
    let [uncountedBytes, slowedUntilMs] = [0, 0]
    const slow = ({ length }: Buffer): void => {
      uncountedBytes += length
      if (uncountedBytes < guaranteedBytes || performance.now() >= slowedUntilMs) return
      intakeLine.received(sender, uncountedBytes)
      uncountedBytes = 0
    }
    // Half of the limit stays available for other requests.
    this.isQueued = longBodies.waitingCount * shortBodyBytesMax < requests.bytesMax / 2
    const begin = (): void => {
      this.isQueued = false
      // The silence starts anew.
      this.hold(this.bytes)
      slowedUntilMs = performance.now() + slowedMsMax
      this.silence = setTimeout(() => {
        if (request.complete) return
        if ((longBodies.waitingCount > 0 || memory.nextBody !== undefined) && !this.isQueued) this.evict()
        else this.silence?.refresh()
      }, silentTurnMsMax).unref()
      request.on("data", slow).resume()
    }
    const leave = longBodies.enter(requester, (isAdmitted) => {
      if (!isAdmitted) return this.evict()
      takenBytes = bodyBytes
      bodies.take(bodyBytes)
      memory.nextBody = { bytes: bodyBytes, begin }
      memory.beginNextBody()
    })
    this.endTurn = () => {
      this.endTurn = undefined
      this.isQueued = false
      request.off("data", slow)
      if (intakeLine.forget(sender)) request.resume()
      clearTimeout(this.silence)
      this.silence = undefined
      bodies.release(takenBytes)
      if (memory.nextBody?.begin === begin) memory.nextBody = undefined
      memory.beginNextBody()
      leave()
    }
  }

  /**
   * Nothing counts if a response has advanced since the previous call, or if the broker holds the body back. Neither does a long body in its turn,
   * because its silence has a limit of its own. A body that was only announced takes no memory.
   */
  heldBytes(): number {
    const { bytesRead, bytesWritten, writableLength } = this.socket
    const hasMoved = this.surveyedBytes !== bytesWritten
    this.surveyedBytes = bytesWritten
    const isHeldBack = writableLength === 0 && this.latest?.complete === false && this.latest.readableFlowing !== true
    const isStalled = this.waitsForClient && !hasMoved && !isHeldBack && this.silence === undefined
    return isStalled ? Math.min(this.bytes, bytesRead + writableLength) : 0
  }

  describe(): string {
    return `HTTP client at ${this.socket.remoteAddress}:${this.socket.remotePort}`
  }

  shed(): void {
    if (this.socket.writableLength > 0) this.memory.budget.clients.sockets?.discardOutput(this.socket)
    this.evict()
  }

  /** Counts the output that the socket has not sent yet. */
  noteWritten(): void {
    noteAllocated(this.socket.writableLength)
    this.recount()
  }

  /**
   * Node accepts one connection in each turn, so a probe would wait until the node had read and collected the input of a whole flood.
   * While clients are slowed, a new connection with much input is therefore left unread until its turn, and costs nothing if it is closed first.
   */
  private waitForIntake(): void {
    if (!this.memory.budget.intake.isLimited || this.socket instanceof TLSSocket) return
    const bytes = this.memory.budget.clients.sockets?.inputBytesOf(this.socket) ?? 0
    if (bytes <= guaranteedBytes) return
    // A paused stream would still fill its buffer, so the handle itself must stop.
    const socket = this.socket as { _handle?: { readStart(): void; readStop(): void } | null }
    this.unread = { pause: () => socket._handle?.readStop(), resume: () => socket._handle?.readStart() }
    intakeLineOf(this.memory.budget).received(this.unread, bytes)
  }

  private received(bytes: number): void {
    noteAllocated(bytes)
    this.silence?.refresh()
    if (this.latest?.complete !== false) this.headBytes += bytes
    else if (bodyLengthOf(this.latest) === unlimited) this.trailerBytes += bytes
    const isCrowdedOut = this.headBytes > guaranteedBytes && this.memory.closingBytes > this.memory.requests.bytesMax / 2
    if (isCrowdedOut && !this.socket.destroyed) this.evict()
    else this.recount()
  }

  private accept(request: IncomingMessage, response: ServerResponse, handle: () => void): void {
    if (this.openCount >= openRequestsMax && !this.socket.destroyed) this.evict()
    const [headBytes, bodyBytes] = [headBytesOf(request), bodyLengthOf(request)]
    const bytes = requestBytes + headBytes + Math.min(bodyBytes, shortBodyBytesMax)
    this.removeNewcomer()
    this.latest = request
    this.headBytes = Math.max(0, this.headBytes - headBytes - bodyBytes)
    this.openBytes += bytes
    this.openCount++
    noteAllocated(requestBytes)
    this.recount()
    if (this.socket.destroyed) return
    response.once("prefinish", () => {
      this.endTurn?.()
      this.noteWritten()
    })
    const forget = (): void => {
      if (this.latest === request) this.latest = undefined
      this.openBytes -= bytes
      this.openCount--
      this.recount()
    }
    // After an early response, Node keeps the request until it has discarded the rest of the body.
    response.once("close", () => (request.complete ? forget() : request.once("end", forget)))
    // Node gives a response the socket once the previous one has been sent.
    if (response.socket === null) response.once("socket", () => this.socket.destroyed || handle())
    else handle()
  }

  get waitsForClient(): boolean {
    const waitsForBody = this.latest?.complete === false && !this.isQueued
    return this.headBytes > 0 || waitsForBody || this.openCount > 1 || this.socket.writableLength > 0
  }

  private recount(): void {
    if (this.socket.destroyed) return
    const { bytesMax } = this.memory.requests
    this.trailerBytes = Math.min(this.trailerBytes, this.openCount * trailerBytesMax)
    // A response of any size can be sent, beside other requests.
    const unsentBytes = Math.min(this.socket.writableLength, Math.floor(bytesMax / 2))
    // The part of a body that waits in Node's buffer is already in `openBytes`.
    const trailerBytes = Math.max(0, this.trailerBytes - (this.latest?.readableLength ?? 0))
    const bytes = this.headBytes + this.openBytes + trailerBytes + unsentBytes
    const hasGrown = bytes > this.bytes
    this.hold(bytes > guaranteedBytes ? bytes : 0)
    if (hasGrown && this.bytes > 0) this.memory.makeRoom()
  }

  private hold(bytes: number): void {
    const { holders, requests } = this.memory
    requests.change(bytes - this.bytes)
    this.bytes = bytes
    holders.delete(this)
    if (bytes > 0) holders.add(this)
  }

  evict(): void {
    const { headBytes, memory } = this
    memory.closingBytes += headBytes
    this.socket.destroy().once("close", () => (memory.closingBytes -= headBytes))
    this.release()
    this.onEvicted()
  }

  private release(): void {
    this.removeNewcomer()
    if (this.unread !== undefined) intakeLineOf(this.memory.budget).forget(this.unread)
    this.hold(0)
    this.endTurn?.()
  }
}
