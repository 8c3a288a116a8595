/**
 * Reads the body of one message of the Kafka protocol.
 *
 * What depends on the version is told once, by `begin`: from its first flexible version on a message has compact lengths (a varint of
 * the length + 1; 0 is null) and tagged fields. Bytes that do not follow the format throw `BytesError`, and so does a message with more
 * elements than any client sends.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { stringBytesMax } from "./WireWriter.js"

/** V8 hashes a longer string by its length alone, so many of them make a Map quadratic: each counts as many elements. */
const hashedLengthMax = 16_000
const unhashedElements = 1000

const safeMax = Number.MAX_SAFE_INTEGER

export class WireReader extends ByteReader {
  version = 0
  flexible = false
  /** Array elements and tagged fields since `begin`: objects take far more memory and time than the bytes they come from. */
  elements = 0
  elementsMax = 1_000_000

  begin(version: number, flexible: boolean): this {
    this.version = version
    this.flexible = flexible
    this.elements = 0
    return this
  }

  /** Clients write 2^63 - 1 for "no bound": what is no safe number becomes the next that is. */
  override int64(): number {
    const at = this.skip(8)
    const value = this.buffer.readInt32BE(at) * 0x100000000 + this.buffer.readUInt32BE(at + 4)
    return value > safeMax ? safeMax : value < -safeMax ? -safeMax : value
  }

  /** Length of a string; -1 is null. */
  stringLength(): number {
    return this.flexible ? this.unsignedVarint() - 1 : this.int16()
  }

  text(length: number): string {
    if (length > stringBytesMax) throw new BytesError(`a string of ${length} bytes`)
    if (length > hashedLengthMax) this.#counted(unhashedElements)
    return this.utf8(length)
  }

  /** Length of bytes or records; -1 is null. */
  bytesLength(): number {
    return this.flexible ? this.unsignedVarint() - 1 : this.int32()
  }

  /** Count of an array; -1 is null. */
  arrayLength(): number {
    return this.#counted(this.flexible ? this.unsignedVarint() - 1 : this.int32())
  }

  /** Count of the tagged fields that follow. */
  tagCount(): number {
    return this.#counted(this.unsignedVarint())
  }

  #counted(count: number): number {
    // An element has at least one byte.
    if (count > this.remaining) throw new BytesError(`an array of ${count} elements`)
    this.elements += Math.max(count, 0)
    if (this.elements > this.elementsMax) throw new BytesError(`a message with more than ${this.elementsMax} elements`)
    return count
  }

  /** Passes over tagged fields that nobody here knows. */
  skipTags(): void {
    for (let left = this.tagCount(); left > 0; left--) {
      this.unsignedVarint()
      this.skip(this.unsignedVarint())
    }
  }
}
