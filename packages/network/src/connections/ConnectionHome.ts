/**
 * What the connections of one listener share: options, counters, the scan of deadlines, and the end of them all.
 *
 * One timer serves all connections: it calls `scan` every `scanIntervalMs`.
 */
import type { Counter, MetersService } from "@effectmq/metrics/Meters"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { MemoryConsumer } from "@effectmq/runtime/memory/ClientRelief"
import { type Budget, noBudget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import {
  type AnyTransportKind,
  type CloseReason,
  type ConnectionAcceptor,
  type PeerCertificate,
  type TransportKind,
  transportKindOf
} from "./Connection.js"
import type { ConnectionOptions } from "./ConnectionOptions.js"
import type { AccountPool } from "../budgets/AccountPool.js"
import type { Carrier, PeerAddress } from "./Carrier.js"
import { ConnectionDeadlines } from "./ConnectionDeadlines.js"
import { ConnectionSet } from "./ConnectionSet.js"
import { endInSteps } from "../pacing/endInSteps.js"
import { type IntakeLine, intakeLineOf } from "../pacing/IntakeLine.js"
import { InputLine } from "../pacing/InputLine.js"
import { NewcomerTurns, waitsInLine } from "../pacing/NewcomerTurns.js"
import { closing, open } from "./ConnectionState.js"
import { type ConnectionHost, StreamConnection } from "./StreamConnection.js"
import type { TickFlush } from "../pacing/TickFlush.js"
import { isSpareLow, turnAwaySenders } from "./turnAwaySenders.js"

export { scanIntervalMs } from "./ConnectionDeadlines.js"

export const closeReasons: ReadonlyArray<CloseReason> = [
  "peer-closed",
  "peer-reset",
  "closed-by-broker",
  "idle-timeout",
  "connect-timeout",
  "output-overflow",
  "frame-too-large",
  "protocol-error",
  "drain",
  "tls-error",
  "certificate-revoked",
  "handler-fault"
]

/** How long a protocol may take to answer who a peer says it is: thousands may come at once. */
const answerTimeoutMs = 60_000

const crowdedConnectionsMin = 512

const saturatedBytesMin = 64 * 1024

const expire = (connection: StreamConnection): void => {
  if (connection.state >= closing) connection.destroy(connection.reasonGiven())
  else if (!connection.isEstablished) connection.close("connect-timeout")
  else if (connection.handler.onIdle === undefined) connection.close("idle-timeout")
  else connection.handler.onIdle()
}

const dismiss = (connection: StreamConnection): void => {
  if (connection.state === open) connection.handler.onShutdown()
  connection.close("drain")
}

export class ConnectionHome implements ConnectionHost {
  readonly transport: TransportKind
  outputBytesMax: number
  private connectTimeoutMs: number
  readonly receivedBytes: Counter
  readonly sentBytes: Counter
  readonly connections = new ConnectionSet<StreamConnection>()
  readonly deadlines = new ConnectionDeadlines<StreamConnection>({
    timeoutMsOf: (connection) => this.timeoutMsOf(connection),
    expire,
    later: (task) => this.flush.later(task)
  })
  readonly memoryPools: ReadonlyArray<AccountPool>
  /** Links between nodes have no budget, and are never slowed. */
  readonly memoryBudget: Budget
  private readonly intakeLine: IntakeLine
  private readonly output: Allowance
  readonly input = new InputLine(
    (run) => this.flush.later(run),
    () => this.flush.work.nowMs()
  )
  shuttingDown = false
  private readonly newcomers = new NewcomerTurns((run) => this.flush.later(run))
  private readonly accepted: Counter
  private readonly closedByReason = new Map<CloseReason, Counter>()
  private whenEmpty: (() => void) | undefined = undefined
  private emptyTimer: ReturnType<typeof setTimeout> | undefined = undefined
  private newestId = 0
  /** Connections up to this id are dismissed, although `dismissAll` may not have reached them yet. */
  private dismissedId = 0

  constructor(
    readonly kind: AnyTransportKind,
    private readonly options: ConnectionOptions,
    readonly flush: TickFlush,
    private readonly acceptor: ConnectionAcceptor,
    meters: MetersService,
    /** Told when a handler threw while it took a chunk; the connection is destroyed after it. */
    readonly onHandlerFault: (error: unknown, connection: StreamConnection) => void,
    { memory, memoryBudget = noBudget }: { readonly memory?: AccountPool; readonly memoryBudget?: Budget } = {}
  ) {
    this.transport = transportKindOf(kind)
    this.memoryPools = memory === undefined ? [] : [memory]
    this.memoryBudget = memoryBudget
    this.intakeLine = intakeLineOf(memoryBudget)
    this.output = memoryBudget.of.connectionOutput
    this.outputBytesMax = options.outputBytesMax
    this.connectTimeoutMs = options.connectTimeoutMs
    const transport = { transport: kind }
    this.accepted = meters.counter("effectmq_connections_accepted_total", "Accepted connections", transport)
    this.receivedBytes = meters.counter("effectmq_network_received_bytes_total", "Bytes received", transport)
    this.sentBytes = meters.counter("effectmq_network_sent_bytes_total", "Bytes sent", transport)
    for (const reason of closeReasons)
      this.closedByReason.set(reason, meters.counter("effectmq_connections_closed_total", "Closed connections", { reason }))
  }

  get highWaterMarkBytes(): number {
    return this.options.highWaterMarkBytes
  }

  /** Unsent output above which a connection is saturated. While memory is short, a client that does not read gets little more. */
  get saturatedBytes(): number {
    return Math.min(this.highWaterMarkBytes, Math.max(saturatedBytesMin, this.output.bytesMax))
  }

  get lowWaterMarkBytes(): number {
    return Math.min(this.options.lowWaterMarkBytes, Math.max(saturatedBytesMin, this.output.bytesMax) / 4)
  }

  /** For a socket that has just been accepted. */
  limitSystemBuffers(socket: object): void {
    this.memoryBudget.clients.sockets?.limitBuffers(socket)
  }

  noteSending(bytes: number): void {
    this.sentBytes.value += bytes
  }

  /** While memory is short, the system must not keep the output that a client has not read. */
  beforeAbort(connection: StreamConnection, carrier: Carrier<StreamConnection>): void {
    const { clients, measured } = this.memoryBudget
    if (measured.stage === memoryStage.normal || connection.bufferedBytes() === 0) return
    const socket = carrier.systemSocket?.(connection)
    if (socket !== undefined) clients.sockets?.discardOutput(socket)
  }

  noteReceived(connection: StreamConnection, bytes: number): void {
    this.receivedBytes.value += bytes
    noteAllocated(bytes)
    const { intakeLine, memoryBudget } = this
    if (!memoryBudget.intake.isLimited || !intakeLine.received(connection, bytes, connection.budget.tenant)) return
    if (connection.state === open) turnAwaySenders(memoryBudget, this.connections, this.flush.work.nowMs())
    // A closing connection cannot be paused, and dropping its input would cause one garbage collection after another.
    else if (isSpareLow(memoryBudget) && connection.bufferedBytes() === 0) connection.destroy(connection.reasonGiven())
  }

  /** The clients that may be shed to free memory. */
  *[Symbol.iterator](): Generator<MemoryConsumer> {
    for (const connection of this.connections) if (connection.state === open) yield connection.budget
  }

  /** Only a crowded listener postpones input and output, so the links between nodes do not wait behind a fleet of clients. */
  get isCrowded(): boolean {
    return this.connections.size >= crowdedConnectionsMin
  }

  configure({ connectTimeoutMs, outputBytesMax }: Pick<ConnectionOptions, "connectTimeoutMs" | "outputBytesMax">): void {
    this.connectTimeoutMs = connectTimeoutMs
    this.outputBytesMax = Math.max(this.outputBytesMax, outputBytesMax)
  }

  /** Makes the connection and its protocol's handler. Nothing may be received before this returns. */
  accept(
    carrier: Carrier<StreamConnection>,
    socket: unknown,
    peer: PeerAddress,
    certificate: PeerCertificate | undefined
  ): StreamConnection {
    this.accepted.value += 1
    return this.adopt(carrier, socket, peer, certificate, this.acceptor)
  }

  /** `accept` without the count, which a connection from another process already has. */
  adopt(
    carrier: Carrier<StreamConnection>,
    socket: unknown,
    peer: PeerAddress,
    certificate: PeerCertificate | undefined,
    acceptor: ConnectionAcceptor
  ): StreamConnection {
    const connection = new StreamConnection(carrier, socket, this, peer, certificate)
    // `noBudget` outlives every node, so it must not keep a listener in memory.
    if (this.memoryBudget !== noBudget) this.memoryBudget.clients.consumers.add(this)
    this.connections.add(connection)
    this.newestId = connection.id
    this.deadlines.watch(connection)
    connection.handler = acceptor(connection)
    return connection
  }

  /** Whether a chunk is handled now. If not, the connection is paused, and the carrier keeps the chunk. */
  hasTurn(connection: StreamConnection): boolean {
    return connection.isEstablished || connection.state >= closing || this.newcomers.admits(connection)
  }

  onConnectionClosed(connection: StreamConnection, reason: CloseReason): void {
    this.connections.delete(connection)
    this.deadlines.forget(connection)
    const counter = this.closedByReason.get(reason)
    if (counter !== undefined) counter.value += 1
    if (connection.pauseBits !== 0) this.intakeLine.forget(connection)
    if (this.connections.size > 0) return
    this.memoryBudget.clients.consumers.delete(this)
    this.whenEmpty?.()
  }

  /** @param nowMs whole milliseconds of a clock that does not jump */
  scan(nowMs: number): void {
    this.deadlines.scan(nowMs)
  }

  private timeoutMsOf({ idleTimeoutMs, isAnswering, isEstablished, pauseBits, state }: StreamConnection): number {
    if (state >= closing) return this.options.closeTimeoutMs
    if (isEstablished) return idleTimeoutMs > 0 ? idleTimeoutMs : Number.POSITIVE_INFINITY
    return isAnswering || (pauseBits & waitsInLine) !== 0 ? answerTimeoutMs : this.connectTimeoutMs
  }

  /** Tells every handler that the node stops, in steps, and no more comes in. The time of `whenEmptyOrAfter` counts from the last step. */
  beginShutdown(): void {
    this.shuttingDown = true
    const later = (step: () => void) => {
      this.emptyTimer?.refresh()
      this.flush.later(step)
    }
    endInSteps(this.connections, (connection) => connection.onShutdown(), later)
  }

  /**
   * Has every handler say goodbye as at a shutdown, and closes the connections without waiting for the peers' answers. That happens in
   * steps, but no handler gets further input, not even that which waits in the line.
   */
  dismissAll(): void {
    this.dismissedId = this.newestId
    this.endAll((connection) => this.closeIfDismissed(connection))
  }

  closeIfDismissed(connection: StreamConnection): void {
    if (connection.id <= this.dismissedId) dismiss(connection)
  }

  destroyAll(): void {
    this.endAll((connection) => connection.destroy("drain"))
  }

  /** Calls `end` for every connection, in steps. */
  endAll(end: (connection: StreamConnection) => void): void {
    endInSteps(this.connections, end, (step) => this.flush.later(step))
  }

  /** Calls back once: when there are no connections, perhaps at once, or after the time, where one is given. */
  whenEmptyOrAfter(timeoutMs: number | undefined, done: () => void): void {
    if (this.connections.size === 0) {
      done()
      return
    }
    this.emptyTimer = timeoutMs === undefined ? undefined : setTimeout(() => this.whenEmpty?.(), timeoutMs)
    this.whenEmpty = () => {
      this.whenEmpty = undefined
      clearTimeout(this.emptyTimer)
      this.emptyTimer = undefined
      done()
    }
  }
}
