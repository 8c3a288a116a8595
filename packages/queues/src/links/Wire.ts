/**
 * Operations with messages on a stream between shard groups, as `QueueLink` of the schemas lays them out. What is written together leaves together.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { utf8SizeBytes } from "@effectmq/bytes/Utf8"
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { messageFlag, QueueOperation } from "@effectmq/schemas/rpc/QueueLink"
import * as Schema from "effect/Schema"
import { frameLeadBytes, frameTailBytes, QueueMessage } from "../messages/QueueMessage.js"
import type { Time } from "@effectmq/runtime/clock/Time"

const batchBytesMax = 128 * 1024
const keptBytesMax = 4 * batchBytesMax
const noFrame = Buffer.alloc(0)

export interface WireHandler<In> {
  control(received: In, message: QueueMessage | undefined): void
  /** Any other operation; it reads its fields. */
  operation?(operation: number, reader: ByteReader): void
  drained?(): void
  closed(reason: string): void
}

class Head {
  exchange = ""
  routingKey = ""
  priority = -1
  expirationMs = -1
}

export class Wire<Out, In> implements NodeLinkHandler {
  isClosed = false
  /** Called before the link ends because of an unreadable message. */
  onUnreadable: ((cause: string) => void) | undefined
  private readonly writer = new ByteWriter({ sizeBytes: 1024 })
  private readonly reader = new ByteReader()
  private readonly written = new Head()
  private readonly read = new Head()
  private frame: Buffer = noFrame
  private receivedAtMs = 0
  private isFlushDue = false

  constructor(
    private readonly stream: NodeLink,
    private readonly time: Pick<Time, "nowMs">,
    private readonly handler: WireHandler<In>,
    /** A control message that does not match it ends the link. */
    private readonly schema = Schema.Unknown as Schema.Codec<In>
  ) {}

  get isSaturated(): boolean {
    return this.stream.saturated
  }

  /** The caller writes the operation's fields at once. */
  begin(operation: number): ByteWriter {
    if (this.writer.position >= batchBytesMax) this.flush()
    if (!this.isFlushDue) {
      this.isFlushDue = true
      queueMicrotask(this.flushDue)
    }
    this.writer.uint8(operation)
    return this.writer
  }

  control(sent: Out, message?: QueueMessage): void {
    const writer = this.begin(QueueOperation.control)
    this.writeText(JSON.stringify(sent))
    writer.uint8(message === undefined ? 0 : 1)
    if (message !== undefined) this.writeMessage(message)
  }

  writeMessage(message: QueueMessage): void {
    const { writer, written } = this
    const { bodyEnd, bodyStart, bytes, exchange, expirationMs, isFramed, priority, propertiesEnd, propertiesStart, routingKey } =
      message
    const isSame =
      written.routingKey === routingKey &&
      written.exchange === exchange &&
      written.priority === priority &&
      written.expirationMs === expirationMs
    writer.uint8(
      (message.persistent ? messageFlag.persistent : 0) |
        (message.hasDied ? messageFlag.hasDied : 0) |
        (isSame ? messageFlag.sameHead : 0) |
        (isFramed ? messageFlag.framed : 0) |
        (message.format << 4)
    )
    if (!isSame) {
      writer.varlong((written.priority = priority))
      writer.varlong((written.expirationMs = expirationMs))
      this.writeText((written.exchange = exchange))
      this.writeText((written.routingKey = routingKey))
    }
    writer.varlong(propertiesEnd - propertiesStart)
    writer.varlong(bodyEnd - bodyStart)
    if (isFramed) {
      writer.varlong(bodyStart - propertiesEnd)
      writer.bytes(bytes, propertiesStart - frameLeadBytes, bodyEnd + frameTailBytes)
    } else {
      writer.bytes(bytes, propertiesStart, propertiesEnd)
      writer.bytes(bytes, bodyStart, bodyEnd)
    }
  }

  /** Its bytes are those that were received. */
  readMessage(): QueueMessage {
    const { read, reader } = this
    const flags = reader.uint8()
    if ((flags & messageFlag.sameHead) === 0) {
      read.priority = reader.varlong()
      read.expirationMs = reader.varlong()
      read.exchange = reader.utf8(reader.varlong())
      read.routingKey = reader.utf8(reader.varlong())
    }
    const isFramed = (flags & messageFlag.framed) !== 0
    const propertiesSize = reader.varlong()
    const bodySize = reader.varlong()
    const between = isFramed ? reader.varlong() : 0
    if (isFramed) reader.skip(frameLeadBytes)
    const propertiesStart = reader.skip(propertiesSize + between)
    const bodyStart = reader.skip(isFramed ? bodySize + frameTailBytes : bodySize)
    const message = new QueueMessage(
      read.exchange,
      read.routingKey,
      this.frame,
      propertiesStart,
      propertiesStart + propertiesSize,
      bodyStart,
      bodyStart + bodySize,
      isFramed,
      (flags & messageFlag.persistent) !== 0,
      read.priority,
      read.expirationMs,
      this.receivedAtMs,
      flags >>> 4
    )
    message.hasDied = (flags & messageFlag.hasDied) !== 0
    return message
  }

  /** The handler hears of it at once. */
  close(reason: string): void {
    if (this.isClosed) return
    this.flush()
    this.stream.close(reason)
    this.onClose(reason)
  }

  onFrame(frame: Uint8Array): void {
    const { handler, reader } = this
    this.frame = Buffer.from(frame.buffer, frame.byteOffset, frame.length)
    this.receivedAtMs = this.time.nowMs()
    reader.reset(this.frame)
    try {
      while (reader.remaining > 0 && !this.isClosed) {
        const operation = reader.uint8()
        if (operation === QueueOperation.control) {
          const received = parseChecked(this.schema, reader.utf8(reader.varlong()))
          handler.control(received, reader.uint8() === 1 ? this.readMessage() : undefined)
        } else if (handler.operation === undefined) throw new BytesError(`the unknown operation ${operation}`)
        else handler.operation(operation, reader)
      }
    } catch (error) {
      if (!(error instanceof BytesError || error instanceof SyntaxError)) throw error
      this.onUnreadable?.(error.message)
      this.close(`a message cannot be read: ${error.message}`)
    } finally {
      // A frame can hold a message of many megabytes, and the next one may never come.
      this.frame = noFrame
      reader.reset(noFrame)
    }
  }

  onDrain(): void {
    this.handler.drained?.()
  }

  onClose(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.handler.closed(reason)
  }

  private writeText(text: string): void {
    this.writer.varlong(utf8SizeBytes(text))
    this.writer.utf8(text)
  }

  private readonly flushDue = (): void => {
    this.isFlushDue = false
    this.flush()
  }

  private flush(): void {
    const { writer } = this
    // The reset replaces a larger buffer, so a large message needs no second copy, which would block the process.
    const isReplaced = writer.position > keptBytesMax
    if (writer.position > 0 && !this.isClosed) this.stream.send(isReplaced ? writer.view() : writer.copy())
    writer.reset(keptBytesMax)
  }
}
