/**
 * Field tables [AMQP 4.2.5.5]: arguments, headers, capabilities. Every value keeps the type letter it came with, because types count
 * when headers are compared and must survive a round trip.
 *
 *     table  = length u32, then (name: short string, value)*      array = length u32, then value*
 *     value  = letter, then by letter:
 *       S text u32+bytes   x bytes u32+bytes   t boolean u8   V nothing     F table   A array
 *       b i8   B u8   s i16   u u16   I i32   i u32   l i64   L i64   T seconds u64
 *       f float32   d float64   D decimal: scale u8, value i32
 *
 * The letters are those of RabbitMQ and of all clients, not those of the specification: `s` is a short integer, never a short text.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"

export type IntegerType = "b" | "B" | "s" | "u" | "I" | "i" | "l" | "L"

export type Field =
  | { readonly type: "S"; readonly value: string }
  /** `S` holds bytes that are no UTF-8 as well: those are kept as bytes, and written as `S` again. */
  | { readonly type: "x" | "S-bytes"; readonly value: Buffer }
  | { readonly type: "t"; readonly value: boolean }
  | { readonly type: "V"; readonly value: undefined }
  | { readonly type: IntegerType | "T"; readonly value: number | bigint }
  | { readonly type: "f" | "d"; readonly value: number }
  | { readonly type: "D"; readonly value: { readonly scale: number; readonly unscaled: number } }
  | { readonly type: "F"; readonly value: FieldTable }
  | { readonly type: "A"; readonly value: ReadonlyArray<Field> }

/** In the order of the wire. */
export type FieldTable = ReadonlyMap<string, Field>

export const emptyTable: FieldTable = new Map()

/** Tables within tables: deeper ones are refused. */
const depthMax = 64

const fatalUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })

const readText = (reader: ByteReader): Field => {
  const value = reader.bytes(reader.uint32())
  try {
    return { type: "S", value: fatalUtf8.decode(value) }
  } catch {
    return { type: "S-bytes", value: Buffer.from(value) }
  }
}

/** A number where it is exact, else a bigint. */
const narrowed = (value: bigint): number | bigint =>
  value >= BigInt(Number.MIN_SAFE_INTEGER) && value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : value

const readField = (reader: ByteReader, depth: number): Field => {
  const letter = String.fromCharCode(reader.uint8())
  switch (letter) {
    case "S":
      return readText(reader)
    case "x":
      return { type: "x", value: Buffer.from(reader.bytes(reader.uint32())) }
    case "t":
      return { type: "t", value: reader.uint8() !== 0 }
    case "V":
      return { type: "V", value: undefined }
    case "b":
      return { type: "b", value: reader.int8() }
    case "B":
      return { type: "B", value: reader.uint8() }
    case "s":
      return { type: "s", value: reader.int16() }
    case "u":
      return { type: "u", value: reader.uint16() }
    case "I":
      return { type: "I", value: reader.int32() }
    case "i":
      return { type: "i", value: reader.uint32() }
    case "l":
    case "L":
      return { type: letter, value: narrowed(reader.bigint64()) }
    case "T":
      return { type: "T", value: narrowed(BigInt.asUintN(64, reader.bigint64())) }
    case "f":
      return { type: "f", value: reader.buffer.readFloatBE(reader.skip(4)) }
    case "d":
      return { type: "d", value: reader.float64() }
    case "D":
      return { type: "D", value: { scale: reader.uint8(), unscaled: reader.int32() } }
    case "F":
      return { type: "F", value: readTable(reader, depth + 1) }
    case "A":
      return { type: "A", value: readArray(reader, depth + 1) }
    default:
      throw new BytesError(`field type ${JSON.stringify(letter)} is not known`)
  }
}

const endOf = (reader: ByteReader, depth: number): number => {
  const size = reader.uint32()
  if (size > reader.remaining) throw new BytesError(`a table of ${size} bytes where ${reader.remaining} are left`)
  if (depth > depthMax) throw new BytesError(`tables are nested deeper than ${depthMax}`)
  return reader.position + size
}

/** Nothing in a table reaches beyond its length. */
const within = (reader: ByteReader, end: number): boolean => {
  if (reader.position > end) throw new BytesError("a field reaches beyond the end of its table")
  return reader.position < end
}

const readArray = (reader: ByteReader, depth: number): ReadonlyArray<Field> => {
  const end = endOf(reader, depth)
  const fields: Array<Field> = []
  while (within(reader, end)) fields.push(readField(reader, depth))
  return fields
}

/** As much of a text as a short string holds: 255 bytes, in whole characters. */
export const shortened = (text: string): string => {
  if (text.length <= 85 || Buffer.byteLength(text) <= 255) return text
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(255)).read)
}

/** Bytes that are no UTF-8 grow as they are decoded, and the name must fit when it is written again. */
const readName = (reader: ByteReader): string => shortened(reader.utf8(reader.uint8()))

/** @throws BytesError */
export const readTable = (reader: ByteReader, depth = 0): FieldTable => {
  const end = endOf(reader, depth)
  if (reader.position === end) return emptyTable
  const fields = new Map<string, Field>()
  while (within(reader, end)) fields.set(readName(reader), readField(reader, depth))
  return fields
}

/** Writes what `write` writes with its length before it. */
const sized = (writer: ByteWriter, write: () => void): void => {
  const at = writer.ensure(4)
  writer.position = at + 4
  write()
  writer.setUint32(at, writer.position - at - 4)
}

export const writeShortText = (writer: ByteWriter, text: string): void => {
  const at = writer.ensure(1)
  writer.position = at + 1
  const size = writer.utf8(text)
  if (size > 255) throw new BytesError(`a short string of ${size} bytes`)
  writer.setUint8(at, size)
}

export const writeField = (writer: ByteWriter, field: Field): void => {
  writer.uint8(field.type.charCodeAt(0))
  switch (field.type) {
    case "S":
      return sized(writer, () => writer.utf8(field.value))
    case "S-bytes":
    case "x":
      writer.uint32(field.value.length)
      return writer.bytes(field.value)
    case "t":
      return writer.uint8(field.value ? 1 : 0)
    case "V":
      return
    case "b":
    case "B":
      return writer.uint8(Number(field.value))
    case "s":
    case "u":
      return writer.uint16(Number(field.value))
    case "I":
    case "i":
      return writer.uint32(Number(field.value))
    case "l":
    case "L":
    case "T":
      return writer.bigint64(BigInt.asIntN(64, BigInt(field.value)))
    case "f": {
      const at = writer.ensure(4)
      writer.position = writer.buffer.writeFloatBE(field.value, at)
      return
    }
    case "d":
      return writer.float64(field.value)
    case "D":
      writer.uint8(field.value.scale)
      return writer.uint32(field.value.unscaled)
    case "F":
      return writeTable(writer, field.value)
    case "A":
      return sized(writer, () => {
        for (const one of field.value) writeField(writer, one)
      })
  }
}

export const writeTable = (writer: ByteWriter, table: FieldTable): void =>
  sized(writer, () => {
    for (const [name, field] of table) {
      writeShortText(writer, name)
      writeField(writer, field)
    }
  })

const integerTypes = "bBsuIilL"

export const isInteger = ({ type }: Field): boolean => integerTypes.includes(type)

/**
 * Equal as RabbitMQ compares arguments and headers: integers of all widths are one type (clients choose the width by the value), floats
 * are another, text is never a number.
 */
export const sameField = (left: Field, right: Field): boolean => {
  if (integerTypes.includes(left.type) && integerTypes.includes(right.type)) return left.value === right.value
  if ((left.type === "f" || left.type === "d") && (right.type === "f" || right.type === "d")) return left.value === right.value
  if (left.type !== right.type) return false
  switch (left.type) {
    case "x":
    case "S-bytes":
      return left.value.equals(right.value as Buffer)
    case "D": {
      const other = right.value as typeof left.value
      return left.value.scale === other.scale && left.value.unscaled === other.unscaled
    }
    case "A": {
      const other = right.value as ReadonlyArray<Field>
      return left.value.length === other.length && left.value.every((one, index) => sameField(one, other[index] as Field))
    }
    case "F":
      return sameTable(left.value, right.value as FieldTable)
    default:
      return left.value === right.value
  }
}

export const sameTable = (left: FieldTable, right: FieldTable): boolean => {
  if (left.size !== right.size) return false
  for (const [name, field] of left) {
    const other = right.get(name)
    if (other === undefined || !sameField(field, other)) return false
  }
  return true
}

export const text = (value: string): Field => ({ type: "S", value })
export const bool = (value: boolean): Field => ({ type: "t", value })
export const long = (value: number): Field => ({ type: "l", value })
export const table = (fields: Readonly<Record<string, Field>>): Field => ({ type: "F", value: tableOf(fields) })
export const tableOf = (fields: Readonly<Record<string, Field>>): FieldTable => new Map(Object.entries(fields))
