/**
 * Decodes values [AMQP-1.0 1.2]. A value begins with a format code, whose upper four bits tell its size:
 *
 *     0x4 none   0x5 1 byte   0x6 2   0x7 4   0x8 8   0x9 16        0x00: a descriptor, then the value
 *     0xa, 0xb   size (1 or 4 bytes), bytes
 *     0xc, 0xd   size, count, values                                lists and maps
 *     0xe, 0xf   size, count, one constructor, values without       arrays
 *
 * Binary values are views of the input. Everything here throws `BytesError` at what is malformed.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { boolean, nil, type Value } from "./Value.js"

export const depthMax = 32
/** Elements without width cost no bytes, so one input may have only so many. */
const freeElementsMax = 1024

const fixedSizes = [-1, -1, -1, -1, 0, 1, 2, 4, 8, 16]
const knownCodes = new Uint8Array(256)
for (const code of Buffer.from("404142434445505152535455566061707172737480818283849498a0a1a3b0b1b3c0c1d0d1e0f0", "hex"))
  knownCodes[code] = 1

let freeElements = 0

const unknownCode = (code: number) => new BytesError(`the format code 0x${code.toString(16)} is not known`)

/** A size or a count. */
export const readSize = (reader: ByteReader, code: number): number => ((code & 0x10) === 0 ? reader.uint8() : reader.uint32())

const deeper = (depth: number): number => {
  if (depth >= depthMax) throw new BytesError(`values are nested deeper than ${depthMax}`)
  return depth + 1
}

const narrowed = (value: bigint): number | bigint =>
  value >= BigInt(Number.MIN_SAFE_INTEGER) && value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : value

/** Narrows the reader to the inside of a list, map or array, and returns the end that it had. */
const enter = (reader: ByteReader, code: number): number => {
  const size = readSize(reader, code)
  const { end } = reader
  reader.position = reader.skip(size)
  reader.end = reader.position + size
  return end
}

const leave = (reader: ByteReader, end: number): void => {
  if (reader.remaining > 0) throw new BytesError("a compound value is longer than its elements")
  reader.end = end
}

const readCount = (reader: ByteReader, code: number): number => {
  const count = readSize(reader, code)
  if ((code & 0xef) === 0xc1 && count % 2 === 1) throw new BytesError("a map with a key that has no value")
  return count
}

const readCompound = (reader: ByteReader, code: number, depth: number): Value => {
  const end = enter(reader, code)
  const values: Array<Value> = []
  for (let left = readCount(reader, code); left > 0; left--) values.push(read(reader, depth))
  leave(reader, end)
  if ((code & 1) === 0) return { type: "list", value: values }
  const pairs: Array<readonly [Value, Value]> = []
  for (let at = 0; at < values.length; at += 2) pairs.push([values[at] as Value, values[at + 1] as Value])
  return { type: "map", value: pairs }
}

const readArray = (reader: ByteReader, arrayCode: number, depth: number): Value => {
  const end = enter(reader, arrayCode)
  const count = readSize(reader, arrayCode)
  const values: Array<Value> = []
  // Some clients give an empty array no constructor.
  if (count > 0 || reader.remaining > 0) {
    let code = reader.uint8()
    const descriptor = code === 0 ? read(reader, depth) : undefined
    if (descriptor !== undefined) code = reader.uint8()
    if (code >> 4 === 4 && (freeElements += count) > freeElementsMax)
      throw new BytesError(`more than ${freeElementsMax} array elements without width`)
    for (let left = count; left > 0; left--) {
      const value = readAs(reader, code, depth)
      values.push(descriptor === undefined ? value : { type: "described", descriptor, value })
    }
  }
  leave(reader, end)
  return { type: "array", value: values }
}

const readAs = (reader: ByteReader, code: number, depth: number): Value => {
  switch (code) {
    case 0x40:
      return nil
    case 0x41:
    case 0x42:
      return boolean(code === 0x41)
    case 0x56:
      return boolean(reader.uint8() !== 0)
    case 0x43:
      return { type: "uint", value: 0 }
    case 0x44:
      return { type: "ulong", value: 0 }
    case 0x45:
      return { type: "list", value: [] }
    case 0x50:
      return { type: "ubyte", value: reader.uint8() }
    case 0x51:
      return { type: "byte", value: reader.int8() }
    case 0x52:
      return { type: "uint", value: reader.uint8() }
    case 0x53:
      return { type: "ulong", value: reader.uint8() }
    case 0x54:
      return { type: "int", value: reader.int8() }
    case 0x55:
      return { type: "long", value: reader.int8() }
    case 0x60:
      return { type: "ushort", value: reader.uint16() }
    case 0x61:
      return { type: "short", value: reader.int16() }
    case 0x70:
      return { type: "uint", value: reader.uint32() }
    case 0x71:
      return { type: "int", value: reader.int32() }
    case 0x72:
      return { type: "float", value: reader.buffer.readFloatBE(reader.skip(4)) }
    case 0x73:
      return { type: "char", value: reader.uint32() }
    case 0x74:
      return { type: "decimal32", value: reader.bytes(4) }
    case 0x80:
      return { type: "ulong", value: narrowed(BigInt.asUintN(64, reader.bigint64())) }
    case 0x81:
      return { type: "long", value: narrowed(reader.bigint64()) }
    case 0x82:
      return { type: "double", value: reader.float64() }
    case 0x83:
      return { type: "timestamp", value: narrowed(reader.bigint64()) }
    case 0x84:
      return { type: "decimal64", value: reader.bytes(8) }
    case 0x94:
      return { type: "decimal128", value: reader.bytes(16) }
    case 0x98:
      return { type: "uuid", value: reader.bytes(16) }
    case 0xa0:
    case 0xb0:
      return { type: "binary", value: reader.bytes(readSize(reader, code)) }
    case 0xa1:
    case 0xb1:
      return { type: "string", value: reader.utf8(readSize(reader, code)) }
    case 0xa3:
    case 0xb3:
      return { type: "symbol", value: reader.utf8(readSize(reader, code)) }
    case 0xc0:
    case 0xc1:
    case 0xd0:
    case 0xd1:
      return readCompound(reader, code, deeper(depth))
    case 0xe0:
    case 0xf0:
      return readArray(reader, code, deeper(depth))
    default:
      throw unknownCode(code)
  }
}

const read = (reader: ByteReader, depth: number): Value => {
  const code = reader.uint8()
  if (code !== 0) return readAs(reader, code, depth)
  return { type: "described", descriptor: read(reader, deeper(depth)), value: read(reader, depth + 1) }
}

export const readValue = (reader: ByteReader): Value => {
  freeElements = 0
  return read(reader, 0)
}

/** Moves over a value by its size, without looking into it. */
export const skipValue = (reader: ByteReader, depth = 0): void => {
  const code = reader.uint8()
  if (code === 0) {
    skipValue(reader, deeper(depth))
    skipValue(reader, depth + 1)
  } else if (knownCodes[code] === 0) throw unknownCode(code)
  else reader.skip(code < 0xa0 ? (fixedSizes[code >> 4] as number) : readSize(reader, code))
}

const check = (reader: ByteReader, depth: number): void => {
  const code = reader.buffer[reader.position] as number
  if (code === 0 || code >= 0xe0) read(reader, depth)
  else if (code < 0xc0 || knownCodes[code] !== 1) skipValue(reader)
  else {
    reader.skip(1)
    const end = enter(reader, code)
    const inner = deeper(depth)
    for (let left = readCount(reader, code); left > 0; left--) check(reader, inner)
    leave(reader, end)
  }
}

/** Moves over a value and throws where `readValue` would. It allocates only for arrays and described values. */
export const checkValue = (reader: ByteReader): void => {
  freeElements = 0
  check(reader, 0)
}
