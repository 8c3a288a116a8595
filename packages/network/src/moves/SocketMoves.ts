/**
 * Moves plain TCP connections between the processes of one node.
 *
 * 1. The source stops reading, and sends an `offer` with the protocol's state.
 * 2. The target reserves all that the connection needs, and sends an `answer`.
 * 3. The source sends `commit` with the socket and its unread bytes, or `cancel`.
 *
 * Invariant: the source owns the socket and its unread bytes until it commits, and only the target owns them afterwards. A refusal or a
 * late answer therefore leaves the connection where it is.
 */
import { randomUUID } from "node:crypto"
import type { PeerAddress } from "../connections/Carrier.js"
import type { Connection, ConnectionAcceptor } from "../connections/Connection.js"
import { open } from "../connections/ConnectionState.js"
import { StreamConnection } from "../connections/StreamConnection.js"
import type { BoundListener } from "../listeners/Listener.js"
import { continueHandle, handleCarrier, suspendHandle, surrenderHandle } from "../sockets/HandleCarrier.js"
import type { TcpHandle } from "../sockets/TcpHandles.js"
import type { ProcessChannelService } from "./ProcessChannel.js"
import type { ReservedPlace } from "../listeners/reservePlace.js"

/** The protocol's side of a connection that is offered. Exactly one of `leave` and `stay` is called, after `offer` has returned. */
export interface Departure {
  /** Whether the offered state still describes the connection. */
  canLeave(): boolean
  /** Returns the input that the protocol has received and not handled. `onClose` follows at once. */
  leave(): Buffer
  stay(): void
}

/** What the protocol has reserved for an offered connection. Exactly one of the members is called. */
export interface Reservation {
  readonly accept: ConnectionAcceptor
  release(): void
}

export interface MovingProtocol<State> {
  readonly listeners: ReadonlyArray<BoundListener>
  /** Calls back once, with undefined to refuse the connection. */
  reserve(state: State, peer: PeerAddress, done: (reservation: Reservation | undefined) => void): void
}

interface Offer<State> {
  readonly is: "offer"
  readonly id: string
  readonly state: State
  readonly peer: PeerAddress
  /** The protocol's connections in the source process. */
  readonly connectionCount: number
}

interface Commit {
  readonly is: "commit"
  readonly id: string
  /** In base64: the input that the protocol has received, and the input behind it that only the carrier has read. */
  readonly unhandled: string
  readonly unread: string | undefined
  readonly receivedBytes: number
  readonly sentBytes: number
}

type Message<State> =
  | Offer<State>
  | Commit
  | { readonly is: "answer"; readonly id: string; readonly isAccepted: boolean }
  | { readonly is: "cancel"; readonly id: string }

interface Outgoing {
  readonly connection: StreamConnection
  readonly to: number
  readonly departure: Departure
  readonly timer: NodeJS.Timeout
}

interface Incoming {
  readonly place: ReservedPlace
  readonly timer: NodeJS.Timeout
  reservation?: Reservation
}

/** It is shorter than any idle timeout, because the source reads no heartbeats meanwhile. */
const answerMsMax = 1000
/** A reservation lasts so long only if its source has died. */
const reservedMsMax = 60_000
/** For each direction. Further connections stay where they are. */
const pendingMovesMax = 256
/** A process takes connections up to this multiple of the mean, so that one busy queue does not attract all parsing. */
const shareMax = 1.5
/** So many connections more are allowed, because the mean of a few says little. */
const shareSlack = 8

export class SocketMoves<State> {
  private readonly outgoingById = new Map<string, Outgoing>()
  private readonly incomingById = new Map<string, Incoming>()

  constructor(
    private readonly channel: ProcessChannelService,
    private readonly protocol: MovingProtocol<State>
  ) {
    channel.receive<Message<State>, TcpHandle>((from, message, handle) => this.received(from, message, handle))
  }

  /** Whether a connection that this process may have accepted is still to arrive. */
  get awaitsSockets(): boolean {
    return this.incomingById.size > 0
  }

  /** Returns false, and changes nothing, if the socket cannot move. Otherwise the caller must pause the connection at once. */
  offer(connection: Connection, to: number, state: State, departure: Departure): boolean {
    if (!(connection instanceof StreamConnection) || connection.carrier !== handleCarrier) return false
    if (this.outgoingById.size >= pendingMovesMax || !suspendHandle(connection)) return false
    const id = randomUUID()
    const { localAddress, localPort, remoteAddress, remotePort } = connection
    const peer = { localAddress, localPort, remoteAddress, remotePort }
    this.outgoingById.set(id, { connection, to, departure, timer: setTimeout(() => this.decide(id, false), answerMsMax) })
    this.send(to, { is: "offer", id, state, peer, connectionCount: this.connectionCount })
    return true
  }

  close(): void {
    this.channel.receive(undefined)
    for (const id of this.outgoingById.keys()) this.decide(id, false)
    for (const id of this.incomingById.keys()) this.release(id)
  }

  private get connectionCount(): number {
    return this.protocol.listeners.reduce((sum, listener) => sum + listener.connections(), 0)
  }

  private send(to: number, message: Message<State>, handle?: TcpHandle): void {
    this.channel.send(to, message, handle)
  }

  private received(from: number, message: Message<State>, handle: TcpHandle | undefined): void {
    if (message.is === "offer") this.consider(from, message)
    else if (message.is === "answer") this.decide(message.id, message.isAccepted)
    else if (message.is === "commit" && handle !== undefined) this.arrive(message, handle)
    else this.release(message.id)
  }

  private decide(id: string, isAccepted: boolean): void {
    const outgoing = this.outgoingById.get(id)
    if (outgoing === undefined) return
    this.outgoingById.delete(id)
    clearTimeout(outgoing.timer)
    if (isAccepted && this.commit(id, outgoing)) return
    this.send(outgoing.to, { is: "cancel", id })
    continueHandle(outgoing.connection)
    outgoing.departure.stay()
  }

  private commit(id: string, { connection, departure, to }: Outgoing): boolean {
    connection.handleWaitingInput()
    connection.flush()
    // A budget that yields may hold input.
    const isQuiet = connection.state === open && connection.bufferedBytes() === 0 && connection.budget.yields === 0
    if (!isQuiet || !departure.canLeave()) return false
    return surrenderHandle(connection, (handle, held) => {
      const { receivedBytes, sentBytes } = connection
      const unhandled = departure.leave().toString("base64")
      this.send(to, { is: "commit", id, unhandled, unread: held?.toString("base64"), receivedBytes, sentBytes }, handle)
    })
  }

  private consider(from: number, { connectionCount, id, peer, state }: Offer<State>): void {
    const answer = (isAccepted: boolean) => this.send(from, { is: "answer", id, isAccepted })
    const place = this.hasRoom(connectionCount) ? this.listenerOf(peer)?.reserve?.(peer) : undefined
    if (place === undefined) return answer(false)
    const incoming: Incoming = { place, timer: setTimeout(() => this.release(id), reservedMsMax) }
    this.incomingById.set(id, incoming)
    this.protocol.reserve(state, peer, (reservation) => {
      if (!this.incomingById.has(id)) return reservation?.release()
      if (reservation === undefined) this.release(id)
      else incoming.reservation = reservation
      answer(reservation !== undefined)
    })
  }

  /** The source stands for all other processes in the estimate of the mean. */
  private hasRoom(sourceCount: number): boolean {
    const { count } = this.channel
    const ownCount = this.connectionCount + this.incomingById.size
    const mean = (ownCount + (count - 1) * sourceCount) / count
    return this.incomingById.size < pendingMovesMax && ownCount < shareMax * mean + shareSlack
  }

  private listenerOf({ localAddress, localPort }: PeerAddress): BoundListener | undefined {
    const atPort = this.protocol.listeners.filter(({ port }) => port === localPort)
    return atPort.find(({ host }) => host === localAddress) ?? atPort[0]
  }

  private arrive({ id, receivedBytes, sentBytes, unhandled, unread }: Commit, handle: TcpHandle): void {
    const incoming = this.takeIncoming(id)
    if (incoming?.reservation === undefined) {
      incoming?.place.release()
      return handle.close()
    }
    const unreadBytes = unread === undefined ? undefined : Buffer.from(unread, "base64")
    const connection = incoming.place.take(handle, incoming.reservation.accept, unreadBytes)
    connection.receivedBytes += receivedBytes
    connection.sentBytes += sentBytes
    connection.runHandler(Buffer.from(unhandled, "base64"))
  }

  private release(id: string): void {
    const incoming = this.takeIncoming(id)
    incoming?.place.release()
    incoming?.reservation?.release()
  }

  private takeIncoming(id: string): Incoming | undefined {
    const incoming = this.incomingById.get(id)
    this.incomingById.delete(id)
    clearTimeout(incoming?.timer)
    return incoming
  }
}
