/**
 * How a payload names its schema, in Confluent's wire format: the byte 0 and the id as a 32-bit integer, or the byte 1 and a guid of 16 bytes.
 * Either comes first in the payload, or in a header of the record. Protobuf's message indexes follow it.
 */
import { guidOfHex } from "./guidOfHex.js"

export const schemaIdHeader = "__value_schema_id"

export interface Frame {
  /** An id, or a guid. */
  readonly schema: number | string
  /** Where the rest begins. */
  readonly start: number
}

/** No JSON text and no Protobuf message begins with either byte. Avro may. */
export const frameOf = (bytes: Buffer): Frame | undefined => {
  if (bytes[0] === 0 && bytes.length >= 5) return { schema: bytes.readInt32BE(1), start: 5 }
  return bytes[0] === 1 && bytes.length >= 17 ? { schema: guidOfHex(bytes.toString("hex", 1, 17)), start: 17 } : undefined
}

export const framed = (id: number, body: Uint8Array): Buffer => {
  const payload = Buffer.allocUnsafe(5 + body.length)
  payload[0] = 0
  payload.writeInt32BE(id, 1)
  payload.set(body, 5)
  return payload
}

type Headers = ReadonlyArray<{ readonly name: string; readonly value: Uint8Array | string | undefined }>

/** The last header of that name, if there is one. */
export const headerFrameOf = (headers: Headers): Buffer | undefined => {
  const value = headers.length === 0 ? undefined : headers.findLast(({ name }) => name === schemaIdHeader)?.value
  return value === undefined ? undefined : typeof value === "string" ? Buffer.from(value) : Buffer.from(value)
}

/** Whether the bytes are a frame and no more: anything behind it would be checked as part of the payload. */
export const isWholeFrame = (bytes: Buffer, hasIndexes: boolean): boolean => {
  const start = frameOf(bytes)?.start
  if (start === undefined || !hasIndexes) return start === bytes.length
  // Zigzag varints: a count, which the depth of a schema keeps within two bytes, and that many indexes.
  const indexes = bytes.subarray(start)
  const count = (indexes[0] < 0x80 ? indexes[0] : (indexes[0] & 0x7f) + 128 * indexes[1]) / 2
  return indexes[indexes.length - 1] < 0x80 && indexes.filter((byte) => byte < 0x80).length === count + 1
}

/** The payload with the frame from its header in front, if it has one there. */
export const withHeaderFrame = (payload: Buffer, headers: Headers): Buffer => {
  const frame = headerFrameOf(headers)
  return frame === undefined ? payload : Buffer.concat([frame, payload])
}
