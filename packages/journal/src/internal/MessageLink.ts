/**
 * The journal's messages over a stream between nodes: entries as they are, the rest in JSON.
 */
import { NodeStream } from "@effectmq/network/NodeStream"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/NodeTransport"
import { entryFormat } from "@effectmq/schemas/journal/JournalEntry"
import { fromJson, toJson } from "./calls.js"

export class MessageLink<Sent, Received> implements NodeLinkHandler {
  isClosed = false
  readonly stream: NodeStream

  constructor(
    link: NodeLink,
    received: (message: Received | Buffer) => void,
    private readonly closed: () => void,
    drained?: () => void
  ) {
    this.stream = new NodeStream(link, () => ({
      onFrame: (frame) =>
        received(
          frame[0] === entryFormat ? Buffer.from(frame.buffer, frame.byteOffset, frame.length) : fromJson<Received>(frame)
        ),
      onDrain: () => drained?.(),
      onClose: () => this.ended()
    }))
  }

  send(message: Sent | Buffer): void {
    if (!this.isClosed) this.stream.send(Buffer.isBuffer(message) ? message : toJson(message))
  }

  /** Nothing is received after it. */
  close(reason: string): void {
    if (!this.isClosed) this.stream.close(reason)
    this.ended()
  }

  onFrame(frame: Uint8Array): void {
    this.stream.onFrame(frame)
  }

  onDrain(): void {
    this.stream.onDrain()
  }

  onClose(reason: string): void {
    this.stream.onClose(reason)
  }

  private ended(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.closed()
  }
}
