/**
 * Carries many links over one connection between two nodes, so that their frames share system calls and signs of life.
 *
 * Invariants
 * - The frames of a link arrive in order, and before its end.
 * - While the connection is saturated, frames wait in their links, which then take turns. So a bulk transfer cannot starve other links.
 */
import { Buffer } from "node:buffer"
import {
  type NodeLink,
  type NodeLinkAcceptor,
  type NodeLinkHandler,
  nodeFrameBytesMax
} from "@effectmq/network/nodes/NodeTransport"
import { SharedFrame } from "@effectmq/schemas/rpc/GroupLink"

const copiedBytesMax = 4096
const saturatedBytes = 256 * 1024
/** Only a sender that ignores `saturated` gets there. */
const waitingBytesMax = 4 * nodeFrameBytesMax
const noBytes = Buffer.alloc(0)

const frameOf = (kind: number, number: number, body: Uint8Array): Buffer => {
  let headerBytes = 2
  for (let left = number; left > 127; left = Math.floor(left / 128)) headerBytes++
  const frame = Buffer.allocUnsafe(headerBytes + body.length)
  frame[0] = kind
  for (let at = 1, left = number; at < headerBytes; at++, left = Math.floor(left / 128)) {
    frame[at] = (left % 128) | (left > 127 ? 128 : 0)
  }
  frame.set(body, headerBytes)
  return frame
}

class SharedLink implements NodeLink {
  handler: NodeLinkHandler | undefined
  readonly waiting: Array<Uint8Array> = []
  waitingBytes = 0
  closeReason: string | undefined

  constructor(
    readonly number: number,
    readonly peerNodeId: number,
    readonly peerAddress: string,
    private readonly connection: SharedConnection
  ) {}

  get saturated(): boolean {
    return this.waitingBytes >= saturatedBytes
  }

  send(frame: Uint8Array): void {
    if (this.closeReason === undefined) this.connection.send(this, frame)
  }

  close(reason: string): void {
    if (this.closeReason === undefined) this.connection.closeLink(this, reason)
  }
}

export class SharedConnection implements NodeLinkHandler {
  isClosed = false
  private readonly linksByNumber = new Map<number, SharedLink>()
  /** Links with frames that wait, in the order of their turns. */
  private readonly turns = new Set<SharedLink>()
  private lastNumber = 0
  /** The number of the link whose frame comes next. */
  private announced: number | undefined

  constructor(
    private readonly carrier: NodeLink,
    /** Takes the links that the other node opens. undefined on the node that made the connection. */
    private readonly acceptor?: NodeLinkAcceptor
  ) {}

  open(acceptor: NodeLinkAcceptor): void {
    this.carrier.send(frameOf(SharedFrame.open, ++this.lastNumber, noBytes))
    this.add(this.lastNumber, acceptor)
  }

  /** Ends all links without waiting for the other node, which may hang. */
  close(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.carrier.close(reason)
    for (const link of this.linksByNumber.values()) link.closeReason = reason
    setImmediate(() => this.onClose(reason))
  }

  send(link: SharedLink, frame: Uint8Array): void {
    if (link.waiting.length === 0 && !this.carrier.saturated) return this.write(link, frame)
    if (link.waitingBytes > waitingBytesMax) return this.closeLink(link, "the other node is not reading")
    link.waiting.push(frame)
    link.waitingBytes += frame.length
    this.turns.add(link)
  }

  closeLink(link: SharedLink, reason: string): void {
    link.closeReason = reason
    this.linksByNumber.delete(link.number)
    // A short last message still goes out. A backlog is of no use to a link that ends.
    if (link.saturated) link.waiting.length = 0
    if (link.waiting.length === 0) this.writeClose(link, reason)
    setImmediate(() => link.handler?.onClose(reason))
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    const { announced } = this
    if (announced !== undefined) {
      this.announced = undefined
      this.linksByNumber.get(announced)?.handler?.onFrame(frame)
      return
    }
    let number = 0
    let at = 1
    for (let weight = 1; at < frame.length; weight *= 128) {
      const byte = frame[at++] as number
      number += (byte & 127) * weight
      if (byte < 128) break
    }
    const link = this.linksByNumber.get(number)
    if (frame[0] === SharedFrame.data) link?.handler?.onFrame(frame.subarray(at))
    else if (frame[0] === SharedFrame.dataFollows) this.announced = number
    else if (frame[0] === SharedFrame.close) this.closedByOther(link, Buffer.from(frame.subarray(at)).toString())
    else if (frame[0] === SharedFrame.open && this.acceptor !== undefined && link === undefined) this.add(number, this.acceptor)
    else this.close("a frame of a shared connection cannot be read")
  }

  onDrain(): void {
    for (const link of this.turns) {
      if (this.carrier.saturated) return
      const { closeReason, saturated } = link
      this.turns.delete(link)
      for (let bytes = 0; bytes < saturatedBytes && link.waiting.length > 0;) {
        const frame = link.waiting.shift() as Uint8Array
        link.waitingBytes -= frame.length
        bytes += frame.length
        this.write(link, frame)
      }
      if (link.waiting.length > 0) this.turns.add(link)
      else if (closeReason !== undefined) this.writeClose(link, closeReason)
      if (closeReason === undefined && saturated && !link.saturated) link.handler?.onDrain?.()
    }
  }

  onClose(reason: string): void {
    this.isClosed = true
    this.turns.clear()
    const links = [...this.linksByNumber.values()]
    this.linksByNumber.clear()
    for (const link of links) link.closeReason = reason
    for (const link of links) link.handler?.onClose(reason)
  }

  private add(number: number, acceptor: NodeLinkAcceptor): void {
    const link = new SharedLink(number, this.carrier.peerNodeId, this.carrier.peerAddress, this)
    this.linksByNumber.set(number, link)
    link.handler = acceptor(link)
  }

  private closedByOther(link: SharedLink | undefined, reason: string): void {
    if (link === undefined) return
    link.closeReason = reason
    this.linksByNumber.delete(link.number)
    this.turns.delete(link)
    link.handler?.onClose(reason)
  }

  private write({ number }: SharedLink, frame: Uint8Array): void {
    if (frame.length <= copiedBytesMax) return this.carrier.send(frameOf(SharedFrame.data, number, frame))
    this.carrier.send(frameOf(SharedFrame.dataFollows, number, noBytes))
    this.carrier.send(frame)
  }

  private writeClose(link: SharedLink, reason: string): void {
    this.turns.delete(link)
    this.carrier.send(frameOf(SharedFrame.close, link.number, Buffer.from(reason)))
  }
}
