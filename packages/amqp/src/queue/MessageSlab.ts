/**
 * Copies small messages together, so that one that waits does not keep the whole chunk alive in which it came.
 */
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { AmqpMessage, beforeProperties } from "../AmqpMessage.js"

const slabBytes = 8192
const messageBytesMax = 2048

export class MessageSlab {
  private slab: Buffer | undefined
  private position = 0

  /** The message as it should be kept. */
  keep(message: AmqpMessage): AmqpMessage {
    if (message.bytes.buffer.byteLength <= slabBytes) return message
    // In a record the properties stand behind the body.
    const { isFramed } = message
    const start = isFramed ? message.propertiesStart - beforeProperties : Math.min(message.bodyStart, message.propertiesStart)
    const size = (isFramed ? message.bodyEnd + 1 : Math.max(message.bodyEnd, message.propertiesEnd)) - start
    if (size > messageBytesMax) return message.compact()
    if (this.slab === undefined || this.position + size > slabBytes) {
      this.slab = Buffer.allocUnsafeSlow(slabBytes)
      this.position = 0
    }
    const moved = this.position - start
    this.position = copyBytes(this.slab, this.position, message.bytes, start, start + size)
    const kept = new AmqpMessage(
      message.exchange,
      message.routingKey,
      this.slab,
      message.propertiesStart + moved,
      message.propertiesEnd + moved,
      message.bodyStart + moved,
      message.bodyEnd + moved,
      isFramed,
      message.persistent,
      message.priority,
      message.expirationMs,
      message.publishedAtMs
    )
    kept.hasDied = message.hasDied
    return kept
  }

  /** Lets go of what it would fill next. */
  clear(): void {
    this.slab = undefined
  }
}
