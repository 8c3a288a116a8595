/**
 * Keeps a new link from its acceptor until the node at the other end has been checked. Frames that arrive meanwhile wait here.
 */
import {
  type NodeLink,
  type NodeLinkAcceptor,
  type NodeLinkHandler,
  nodeFrameBytesMax
} from "@effectmq/network/nodes/NodeTransport"

const waitingBytesMax = 2 * nodeFrameBytesMax

export class HeldLink implements NodeLinkHandler {
  private handler: NodeLinkHandler | undefined
  private readonly waiting: Array<Uint8Array> = []
  private waitingBytes = 0
  private isClosed = false

  constructor(readonly link: NodeLink) {}

  /** Returns false, without calling the acceptor, if the link has ended. */
  release(acceptor: NodeLinkAcceptor): boolean {
    if (this.isClosed) return false
    this.handler = acceptor(this.link)
    for (const frame of this.waiting.splice(0)) this.handler.onFrame(frame)
    return true
  }

  onFrame(frame: Uint8Array): void {
    if (this.handler !== undefined) return this.handler.onFrame(frame)
    if (this.isClosed) return
    this.waiting.push(frame)
    this.waitingBytes += frame.length
    if (this.waitingBytes <= waitingBytesMax) return
    this.isClosed = true
    this.link.close("too much has arrived before generations were compared")
  }

  onDrain(): void {
    this.handler?.onDrain?.()
  }

  onClose(reason: string): void {
    this.isClosed = true
    this.handler?.onClose(reason)
  }
}
