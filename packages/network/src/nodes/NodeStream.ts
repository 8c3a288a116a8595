/**
 * The stream that carries bulk data between nodes or shard groups: ordered messages of any size in both directions, with credit.
 *
 * Invariants
 * - `send` never refuses. A sender that stops while `saturated` has at most a window and one message with the receiver, so short control messages can always follow.
 * - The receiver gives credit for a message when `onFrame` returns, or when it releases one that it holds, in the order of the messages.
 */
import { Buffer } from "node:buffer"
import {
  StreamControl,
  streamMark,
  streamMessageBytesMax,
  streamOverheadBytes,
  streamWindowBytes
} from "@effectmq/schemas/rpc/StreamFrames"
import type { NodeLink, NodeLinkAcceptor, NodeLinkHandler } from "./NodeTransport.js"

const pieceBytes = 8 * 1024 * 1024
const creditBytes = streamWindowBytes / 8
/** Of what the link has not taken. Only a sender that ignores `saturated` gets there. */
const unsentBytesMax = 2 * streamMessageBytesMax

const control = (kind: number, value: number, valueBytes: number): Buffer => {
  const frame = Buffer.allocUnsafe(2 + valueBytes)
  frame[0] = streamMark
  frame[1] = kind
  frame.writeUIntBE(value, 2, valueBytes)
  return frame
}

interface Held {
  readonly number: number
  /** Of the messages before it. */
  readonly bytesBefore: number
  isReleased: boolean
}

/** The stream to its user, and the handler of the link that carries it. */
export class NodeStream implements NodeLink, NodeLinkHandler {
  readonly peerNodeId: number
  readonly peerAddress: string
  private readonly handler: NodeLinkHandler
  private isClosed = false

  private unsent: Array<Uint8Array> = []
  private unsentBytes = 0
  /** Of the messages after number `credited`. */
  private readonly sizes: Array<number> = []
  private credited = 0
  private uncreditedBytes = 0

  private pieces: Array<Uint8Array> = []
  private missingBytes = 0
  private received = 0
  private receivedBytes = 0
  private currentBytes = 0
  private reportedBytes = 0
  private readonly held: Array<Held> = []

  constructor(
    private readonly link: NodeLink,
    acceptor: (stream: NodeStream) => NodeLinkHandler
  ) {
    this.peerNodeId = link.peerNodeId
    this.peerAddress = link.peerAddress
    this.handler = acceptor(this)
  }

  get saturated(): boolean {
    return this.uncreditedBytes >= streamWindowBytes || this.unsent.length > 0 || this.link.saturated
  }

  /** The message must not change afterwards. */
  send(message: Uint8Array): void {
    if (this.isClosed) return
    const { length } = message
    if (length > streamMessageBytesMax || this.unsentBytes > unsentBytesMax) return this.close("too much is sent at once")
    this.sizes.push(length + streamOverheadBytes)
    this.uncreditedBytes += length + streamOverheadBytes
    if (length > 0 && length <= pieceBytes && message[0] !== streamMark) return this.write(message)
    this.write(control(StreamControl.announcement, length, 4))
    for (let at = 0; at < length; at += pieceBytes) this.write(message.subarray(at, at + pieceBytes))
  }

  /** Within `onFrame`: this message and those behind it get no credit until the returned function is called. */
  hold(): () => void {
    const held = { number: this.received, bytesBefore: this.receivedBytes - this.currentBytes, isReleased: false }
    this.held.push(held)
    return () => {
      held.isReleased = true
      while (this.held[0]?.isReleased === true) this.held.shift()
      this.giveCredit()
    }
  }

  /** Nothing is received after it. */
  close(reason: string): void {
    this.end()
    this.link.close(reason)
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    if (this.missingBytes > 0) {
      this.pieces.push(frame)
      this.missingBytes -= frame.length
      if (this.missingBytes < 0) this.close("a message is longer than announced")
      else if (this.missingBytes === 0) this.deliver(Buffer.concat(this.pieces.splice(0)))
    } else if (frame[0] === streamMark) this.onControl(Buffer.from(frame.buffer, frame.byteOffset, frame.length))
    else this.deliver(frame)
  }

  onDrain(): void {
    let count = 0
    for (const frame of this.unsent) {
      if (this.link.saturated) break
      this.link.send(frame)
      this.unsentBytes -= frame.length
      count++
    }
    if (count > 0) this.unsent.splice(0, count)
    if (!this.saturated && !this.isClosed) this.handler.onDrain?.()
  }

  onClose(reason: string): void {
    this.end()
    this.handler.onClose(reason)
  }

  private end(): void {
    this.isClosed = true
    this.unsent = []
    this.pieces = []
  }

  private write(frame: Uint8Array): void {
    if (this.unsent.length === 0 && !this.link.saturated) return this.link.send(frame)
    this.unsent.push(frame)
    this.unsentBytes += frame.length
  }

  private onControl(frame: Buffer): void {
    if (frame[1] === StreamControl.credit && frame.length === 8) return this.onCredit(frame.readUIntBE(2, 6))
    if (frame[1] !== StreamControl.announcement || frame.length !== 6) return this.close("a frame of a stream cannot be read")
    this.missingBytes = frame.readUInt32BE(2)
    if (this.missingBytes > streamMessageBytesMax) this.close(`a message has at most ${streamMessageBytesMax} bytes`)
    else if (this.missingBytes === 0) this.deliver(Buffer.alloc(0))
  }

  private onCredit(number: number): void {
    const count = number - this.credited
    if (count < 0 || count > this.sizes.length) return this.close(`credit for message ${number}, which is out of sequence`)
    const { saturated } = this
    this.credited = number
    for (const size of this.sizes.splice(0, count)) this.uncreditedBytes -= size
    if (saturated && !this.saturated) this.handler.onDrain?.()
  }

  private deliver(message: Uint8Array): void {
    this.received++
    this.currentBytes = message.length + streamOverheadBytes
    this.receivedBytes += this.currentBytes
    this.handler.onFrame(message)
    this.giveCredit()
  }

  private giveCredit(): void {
    const [first] = this.held
    const doneBytes = first?.bytesBefore ?? this.receivedBytes
    if (doneBytes - this.reportedBytes < creditBytes || this.isClosed) return
    this.reportedBytes = doneBytes
    this.write(control(StreamControl.credit, first === undefined ? this.received : first.number - 1, 6))
  }
}

/** For `accept` and `connect` of a `NodeTransport`; both sides of a channel must use it. */
export const streamed =
  (acceptor: (stream: NodeStream) => NodeLinkHandler): NodeLinkAcceptor =>
  (link) =>
    new NodeStream(link, acceptor)
