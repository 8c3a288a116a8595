/**
 * Topic names as they come off the wire: checked once, then kept as strings.
 *
 * A `TopicCache` maps bytes to the string made of them, so that a topic that is published again is the same string each time. That matters
 * more than the decoding: V8 interns a new string when a map is asked for it, which costs half as much as a whole small message.
 *
 * The cache is direct mapped, and grows while it misses. A topic takes a slot over only when it comes there twice in a row, so topics that
 * never recur are not kept. Every cached topic has been validated.
 */
import { registerCache } from "@effectmq/runtime/caches/ProcessCaches"
import { ownCopy } from "@effectmq/runtime/memory/OwnCopies"
import { MalformedPacket } from "./MalformedPacket.js"
import { decodeUtf8 } from "./Utf8.js"

const plus = 0x2b
const hash = 0x23

/** Longer topics are decoded each time. */
const cachedBytesMax = 256

const slotsMin = 1024
const bytesMax = 16 * 1024 * 1024
/** Estimates of a slot, and of a string beside its characters. */
const [slotBytes, textBytes] = [12, 32]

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

/** Whether `text`, which is ASCII, is what stands at `buffer[start, start + text.length)`. */
export const sameAscii = (text: string, buffer: Buffer, start: number): boolean => {
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) !== buffer[start + i]) return false
  }
  return true
}

/** The string of such a topic cannot be compared with bytes. */
interface NonAscii {
  readonly text: string
  readonly encoded: Buffer
}

const sizeOf = (topic: string | NonAscii): number =>
  topic === "" ? 0 : typeof topic === "string" ? textBytes + topic.length : 8 * textBytes + 3 * topic.encoded.length

export class TopicCache {
  bytes = 0
  private topics: Array<string | NonAscii> = []
  /** By slot, the hash of the topic that was last asked for. */
  private sums = new Int32Array(0)
  private missCount = 0

  /** @param slotsMax a power of two. */
  constructor(private readonly slotsMax: number) {
    if (slotsMax < 1 || (slotsMax & (slotsMax - 1)) !== 0) throw new Error(`slotsMax is ${slotsMax} and not a power of two`)
    this.clear()
    registerCache(this)
  }

  /** Decoding each topic again costs less than tracking which ones are in use. */
  expire(): void {
    this.clear()
  }

  clear(): void {
    this.reset(slotsMin)
    this.bytes = 0
  }

  /** The topic name in `buffer[start, end)`. Throws `MalformedPacket` where it is none. */
  get(buffer: Buffer, start: number, end: number): string {
    const size = end - start
    if (size === 0 || size > cachedBytesMax) return decodeTopicName(buffer, start, end)
    // FNV-1a
    let sum = 0x811c9dc5 | 0
    for (let i = start; i < end; i++) sum = Math.imul(sum ^ (buffer[i] as number), 0x01000193)
    const { sums } = this
    const slot = (sum ^ (sum >>> 15)) & (sums.length - 1)
    if (sums[slot] !== sum) {
      sums[slot] = sum
      if (sums.length < this.slotsMax && ++this.missCount > sums.length / 2) this.reset(4 * sums.length)
      return decodeTopicName(buffer, start, end)
    }
    const known = this.topics[slot] as string | NonAscii
    if (typeof known === "string") {
      if (known.length === size && sameAscii(known, buffer, start)) return known
    } else if (known.encoded.compare(buffer, start, end) === 0) {
      return known.text
    }
    return this.fill(slot, buffer, start, end)
  }

  private fill(slot: number, buffer: Buffer, start: number, end: number): string {
    const text = decodeTopicName(buffer, start, end)
    if (this.bytes >= bytesMax) return text
    const topic = text.length === end - start ? text : { text, encoded: ownCopy(buffer.subarray(start, end)) }
    this.bytes += sizeOf(topic) - sizeOf(this.topics[slot] as string | NonAscii)
    this.topics[slot] = topic
    return text
  }

  private reset(slotsWanted: number): void {
    const slots = Math.min(slotsWanted, this.slotsMax)
    this.topics = new Array<string | NonAscii>(slots).fill("")
    this.sums = new Int32Array(slots)
    this.missCount = 0
    this.bytes = slots * slotBytes
  }
}
