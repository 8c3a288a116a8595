/**
 * Topic names as they come off the wire: checked once, then kept as strings.
 *
 * A `TopicCache` maps bytes to the string made of them, so that a topic that is published again and again costs a hash and a
 * comparison, no decoding, and is the same string object each time (with its hash already computed for maps). Direct mapped
 * and bounded. A colliding topic takes the slot over only if it comes twice in a row, so a fleet with more topics than slots does not
 * fill the old generation with strings that are never found again. What is in the cache has passed every check.
 */
import { registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import { MalformedPacket } from "./MalformedPacket.js"
import { decodeUtf8 } from "./Utf8.js"

const plus = 0x2b
const hash = 0x23

/** Longer topics are decoded each time. */
const cachedBytesMax = 256

export const hasWildcardByte = (buffer: Buffer, start: number, end: number): boolean => {
  for (let i = start; i < end; i++) {
    const byte = buffer[i]
    if (byte === plus || byte === hash) return true
  }
  return false
}

/** The topic name in `buffer[start, end)`, checked. Throws `MalformedPacket`. */
export const decodeTopicName = (buffer: Buffer, start: number, end: number): string => {
  if (start === end) throw new MalformedPacket(0x82, "empty topic name", "MQTT-4.7.3-1")
  if (hasWildcardByte(buffer, start, end)) throw new MalformedPacket(0x90, "a wildcard in a topic name", "MQTT-3.3.2-2")
  return decodeUtf8(buffer, start, end)
}

/** Has a 1 for each byte that `decodeTopicName` must look at. A name without such bytes is valid ASCII. */
const specialBytes = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte === 0 || byte === plus || byte === hash || byte > 127 ? 1 : 0
)

/** Whether `text`, which is ASCII, is what stands at `buffer[start, start + text.length)`. */
export const sameAscii = (text: string, buffer: Buffer, start: number): boolean => {
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) !== buffer[start + i]) return false
  }
  return true
}

export class TopicCache {
  bytes = 0
  private readonly texts: Array<string>
  /** The encoded form where it is not ASCII, as the string cannot be compared then. */
  private readonly encoded: Array<Buffer | undefined>
  /** By slot, the hash of the topic that was last asked for. */
  private readonly sums: Int32Array
  private readonly mask: number

  /** @param slots a power of two. */
  constructor(slots: number) {
    if (slots < 1 || (slots & (slots - 1)) !== 0) throw new Error(`slots is ${slots} and not a power of two`)
    this.texts = new Array<string>(slots).fill("")
    this.encoded = new Array<Buffer | undefined>(slots).fill(undefined)
    this.sums = new Int32Array(slots)
    this.mask = slots - 1
    registerCache(this)
  }

  /** Decoding each topic again costs less than tracking which ones are in use. */
  expire(): void {
    this.clear()
  }

  clear(): void {
    this.texts.fill("")
    this.encoded.fill(undefined)
    this.bytes = 0
  }

  /** The topic name in `buffer[start, end)`. Throws `MalformedPacket` where it is none. */
  get(buffer: Buffer, start: number, end: number): string {
    const size = end - start
    if (size === 0 || size > cachedBytesMax) return decodeTopicName(buffer, start, end)
    // FNV-1a
    let sum = 0x811c9dc5 | 0
    let special = 0
    for (let i = start; i < end; i++) {
      const byte = buffer[i] as number
      sum = Math.imul(sum ^ byte, 0x01000193)
      special |= specialBytes[byte] as number
    }
    const slot = (sum ^ (sum >>> 15)) & this.mask
    if (this.sums[slot] !== sum) {
      this.sums[slot] = sum
      return special === 0 ? buffer.toString("latin1", start, end) : decodeTopicName(buffer, start, end)
    }
    const text = this.texts[slot] as string
    const encoded = this.encoded[slot]
    if (encoded === undefined) {
      if (text.length === size && sameAscii(text, buffer, start)) return text
    } else if (encoded.length === size && encoded.compare(buffer, start, end) === 0) {
      return text
    }
    return this.fill(slot, buffer, start, end)
  }

  private fill(slot: number, buffer: Buffer, start: number, end: number): string {
    const text = decodeTopicName(buffer, start, end)
    this.bytes += text.length - (this.texts[slot] as string).length
    this.texts[slot] = text
    this.encoded[slot] = text.length === end - start ? undefined : Buffer.from(buffer.subarray(start, end))
    return text
  }
}
