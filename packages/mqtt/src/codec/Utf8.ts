/**
 * The UTF-8 encoded string of MQTT: well formed, without surrogates [MQTT-1.5.4-1] and without U+0000 [MQTT-1.5.4-2].
 *
 * A byte order mark in it is a character like any other [MQTT-1.5.4-3].
 */
import { isUtf8 } from "node:buffer"
import { MalformedPacket } from "./MalformedPacket.js"

/** Whether the bytes are well-formed UTF-8, as a payload with format indicator 1 must be [MQTT5 3.3.2.3.2]. */
export const isUtf8Range = (buffer: Buffer, start: number, end: number): boolean => isUtf8(buffer.subarray(start, end))

/** Returns whether `buffer[start, end)` is ASCII. Throws `MalformedPacket` if it is no MQTT string. */
export const checkUtf8 = (buffer: Buffer, start: number, end: number): boolean => {
  // Only the byte 0 and the bytes from 128 on set the eighth bit.
  let bits = 0
  for (let i = start; i < end; i++) {
    const byte = buffer[i] as number
    bits |= byte | (byte - 1)
  }
  if ((bits & 0x80) === 0) return true
  if (bits < 0) throw new MalformedPacket(0x81, "U+0000 in a string", "MQTT-1.5.4-2")
  if (!isUtf8Range(buffer, start, end)) throw new MalformedPacket(0x81, "ill-formed UTF-8 in a string", "MQTT-1.5.4-1")
  return false
}

/** The text in `buffer[start, end)`. Throws `MalformedPacket` if it is no MQTT string. */
export const decodeUtf8 = (buffer: Buffer, start: number, end: number): string =>
  buffer.toString(checkUtf8(buffer, start, end) ? "latin1" : "utf8", start, end)
