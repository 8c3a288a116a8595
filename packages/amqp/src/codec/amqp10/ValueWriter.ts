/**
 * Encodes values, each in its shortest form. Elements of arrays take the widest, which fits them all.
 */
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import type { Value } from "./Value.js"

const wideCodes: Readonly<Record<Exclude<Value["type"], "described">, number>> = {
  null: 0x40,
  boolean: 0x56,
  ubyte: 0x50,
  byte: 0x51,
  ushort: 0x60,
  short: 0x61,
  uint: 0x70,
  int: 0x71,
  float: 0x72,
  char: 0x73,
  decimal32: 0x74,
  ulong: 0x80,
  long: 0x81,
  double: 0x82,
  timestamp: 0x83,
  decimal64: 0x84,
  decimal128: 0x94,
  uuid: 0x98,
  binary: 0xb0,
  string: 0xb1,
  symbol: 0xb3,
  list: 0xd0,
  map: 0xd1,
  array: 0xf0
}

const writeConstructor = (writer: ByteWriter, value: Value): void => {
  if (value.type !== "described") return writer.uint8(wideCodes[value.type])
  writer.uint8(0)
  writeValue(writer, value.descriptor)
  writeConstructor(writer, value.value)
}

const writeElements = (writer: ByteWriter, value: Value): void => {
  if (value.type === "map") {
    writer.uint32(value.value.length * 2)
    for (const pair of value.value) for (const one of pair) writeValue(writer, one)
  } else if (value.type === "list") {
    writer.uint32(value.value.length)
    for (const one of value.value) writeValue(writer, one)
  } else if (value.type === "array") {
    writer.uint32(value.value.length)
    writeConstructor(writer, value.value[0] ?? { type: "symbol", value: "" })
    for (const one of value.value) writeWide(writer, one)
  } else if (value.type === "binary") writer.bytes(value.value)
  else writer.utf8(value.value as string)
}

/** What follows the constructor. */
const writeWide = (writer: ByteWriter, value: Value): void => {
  switch (value.type) {
    case "null":
      return
    case "described":
      return writeWide(writer, value.value)
    case "boolean":
    case "ubyte":
    case "byte":
      return writer.uint8(Number(value.value))
    case "ushort":
    case "short":
      return writer.uint16(Number(value.value))
    case "uint":
    case "int":
    case "char":
      return writer.uint32(Number(value.value))
    case "ulong":
    case "long":
    case "timestamp":
      return writer.bigint64(BigInt.asIntN(64, BigInt(value.value)))
    case "float": {
      const at = writer.ensure(4)
      writer.position = writer.buffer.writeFloatBE(value.value, at)
      return
    }
    case "double":
      return writer.float64(value.value)
    case "uuid":
    case "decimal32":
    case "decimal64":
    case "decimal128":
      return writer.bytes(value.value)
    default: {
      const at = writer.position
      writer.uint32(0)
      writeElements(writer, value)
      writer.setUint32(at, writer.position - at - 4)
    }
  }
}

/** Rewrites the value at `at` with a size and a count of one byte, where they fit. */
const shorten = (writer: ByteWriter, at: number): void => {
  const { buffer, position } = writer
  const code = buffer[at] as number
  const hasCount = code >= 0xc0
  const from = at + (hasCount ? 8 : 5)
  if (position - from > 255 || (hasCount && buffer.readUInt32BE(at + 5) > 255)) return
  buffer[at] = code - 0x10
  buffer[at + 1] = position - from
  buffer.copyWithin(at + 2, from, position)
  writer.position = at + 2 + position - from
}

export const writeValue = (writer: ByteWriter, value: Value): void => {
  const { type } = value
  if (type === "described") {
    writer.uint8(0)
    writeValue(writer, value.descriptor)
    writeValue(writer, value.value)
  } else if (type === "boolean") writer.uint8(value.value ? 0x41 : 0x42)
  else if (type === "list" && value.value.length === 0) writer.uint8(0x45)
  else if ((type === "uint" || type === "ulong") && value.value < 256) {
    if (value.value === 0) writer.uint8(type === "uint" ? 0x43 : 0x44)
    else writer.uint16((type === "uint" ? 0x5200 : 0x5300) | Number(value.value))
  } else if ((type === "int" || type === "long") && value.value >= -128 && value.value < 128) {
    writer.uint16((type === "int" ? 0x5400 : 0x5500) | (Number(value.value) & 0xff))
  } else {
    const at = writer.position
    writer.uint8(wideCodes[type])
    writeWide(writer, value)
    if (wideCodes[type] >= 0xb0) shorten(writer, at)
  }
}
