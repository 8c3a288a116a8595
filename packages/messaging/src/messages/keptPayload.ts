/**
 * Copies of a message's bytes for a long stay in memory. They share no memory, so they keep neither the received chunk, nor a batch of the log,
 * nor a block of Node's pool alive.
 */
import type { Message, MessageProperties } from "./Message.js"

/** A payload up to this size is kept as Latin-1 text, which has less overhead than a buffer. Larger ones stay outside of the heap. */
const textBytesMax = 256
/** Checked on Node 26: a buffer of its own, and an object of properties. */
export const keptBufferBytes = 256
export const keptPropertiesBytes = 96

const copyOf = (bytes: Uint8Array): Buffer => {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}

export const keptPayloadOf = ({ bytes, payloadEnd, payloadStart }: Message): string | Buffer =>
  payloadEnd - payloadStart <= textBytesMax
    ? bytes.toString("latin1", payloadStart, payloadEnd)
    : copyOf(bytes.subarray(payloadStart, payloadEnd))

export const keptPropertiesOf = ({ properties }: Message): MessageProperties | undefined =>
  properties?.correlationData === undefined ? properties : { ...properties, correlationData: copyOf(properties.correlationData) }
