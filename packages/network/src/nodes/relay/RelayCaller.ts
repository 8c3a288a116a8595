/**
 * Client connections that this node has given to another one, all over one link. Bytes pass as they are; the protocol is spoken there.
 */
import type { CloseReason, Connection, ConnectionHandler } from "../../connections/Connection.js"
import {
  creditFrame,
  readRelayFrame,
  RelayKind,
  type RelayOpening,
  relayChannel,
  relayWindowBytes,
  textFrame
} from "./core/RelayFrame.js"
import { HeldInput } from "../../connections/HeldInput.js"
import type { NodeLinkHandler, NodeTarget, NodeTransportService } from "../NodeTransport.js"
import { closeReasonOf } from "./closeReasonOf.js"
import { DialedLink, type RunFork } from "../DialedLink.js"
import { endInSteps } from "../../pacing/endInSteps.js"
import { RelayOutput } from "./RelayOutput.js"

/** One bit of `Connection.pause`, above those of protocols. */
const pausedByRelay = 1 << 16

export interface PassedEvents {
  /** The other node has answered, or never will: the connection is ended then. */
  readonly answered: () => void
  /** As of `ConnectionHandler`. */
  readonly packetSizeAt?: ((written: Buffer, at: number) => number) | undefined
  /** Lets the other node hand the connection back. It returns the next handler, and calls `placed` once the client is served or gone. */
  readonly takeBack?: ((word: unknown, placed: () => void) => ConnectionHandler) | undefined
  /**
   * Returns the next handler if the other node stops or is lost before it has answered. That handler gets the client's first packet again.
   * A client that has sent more is ended instead, because the other node may have acted on it.
   */
  readonly retry?: (() => ConnectionHandler) | undefined
}

/** The client's end. */
class PassedConnection implements ConnectionHandler {
  readonly output: RelayOutput
  private isAnswered = false
  private isOver = false
  /** Given to the client since the last credit. */
  private taken = 0
  private isShuttingDown = false
  /** Set once the other node has recalled the connection. The first `unreadCount` chunks have come back from there. */
  private held: HeldInput | undefined
  private unreadCount = 0
  /** The client's first packet, as long as a retry is possible. */
  private firstPacket: Buffer | undefined
  private hasSent = false

  constructor(
    readonly client: Connection,
    private readonly number: number,
    private readonly caller: RelayCaller,
    private readonly events: PassedEvents
  ) {
    this.output = new RelayOutput(caller.link, number, () => client.resume(pausedByRelay))
  }

  onData(chunk: Buffer): void {
    const isFirstPacket = !this.hasSent && this.events.retry !== undefined && this.packetSizeAt(chunk, 0) === chunk.length
    this.firstPacket = isFirstPacket ? Buffer.from(chunk) : undefined
    this.hasSent = true
    if (this.held !== undefined) this.held.onData(chunk)
    else if (!this.output.write(chunk)) this.client.pause(pausedByRelay)
  }

  packetSizeAt(written: Buffer, at: number): number {
    return this.events.packetSizeAt?.(written, at) ?? 0
  }

  /** What the other node sends. */
  received(bytes: Buffer): void {
    this.firstPacket = undefined
    this.answered()
    this.client.writeShared(bytes)
    this.taken += bytes.length
    if (!this.client.saturated) this.giveCredit()
  }

  onDrain(): void {
    this.giveCredit()
  }

  private giveCredit(): void {
    if (this.isOver || this.taken < relayWindowBytes / 4) return
    this.caller.link.send(creditFrame(this.number, this.taken))
    this.taken = 0
  }

  recalled(): void {
    // After `shutdown`, the other node ends the connection itself.
    if (this.isShuttingDown || this.held !== undefined) return
    this.held = new HeldInput(this.client)
    this.output.flush()
    this.caller.link.send(textFrame(RelayKind.recall, this.number, ""))
  }

  unread(bytes: Buffer): void {
    this.held?.chunks.splice(this.unreadCount++, 0, Buffer.from(bytes))
  }

  handedBack(word: unknown): void {
    const { caller, events, held, number } = this
    const { takeBack } = events
    if (held === undefined || takeBack === undefined) return this.ended("protocol-error", true)
    caller.gone(number)
    this.client.resume(pausedByRelay)
    const placed = () => {
      caller.link.send(textFrame(RelayKind.close, number, ""))
      this.answered()
    }
    held.release(() => takeBack(word, placed))
  }

  /** The other node has ended it, or is gone. */
  ended(reason: CloseReason, atOnce: boolean): void {
    const { firstPacket } = this
    const mayRetry = !this.isOver && !this.isShuttingDown && this.held === undefined
    this.isOver = true
    this.answered()
    if (firstPacket !== undefined && mayRetry && (reason === "drain" || reason === "peer-reset")) this.retry(firstPacket)
    else if (this.held?.closeReason !== undefined) this.caller.gone(this.number)
    else if (atOnce) this.client.destroy(reason)
    else this.client.close(reason)
  }

  onClose(reason: CloseReason): void {
    if (this.held !== undefined && !this.isOver) return this.held.onClose(reason)
    if (!this.isOver) {
      // No credit reaches a connection that is gone.
      this.output.flush()
      this.output.end(textFrame(RelayKind.close, this.number, reason))
    }
    this.isOver = true
    this.answered()
    this.caller.gone(this.number)
  }

  onShutdown(): void {
    if (this.held !== undefined) return this.held.onShutdown()
    this.isShuttingDown = true
    this.output.flush()
    this.caller.link.send(textFrame(RelayKind.shutdown, this.number, ""))
  }

  private retry(firstPacket: Buffer): void {
    this.caller.gone(this.number)
    this.client.resume(pausedByRelay)
    const held = new HeldInput(this.client)
    held.onData(firstPacket)
    held.release(this.events.retry as () => ConnectionHandler)
  }

  private answered(): void {
    if (this.isAnswered) return
    this.isAnswered = true
    this.events.answered()
  }
}

export class RelayCaller implements NodeLinkHandler {
  readonly link: DialedLink
  private number = 0
  private readonly passedByNumber = new Map<number, PassedConnection>()

  constructor(transport: NodeTransportService, target: NodeTarget, run: RunFork) {
    this.link = new DialedLink(transport, target, relayChannel, this, run)
  }

  get size(): number {
    return this.passedByNumber.size
  }

  pass(client: Connection, opening: RelayOpening, first: ReadonlyArray<Buffer>, events: PassedEvents): ConnectionHandler {
    const number = ++this.number
    const passed = new PassedConnection(client, number, this, events)
    this.passedByNumber.set(number, passed)
    this.link.send(textFrame(RelayKind.open, number, JSON.stringify(opening)))
    for (const chunk of first) passed.onData(chunk)
    return passed
  }

  gone(number: number): void {
    this.passedByNumber.delete(number)
  }

  onFrame(bytes: Uint8Array): void {
    const frame = readRelayFrame(bytes)
    if (frame === undefined) return this.link.close("a frame of a relay that cannot be read")
    const passed = this.passedByNumber.get(frame.connection)
    // Its client has gone meanwhile.
    if (passed === undefined) return
    if (frame.kind === RelayKind.data) passed.received(frame.body)
    else if (frame.kind === RelayKind.credit) passed.output.credited(frame.body.readUInt32BE(0))
    else if (frame.kind === RelayKind.recall) passed.recalled()
    else if (frame.kind === RelayKind.unread) passed.unread(frame.body)
    else if (frame.kind === RelayKind.back) passed.handedBack(JSON.parse(frame.body.toString()))
    else passed.ended(closeReasonOf(frame.body.toString()), frame.kind === RelayKind.destroy)
  }

  onDrain(): void {
    for (const { output } of this.passedByNumber.values()) output.goOn()
  }

  onClose(): void {
    endInSteps(this.passedByNumber.values(), (passed) => passed.ended("peer-reset", true), setImmediate)
  }
}
