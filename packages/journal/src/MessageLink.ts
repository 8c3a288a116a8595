/**
 * The journal's messages over a stream between nodes: entries and compact messages as they are, the rest in JSON. An invalid message ends the link.
 */
import { NodeStream } from "@effectmq/network/nodes/NodeStream"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { entryFormat } from "@effectmq/schemas/journal/JournalEntry"
import type * as Schema from "effect/Schema"
import { toJson } from "./storageCalls.js"

interface MessageLinkOptions<Received> {
  readonly drained?: () => void
  /** Returns undefined for a frame that is not a compact message. */
  readonly decodeCompact?: (frame: Uint8Array) => Received | undefined
}

export class MessageLink<Sent, Received> implements NodeLinkHandler {
  isClosed = false
  readonly stream: NodeStream

  constructor(
    link: NodeLink,
    private readonly schema: Schema.Codec<Received>,
    private readonly received: (message: Received | Buffer) => void,
    /** `problem` is set if the other node sent an invalid message. */
    private readonly closed: (problem?: string) => void,
    private readonly options: MessageLinkOptions<Received> = {}
  ) {
    this.stream = new NodeStream(link, () => ({
      onFrame: (frame) => this.read(frame),
      onDrain: () => options.drained?.(),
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

  private read(frame: Uint8Array): void {
    if (frame[0] === entryFormat) return this.received(Buffer.from(frame.buffer, frame.byteOffset, frame.length))
    let message: Received
    try {
      message = this.options.decodeCompact?.(frame) ?? parseChecked(this.schema, frame)
    } catch (error) {
      const problem = `a message cannot be read: ${(error as SyntaxError).message}`
      this.stream.close(problem)
      return this.ended(problem)
    }
    this.received(message)
  }

  private ended(problem?: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.closed(problem)
  }
}
