/**
 * Source ids for a sender that gives one to every message. They need no hash, and the sender can release them in bulk.
 *
 * An id consists of a mark of 4 bytes, 6 random bytes that name the sender, and a big-endian number of 6 bytes. The ids of one sender
 * therefore sort as text in the order of their numbers.
 */
import { randomBytes } from "node:crypto"
import { type SourceId, sourceIdBytes } from "./SourceId.js"

const mark = "\0seq"
const numberBytes = 6
const numberStart = sourceIdBytes - numberBytes

export const isNumbered = (sourceId: SourceId): boolean => sourceId.startsWith(mark)

export const senderOf = (sourceId: SourceId): string => sourceId.slice(0, numberStart)

export class NumberedSource {
  private readonly bytes = Buffer.concat([Buffer.from(mark, "latin1"), randomBytes(sourceIdBytes - mark.length)])
  private readonly words = new DataView(this.bytes.buffer, this.bytes.byteOffset, sourceIdBytes)

  /** The result is valid until the next call. */
  bytesOf(number: number): Buffer {
    this.words.setUint16(numberStart, number / 2 ** 32)
    this.words.setUint32(numberStart + 2, number)
    return this.bytes
  }

  idOf(number: number): SourceId {
    return this.bytesOf(number).toString("latin1")
  }
}
