/**
 * Makes the handshakes of one listener in a socket thread, with the same stages as the main thread. The main thread keeps the limits.
 */
import type { Socket } from "node:net"
import type { TicketSeed } from "@effectmq/schemas/rpc/TicketRpcs"
import type { RefusalReason } from "../../ConnectionLimits.js"
import type { Carrier, PeerAddress } from "../../connections/Carrier.js"
import type { PeerCertificate, TransportKind } from "../../connections/Connection.js"
import { AcceptGate, type Arrival } from "../../listeners/AcceptGate.js"
import { Admission } from "../../listeners/Admission.js"
import { type HandshakeStages, makeHandshakeStages } from "../../listeners/makeHandshakeStages.js"
import { chainOf } from "../../listeners/tls/ClientTrust.js"
import type { NoteToThread } from "../ThreadMessages.js"
import { ForwardedConnection, type ForwardingHome } from "./ForwardedConnection.js"

type ListenerNote = Extract<NoteToThread, { kind: "listener" }>

/** Passes a refusal to the main thread, which counts it and logs it. */
class ReportingGate extends AcceptGate {
  readonly connectionsByArrival = new WeakMap<PeerAddress, ForwardedConnection>()

  constructor(home: ForwardingHome, handshakeTimeoutMs: number) {
    const limits = { ...noLimits, connections: () => home.connections.size, memoryBudget: home.memoryBudget }
    super(new Admission(limits, undefined), noLimits, handshakeTimeoutMs, () => 0, Number.POSITIVE_INFINITY)
  }

  override refuseGently(arrival: Arrival, reason: RefusalReason, detail = ""): void {
    if (arrival.arriving) this.connectionsByArrival.get(arrival)?.report({ kind: "refused", reason, detail })
    super.refuseGently(arrival, reason, detail)
  }
}

const noLimits = { acquire: () => true, acquireAddress: () => true, release() {}, releaseAddress() {}, refused() {} }

export class WorkerListener {
  readonly gate: ReportingGate
  private readonly stages: HandshakeStages
  private readonly transport: TransportKind
  private lastArrivalMs = 0
  /** A private field, so that no error shows the seed or the key. */
  #note: ListenerNote

  constructor(
    private readonly home: ForwardingHome,
    note: ListenerNote
  ) {
    const { settings } = note
    this.#note = note
    this.transport = settings.ws === undefined ? "tls" : settings.tls === undefined ? "ws" : "wss"
    this.gate = new ReportingGate(home, settings.handshakeTimeoutMs)
    this.stages = makeHandshakeStages(settings, {
      home: { memoryBudget: home.memoryBudget, accept: this.onOpened },
      seeds: { current: () => this.seed(), nowMs: () => this.lastArrivalMs }
    })
  }

  change(note: ListenerNote): void {
    if (note === this.#note) return
    const { tls, ws } = note.settings
    this.#note = note
    if (tls !== undefined) this.stages.tls?.replace(tls.context)
    if (ws !== undefined && this.stages.webSocket !== undefined) this.stages.webSocket.messageBytesMax = ws.messageBytesMax
  }

  accept({ atMs, id, remoteAddress, unread }: Extract<NoteToThread, { kind: "arrive" }>, socket: Socket): void {
    this.lastArrivalMs = atMs
    const connection = new ForwardedConnection(id, this.home, this.transport)
    connection.awaitHandshake(socket)
    const arrival = this.gate.waitPlaced(socket, remoteAddress)
    this.gate.connectionsByArrival.set(arrival, connection)
    if (unread !== undefined) socket.pause().unshift(unread)
    this.stages.first(socket, arrival)
  }

  private seed(): TicketSeed {
    const { seed } = this.#note
    if (seed === undefined) throw new Error("a TLS listener has come without its ticket seed")
    return seed
  }

  private readonly onOpened = (
    carrier: Carrier<ForwardedConnection>,
    socket: unknown,
    peer: PeerAddress,
    certificate: PeerCertificate | undefined
  ): ForwardedConnection => {
    const connection = this.gate.connectionsByArrival.get(peer)
    if (connection === undefined) throw new Error("a handshake has ended for a socket that never arrived")
    connection.changeCarrier(carrier, socket)
    connection.report({
      kind: "opened",
      remoteAddress: peer.remoteAddress,
      certificate,
      chain: certificate && chainOf(certificate)
    })
    return connection
  }
}
