/**
 * The messages of queues as AMQP 0.9.1 frames them. Properties are the flags and values of a content header [AMQP 4.2.6.1].
 *
 * Most messages come as one header frame and one body frame that follow each other: then they leave the same way, by one copy (`isFramed`):
 *
 *     frame header 7 | class 2 | weight 2 | body size 8 | properties | 0xCE | frame header 7 | body | 0xCE
 *                                                        ^ propertiesStart, -End              ^ bodyStart, -End
 */
import { frameLeadBytes, type MessageFacts, QueueMessage as AmqpMessage } from "@effectmq/queues/messages/QueueMessage"

export { AmqpMessage, type MessageFacts }

/** From the beginning of the frame of a content header to its properties. */
export const beforeProperties = frameLeadBytes
/** Between the properties and the body of a framed message: the end of one frame and the beginning of the next. */
export const betweenFrames = 8
/** An empty body has no frame. */
export const frameEnd = 0xce

/**
 * A message in new bytes, framed. The channel numbers in the frames are 0.
 *
 * By default the bytes are not from the pool, which would keep others' bytes alive. Pooled bytes are much cheaper, and suit a message that is
 * routed next, because whatever keeps it then copies it like a message that has come from a socket.
 */
export const framedMessage = (
  exchange: string,
  routingKey: string,
  properties: Buffer,
  body: Buffer | ReadonlyArray<Buffer>,
  facts: MessageFacts,
  allocate: (sizeBytes: number) => Buffer = Buffer.allocUnsafeSlow
): AmqpMessage => {
  const propertiesEnd = beforeProperties + properties.length
  const bodyStart = propertiesEnd + betweenFrames
  const parts = Buffer.isBuffer(body) ? [body] : body
  let bodySize = 0
  for (const part of parts) bodySize += part.length
  const bytes = allocate(bodyStart + bodySize + 1)
  bytes[0] = 2
  bytes.writeUInt16BE(0, 1)
  bytes.writeUInt32BE(12 + properties.length, 3)
  bytes.writeUInt32BE(60 << 16, 7)
  bytes.writeUInt32BE(0, 11)
  bytes.writeUInt32BE(bodySize, 15)
  bytes.set(properties, beforeProperties)
  bytes[propertiesEnd] = frameEnd
  bytes[propertiesEnd + 1] = 3
  bytes.writeUInt16BE(0, propertiesEnd + 2)
  bytes.writeUInt32BE(bodySize, propertiesEnd + 4)
  let at = bodyStart
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
  }
  bytes[bodyStart + bodySize] = frameEnd
  const { persistent, priority, expirationMs, publishedAtMs } = facts
  return new AmqpMessage(
    exchange,
    routingKey,
    bytes,
    beforeProperties,
    propertiesEnd,
    bodyStart,
    bodyStart + bodySize,
    true,
    persistent,
    priority,
    expirationMs,
    publishedAtMs
  )
}
