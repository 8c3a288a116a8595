/**
 * One session [AMQP-1.0 2.5]: its windows, its links by handle, and the deliveries that are open in both directions.
 *
 * The broker answers on the client's channel number and handles. A link or session that the broker ends keeps its number until the client
 * has ended it too, and frames for it are passed over meanwhile.
 */
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { Delivery } from "@effectmq/queues/Queue"
import type { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { afterCancels, remoteAutoDeleteQueues } from "../cluster/afterCancels.js"
import type { HostClient } from "../connections/HostClient.js"
import { channelClosed } from "../events/clientLifecycle.js"
import { Amqp10Error, asAmqp10Error } from "../codec/amqp10/Amqp10Error.js"
import { type Composite, composite, type FieldsOf } from "../codec/amqp10/Composite.js"
import { type DispositionFields, type TransferFields, writeAccepted } from "../codec/amqp10/Transfer.js"
import type { Value } from "../codec/amqp10/Value.js"
import { consumersMaxOf } from "../limits.js"
import { limits } from "../codec/amqp10/limits.js"
import { attachLink, refusalOf } from "./links/attachLink.js"
import { ConsumerLink } from "./links/ConsumerLink.js"
import { IncomingLink } from "./links/IncomingLink.js"
import type { ReplyLink } from "./links/ReplyLink.js"
import { failTransactionOf, type Sender, type Sent } from "./OpenTransaction.js"
import type { Link, LinkSession, Peer } from "./Peer.js"
import { SentDeliveries } from "./SentDeliveries.js"
import { TransferWriter } from "./TransferWriter.js"

const outgoingWindow = 0x7fffffff
/** What a link draws on the memory budget. It keeps parts of its attach, such as its name and filters, so a larger one costs more. */
const linkBytes = 1024
const usualAttachBytes = 256
const decodedFactor = 32

export interface SessionPeer extends Peer {
  /** Links that were told that there is no room. */
  readonly stalled: Set<Link>
  readonly isFull: boolean
  readonly isClosed: boolean
  resumeStalled(): void
  failConnection(error: Amqp10Error): void
}

export class Session implements LinkSession {
  isEnded = false
  /** undefined: the broker has detached it, and the client not yet. */
  readonly linksByHandle = new Map<number, Link | undefined>()
  readonly managementByName = new Map<string, ReplyLink>()
  readonly sent: SentDeliveries
  private readonly writer: TransferWriter
  /** Links that wait for the window. */
  private readonly stalled = new Set<Link>()
  private readonly heldBytesByHandle = new Map<number, number>()
  private nextIncomingId: number
  private incomingWindow: number = limits.sessionWindow
  /** Accepted in this turn and not told yet; -1: none. */
  private acceptedFirst = -1
  private acceptedLast = -1
  private isTellDue = false
  /** The value that the client was told. It stays when the setting changes. */
  private readonly handleMax: number

  constructor(
    readonly peer: SessionPeer,
    readonly client: HostClient,
    readonly channel: number,
    begin: Composite<"begin">
  ) {
    this.nextIncomingId = begin.nextOutgoingId
    this.writer = new TransferWriter(peer, channel, begin.incomingWindow)
    this.sent = new SentDeliveries(peer, (performative) => this.send(performative))
    this.handleMax = consumersMaxOf(peer.context.options) - 1
    const { handleMax, incomingWindow } = this
    this.send(composite("begin", { remoteChannel: channel, nextOutgoingId: 0, incomingWindow, outgoingWindow, handleMax }))
  }

  get links(): ReadonlyArray<Link> {
    return [...this.linksByHandle.values()].filter((link) => link !== undefined)
  }

  get hasOpenConfirms(): boolean {
    return this.links.some((link) => link instanceof IncomingLink && link.openCount > 0)
  }

  /** The node stops. Only the links on which the client sends stay open. */
  stopReceiving(): void {
    this.tellAccepted()
    for (const link of this.links) if (!(link instanceof IncomingLink)) this.endLink(link, false)
  }

  /** The queues that `afterCancels` waits for when these links end. */
  remoteAutoDeleteQueues(links = this.links): ReadonlyArray<RemoteQueue> {
    const consumers = links.filter((link) => link instanceof ConsumerLink)
    return remoteAutoDeleteQueues(this.client.host, consumers)
  }

  onAttach(attach: Composite<"attach">, sizeBytes: number): void {
    const { handle } = attach
    const { linksByHandle, peer } = this
    if (linksByHandle.has(handle)) throw new Amqp10Error("amqp:session:handle-in-use", `handle ${handle} is in use`, "session")
    if (handle > this.handleMax)
      throw new Amqp10Error(
        "amqp:connection:framing-error",
        `handle ${handle} is above handle-max: see amqp.consumersPerConnectionMax`,
        "connection"
      )
    // Refused links count too: each keeps its handle until the client detaches it.
    const linksMax = consumersMaxOf(peer.context.options)
    if (peer.linkCount >= linksMax) {
      const why = `the limit of ${linksMax} links on a connection is reached: see amqp.consumersPerConnectionMax`
      throw new Amqp10Error("amqp:resource-limit-exceeded", why, "session")
    }
    const heldBytes = linkBytes + decodedFactor * Math.max(0, sizeBytes - usualAttachBytes)
    peer.takeMemory(heldBytes)
    this.heldBytesByHandle.set(handle, heldBytes)
    linksByHandle.set(handle, undefined)
    peer.linkCount++
    peer.hold()
    attachLink(this, attach, (result) => {
      if (result instanceof Amqp10Error) {
        this.send(refusalOf(attach))
        if (!this.isEnded) this.detach(handle, result)
      } else if (this.isEnded) result.link.end(false)
      else {
        linksByHandle.set(handle, result.link)
        this.send(result.answer)
        result.link.start()
      }
      peer.release()
    })
  }

  onDetach({ closed, handle }: Composite<"detach">): void {
    const link = this.linkAt(handle)
    this.linksByHandle.delete(handle)
    this.peer.linkCount--
    this.giveMemory(handle)
    if (link === undefined) return
    const ending = this.remoteAutoDeleteQueues([link])
    this.endLink(link, false)
    afterCancels(this.peer, ending, () => this.send(composite("detach", { handle, closed })))
    this.resumeStalled()
  }

  onFlow(flow: Composite<"flow">): void {
    const link = flow.handle === undefined ? undefined : this.linkAt(flow.handle)
    this.writer.onFlow(flow.nextIncomingId ?? 0, flow.incomingWindow)
    try {
      link?.onFlow(flow)
    } catch (error) {
      this.fail(link as Link, error)
    }
    if (flow.handle === undefined && flow.echo) this.sendFlow()
    this.resumeStalled()
  }

  onTransfer(transfer: TransferFields, bytes: Buffer, start: number, end: number): void {
    this.nextIncomingId = (this.nextIncomingId + 1) >>> 0
    this.incomingWindow--
    let link: Link | undefined
    try {
      link = this.linkAt(transfer.handle)
      if (link instanceof IncomingLink) link.onTransfer(transfer, bytes, start, end)
      else if (link !== undefined) throw new Amqp10Error("amqp:illegal-state", "a transfer from the receiver of a link")
    } catch (error) {
      this.fail(link as Link, error)
    }
    if (link === undefined || link.isEnded) failTransactionOf(this.peer.transactionsById, transfer.state)
    if (this.incomingWindow <= limits.sessionWindow / 2) this.sendFlow()
  }

  /** A sender's disposition settles what the broker has forgotten already. */
  onDisposition(disposition: DispositionFields): void {
    if (!disposition.isReceiver) return
    const wasAtLimit = this.peer.unsettledCount >= this.peer.unsettledMax
    this.sent.dispose(disposition)
    if (wasAtLimit) this.peer.resumeStalled()
  }

  hasRoom(link: Link): boolean {
    if (!this.writer.hasRoom) this.stalled.add(link)
    else if (this.peer.isFull) this.peer.stalled.add(link)
    else return true
    return false
  }

  isSending(link: Link): boolean {
    if (this.writer.sendingLink !== link) return false
    this.stalled.add(link)
    return true
  }

  transmit(link: Link, head: ByteWriter, bytes: Buffer, start: number, end: number, tail: Buffer, settled: boolean): number {
    return this.writer.write(link, head, bytes, start, end, tail, settled)
  }

  awaitOutcome(deliveryId: number, delivery: Delivery, sender: Sender): void {
    this.sent.add(deliveryId, delivery, sender)
  }

  takeSent(sender: Sender): ReadonlyArray<Sent> {
    return this.sent.takeAllOf(sender)
  }

  accept(deliveryId: number): void {
    this.peer.context.counters.confirmedMessages++
    if (this.acceptedFirst < 0 || deliveryId !== this.acceptedLast + 1) {
      this.tellAccepted()
      this.acceptedFirst = deliveryId
    }
    this.acceptedLast = deliveryId
    if (this.isTellDue) return
    this.isTellDue = true
    this.peer.context.afterTick(this.tellAtEndOfTick)
  }

  send(performative: Value): void {
    if (this.isEnded) return
    this.tellAccepted()
    this.peer.send(this.channel, performative)
  }

  sendFlow(ofLink?: FieldsOf<"flow">): void {
    this.incomingWindow = limits.sessionWindow
    const { incomingWindow, nextIncomingId, writer } = this
    this.send(
      composite("flow", { nextIncomingId, incomingWindow, nextOutgoingId: writer.nextOutgoingId, outgoingWindow, ...ofLink })
    )
  }

  fail(link: Link, thrown: unknown): void {
    const error = asAmqp10Error(thrown)
    if (error.scope !== "link") return this.failSession(error)
    if (link.isEnded) return
    this.linksByHandle.set(link.handle, undefined)
    this.endLink(link, false)
    this.detach(link.handle, error)
    this.resumeStalled()
  }

  failSession(error: Amqp10Error): void {
    if (error.scope === "connection") return this.peer.failConnection(error)
    if (this.isEnded) return
    this.peer.context.counters.protocolErrors++
    this.peer.logError(error)
    this.end(false)
    this.peer.send(this.channel, composite("end", { error: error.value }))
  }

  reviewRights(): void {
    for (const link of this.links) {
      try {
        link.reviewRights()
      } catch (error) {
        this.fail(link, error)
      }
    }
  }

  /** `failed`: the client did not say goodbye. */
  end(failed: boolean): void {
    if (this.isEnded) return
    this.tellAccepted()
    this.isEnded = true
    for (const link of this.links) this.endLink(link, failed)
    this.peer.linkCount -= this.linksByHandle.size
    this.linksByHandle.clear()
    for (const handle of this.heldBytesByHandle.keys()) this.giveMemory(handle)
    channelClosed(this.peer, this.channel)
  }

  private giveMemory(handle: number): void {
    this.peer.budget.memory.give(this.heldBytesByHandle.get(handle) ?? 0)
    this.heldBytesByHandle.delete(handle)
  }

  private linkAt(handle: number): Link | undefined {
    const link = this.linksByHandle.get(handle)
    if (link !== undefined || this.linksByHandle.has(handle)) return link
    throw new Amqp10Error("amqp:session:unattached-handle", `handle ${handle} is not attached`, "session")
  }

  private endLink(link: Link, failed: boolean): void {
    if (link.isEnded) return
    link.end(failed)
    this.writer.forget(link)
    this.stalled.delete(link)
    this.peer.stalled.delete(link)
  }

  private detach(handle: number, error: Amqp10Error): void {
    this.peer.context.counters.protocolErrors++
    this.peer.logError(error)
    this.send(composite("detach", { handle, closed: true, error: error.value }))
  }

  /** They queue behind those that wait for the connection, so that whoever was served longest ago comes first. */
  private resumeStalled(): void {
    const { peer, stalled, writer } = this
    if (writer.sendingLink !== undefined) return
    for (const link of stalled) peer.stalled.add(link)
    stalled.clear()
    peer.resumeStalled()
  }

  private tellAccepted(): void {
    if (this.acceptedFirst < 0 || this.peer.hasSentClose) return
    this.peer.context.counters.confirmed++
    writeAccepted(this.peer.output, this.channel, this.acceptedFirst, this.acceptedLast)
    this.acceptedFirst = -1
  }

  private readonly tellAtEndOfTick = (): void => {
    this.isTellDue = false
    if (this.isEnded) return
    this.tellAccepted()
    this.peer.output.flush()
  }
}
