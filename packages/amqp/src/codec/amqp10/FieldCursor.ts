/**
 * Reads the fields of a composite where they lie, one after the other, for what comes with every message. Fields beyond the end of the list
 * are null. Everything here throws `BytesError` at what is malformed.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { codeOfDescriptor } from "./Composite.js"
import { integerOf, nil, type Value } from "./Value.js"
import { readSize, readValue, skipValue } from "./ValueReader.js"

/** The code of the descriptor at the reader. */
export const readDescriptor = (reader: ByteReader): number => {
  if (reader.uint8() !== 0) throw new BytesError("a described value was expected")
  const format = reader.buffer[reader.position] as number
  if (format === 0x53) return reader.uint16() & 0xff
  // Decoded, a compound value as large as a message would take gigabytes.
  if (format === 0 || format >= 0xc0) throw new BytesError("a descriptor is neither a number nor a symbol")
  return codeOfDescriptor(readValue(reader))
}

export class FieldCursor {
  private readonly reader = new ByteReader()
  private left = 0

  /** Begins on the list at `outer`, and moves `outer` behind it. */
  open(outer: ByteReader): this {
    const code = outer.uint8()
    this.left = 0
    if (code === 0x45) return this
    if (code !== 0xc0 && code !== 0xd0) throw new BytesError("a list was expected")
    const { reader } = this
    reader.buffer = outer.buffer
    reader.position = outer.skip(readSize(outer, code))
    reader.end = outer.position
    this.left = readSize(reader, code)
    return this
  }

  private code(): number {
    if (this.left === 0) return 0x40
    this.left--
    return this.reader.uint8()
  }

  /** -1: null. */
  uint(): number {
    const code = this.code()
    const { reader } = this
    if (code === 0x43) return 0
    if (code === 0x52 || code === 0x50) return reader.uint8()
    if (code === 0x70) return reader.uint32()
    if (code === 0x40) return -1
    reader.position--
    const found = integerOf(readValue(reader)) ?? -1
    if (found < 0 || found > 0xffffffff) throw new BytesError("an unsigned integer was expected")
    return found
  }

  /** False where it is null. */
  flag(): boolean {
    const code = this.code()
    if (code === 0x41) return true
    if (code === 0x42 || code === 0x40) return false
    if (code === 0x56) return this.reader.uint8() !== 0
    throw new BytesError("a boolean was expected")
  }

  value(): Value {
    if (this.code() === 0x40) return nil
    this.reader.position--
    return readValue(this.reader)
  }

  /** Moves over the next field if it is the empty composite with this code. */
  isEmptyComposite(code: number): boolean {
    const { buffer, end, position } = this.reader
    if (this.left === 0 || position + 4 > end || buffer.readUInt32BE(position) !== (0x530045 | (code << 8))) return false
    this.left--
    this.reader.position += 4
    return true
  }

  skip(): void {
    if (this.left === 0) return
    this.left--
    skipValue(this.reader)
  }
}
