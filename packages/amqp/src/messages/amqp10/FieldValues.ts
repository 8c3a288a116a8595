/**
 * Values of AMQP 1.0 as fields of 0.9.1's tables, and back.
 */
import { isUtf8 } from "node:buffer"
import type { Field, FieldTable, IntegerType as Letter } from "../../codec/FieldTable.js"
import {
  binary,
  boolean,
  integer,
  type IntegerType,
  list,
  map,
  nil,
  type Pairs,
  string,
  textOf,
  type Value
} from "../../codec/amqp10/Value.js"

const letterByType: Readonly<Record<IntegerType, Letter>> = {
  byte: "b",
  ubyte: "B",
  short: "s",
  ushort: "u",
  int: "I",
  uint: "i",
  long: "l",
  ulong: "l"
}

const typeByLetter: Readonly<Record<Letter, IntegerType>> = {
  b: "byte",
  B: "ubyte",
  s: "short",
  u: "ushort",
  I: "int",
  i: "uint",
  l: "long",
  L: "long"
}

export const isShortText = (text: string): boolean => text.length <= 85 || Buffer.byteLength(text) <= 255

export const uuidUrn = (bytes: Buffer): string =>
  `urn:uuid:${bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")}`

/** undefined: 0.9.1 has nothing like it. */
export const fieldOf = (value: Value): Field | undefined => {
  switch (value.type) {
    case "null":
      return { type: "V", value: undefined }
    case "boolean":
      return { type: "t", value: value.value }
    case "string":
    case "symbol":
      return { type: "S", value: value.value }
    case "binary":
      return { type: "x", value: value.value }
    case "uuid":
      return { type: "S", value: uuidUrn(value.value) }
    case "float":
      return { type: "f", value: value.value }
    case "double":
      return { type: "d", value: value.value }
    case "timestamp":
      return value.value < 0 ? undefined : { type: "T", value: Math.floor(Number(value.value) / 1000) }
    case "char":
      return value.value > 0x10ffff ? undefined : { type: "S", value: String.fromCodePoint(Number(value.value)) }
    case "list":
    case "array":
      return { type: "A", value: value.value.flatMap((one) => fieldOf(one) ?? []) }
    case "map":
      return { type: "F", value: tableOfPairs(value.value) }
    case "described":
    case "decimal32":
    case "decimal64":
    case "decimal128":
      return undefined
    default:
      return value.value >= 2n ** 63n ? undefined : { type: letterByType[value.type], value: value.value }
  }
}

/** Without the entries that a table cannot hold. */
export const tableOfPairs = (pairs: Pairs): FieldTable => {
  const fields = new Map<string, Field>()
  for (const [key, value] of pairs) {
    const name = textOf(key)
    const field = fieldOf(value)
    if (name !== undefined && field !== undefined && isShortText(name)) fields.set(name, field)
  }
  return fields
}

/** Clients recurse into values, and so does the codec, whose limit this stays below. */
const depthMax = 24

export const valueOfField = (field: Field, depth = 0): Value => {
  switch (field.type) {
    case "V":
      return nil
    case "t":
      return boolean(field.value)
    case "S":
      return string(field.value)
    case "x":
    case "S-bytes":
      return binary(field.value)
    case "f":
      return { type: "float", value: field.value }
    case "d":
      return { type: "double", value: field.value }
    case "D":
      return { type: "double", value: Number(`${field.value.unscaled}e-${field.value.scale}`) }
    case "T":
      return integer("timestamp", Number(field.value) * 1000)
    case "A":
      return depth >= depthMax ? nil : list(field.value.map((one) => valueOfField(one, depth + 1)))
    case "F":
      return depth >= depthMax ? nil : map(pairsOfTable(field.value, depth + 1))
    default:
      return integer(typeByLetter[field.type], field.value)
  }
}

export const pairsOfTable = (table: FieldTable, depth = 0): Pairs =>
  Array.from(table, ([name, field]) => [string(name), valueOfField(field, depth)])

export const textOfBytes = (bytes: Buffer): string | undefined => (isUtf8(bytes) ? bytes.toString() : undefined)
