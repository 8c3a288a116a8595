/**
 * Copies small messages together, so that one that waits does not keep the whole chunk alive in which it came.
 * The first slab has room only for the messages at hand, and each further one is twice as large, so a short queue keeps few spare bytes.
 */
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { frameLeadBytes, frameTailBytes, type QueueMessage } from "./QueueMessage.js"

const slabBytes = 8192
const messageBytesMax = 2048

export class MessageSlab {
  private slab: Buffer | undefined
  private position = 0

  /** The message as it should be kept. `count`: how many messages are about to be kept, including this one. */
  keep(message: QueueMessage, count = 1): QueueMessage {
    // The first test only saves the second, which calls native code.
    if (message.bytes.length <= slabBytes && message.bytes.buffer.byteLength <= slabBytes) return message
    // In a record the properties stand behind the body.
    const { isFramed } = message
    const start = isFramed ? message.propertiesStart - frameLeadBytes : Math.min(message.bodyStart, message.propertiesStart)
    const size = (isFramed ? message.bodyEnd + frameTailBytes : Math.max(message.bodyEnd, message.propertiesEnd)) - start
    if (size > messageBytesMax) return message.compact()
    if (this.slab === undefined || this.position + size > this.slab.length) {
      this.slab = Buffer.allocUnsafeSlow(Math.min(slabBytes, Math.max(count * size, 2 * (this.slab?.length ?? 0))))
      this.position = 0
    }
    const moved = this.position - start
    this.position = copyBytes(this.slab, this.position, message.bytes, start, start + size)
    return message.movedTo(this.slab, moved)
  }

  /** Lets go of what it would fill next. */
  clear(): void {
    this.slab = undefined
  }
}
