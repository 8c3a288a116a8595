/**
 * Messages of any size over a link between nodes. One that is larger than a piece is announced by a frame of a zero and its length.
 * Callers bound what they send by the other side's answers.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/NodeTransport"
import { entryFormat } from "@effectmq/schemas/journal/JournalEntry"
import { fromJson, toJson } from "./calls.js"

const pieceBytes = 8 * 1024 * 1024
const messageBytesMax = 512 * 1024 * 1024

export class MessageLink<Sent, Received> implements NodeLinkHandler {
  isClosed = false
  private readonly unsent: Array<Uint8Array> = []
  private pieces: Array<Uint8Array> = []
  private missingBytes = 0

  constructor(
    private readonly link: NodeLink,
    private readonly received: (message: Received | Buffer) => void,
    private readonly closed: () => void
  ) {}

  send(message: Sent | Buffer): void {
    if (this.isClosed) return
    const bytes = Buffer.isBuffer(message) ? message : toJson(message)
    if (bytes.length > pieceBytes) {
      const announcement = Buffer.alloc(5)
      announcement.writeUInt32BE(bytes.length, 1)
      this.unsent.push(announcement)
    }
    for (let at = 0; at < bytes.length; at += pieceBytes) this.unsent.push(bytes.subarray(at, at + pieceBytes))
    this.onDrain()
  }

  /** Nothing is received after it. */
  close(reason: string): void {
    if (!this.isClosed) this.link.close(reason)
    this.onClose()
  }

  onDrain(): void {
    while (this.unsent.length > 0 && !this.link.saturated) this.link.send(this.unsent.shift() as Uint8Array)
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.length)
    if (this.missingBytes > 0) {
      this.pieces.push(bytes)
      this.missingBytes -= bytes.length
      if (this.missingBytes <= 0) this.deliver(Buffer.concat(this.pieces.splice(0)))
    } else if (bytes[0] === 0) {
      this.missingBytes = bytes.readUInt32BE(1)
      if (this.missingBytes > messageBytesMax) this.close(`a message has at most ${messageBytesMax} bytes`)
    } else this.deliver(bytes)
  }

  onClose(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.unsent.length = 0
    this.closed()
  }

  private deliver(bytes: Buffer): void {
    this.received(bytes[0] === entryFormat ? bytes : fromJson<Received>(bytes))
  }
}
