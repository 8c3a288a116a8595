/**
 * The columns of a file, and a record as a row of them.
 *
 * Nothing is lost silently: a value that cannot be decoded, or that does not fit the columns, stays whole in `_value` or `_value_bytes`.
 */
import { isUtf8 } from "node:buffer"
import type { Shape, ShapeField } from "@effectmq/registry/ParsedSchema"
import type { ReadHeader } from "@effectmq/schemas/record/RecordCursor"

/** A value for each column, null where it has none. 64-bit integers are bigints, and JSON is text. */
export type Row = ReadonlyArray<unknown>

/** Makes the bytes of a file, piece by piece. */
export interface Sink {
  write(rows: ReadonlyArray<Row>): Uint8Array
  end(): Uint8Array
}

const own: ReadonlyArray<ShapeField> = [
  { name: "_partition", shape: { type: "int32" } },
  { name: "_offset", shape: { type: "int64" } },
  { name: "_timestamp", shape: { type: "timestamp-ms" } },
  { name: "_key", shape: { type: "string" } },
  { name: "_key_bytes", shape: { type: "bytes" } },
  { name: "_headers", shape: { type: "json" } },
  { name: "_value", shape: { type: "string" } },
  { name: "_value_bytes", shape: { type: "bytes" } }
]

export const base64 = (bytes: Uint8Array): string => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64")

/** With every digit of a bigint, and bytes in base64. */
export const toJson = (value: unknown): string => {
  if (typeof value === "bigint") return String(value)
  if (typeof value !== "object" || value === null) return JSON.stringify(value) ?? "null"
  if (value instanceof Uint8Array) return `"${base64(value)}"`
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`
  return `{${Object.entries(value).map(([key, member]) => `${JSON.stringify(key)}:${toJson(member)}`)}}`
}

const misfit = new Error("the value does not fit its column")

const integer = (value: unknown, isSigned: boolean): bigint => {
  if (typeof value !== "bigint" && !Number.isSafeInteger(value)) throw misfit
  const big = BigInt(value as number)
  if ((isSigned ? BigInt.asIntN(64, big) : BigInt.asUintN(64, big)) !== big) throw misfit
  return big
}

const member = (value: object, name: string): unknown =>
  Object.hasOwn(value, name) ? (value as Record<string, unknown>)[name] : null
const isStruct = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)

/** Throws where it does not fit: another version of the schema may have another type there. */
const cell = (shape: Shape, value: unknown): unknown => {
  if (value === null || value === undefined) return null
  switch (shape.type) {
    case "json":
      return toJson(value)
    case "int64":
    case "uint64":
    case "timestamp-ms":
    case "timestamp-us":
      return integer(value, shape.type !== "uint64")
    case "list":
      if (Array.isArray(value)) return value.map((item) => cell(shape.item, item))
      break
    case "struct":
      if (isStruct(value))
        return Object.fromEntries(shape.fields.map((one) => [one.name, cell(one.shape, member(value, one.name))]))
      break
    case "int32":
    case "date":
      if (typeof value === "number" && (value | 0) === value) return value
      break
    case "bytes":
      if (value instanceof Uint8Array) return value
      break
    default:
      if (typeof value === (shape.type === "float" || shape.type === "double" ? "number" : shape.type)) return value
  }
  throw misfit
}

const textOrBytes = (bytes: Buffer | undefined) =>
  bytes === undefined ? [null, null] : isUtf8(bytes) ? [bytes.toString(), null] : [null, bytes]

const headersOf = (headers: ReadonlyArray<ReadHeader>): string | null => {
  const shown = ({ name, value }: ReadHeader) =>
    value === undefined || isUtf8(value) ? { name, value: value?.toString() ?? null } : { name, base64: base64(value) }
  return headers.length === 0 ? null : JSON.stringify(headers.map(shown))
}

const cellsIn = (shape: Shape): number =>
  shape.type === "struct"
    ? shape.fields.reduce((sum, one) => sum + cellsIn(one.shape), 0)
    : shape.type === "list"
      ? cellsIn(shape.item)
      : 1

export interface RowSource {
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | undefined
  readonly value: Buffer | undefined
  readonly headers: ReadonlyArray<ReadHeader>
}

export class Columns {
  /** Those of the schema, then our own. */
  readonly all: ReadonlyArray<ShapeField>
  /** Of one row, with those of nested records. */
  readonly cellCount: number
  private readonly fields: ReadonlyArray<ShapeField>
  private readonly nulls: Row

  /** A schema that is no record is the one column `value`. */
  constructor(private readonly shape: Shape | undefined) {
    this.fields = shape === undefined ? [] : shape.type === "struct" ? shape.fields : [{ name: "value", shape }]
    this.nulls = this.fields.map(() => null)
    const taken = new Set(own.map(({ name }) => name))
    const free = (name: string): string => (name === "" || taken.size === taken.add(name).size ? free(`${name}_`) : name)
    this.all = [...this.fields.map((field) => ({ ...field, name: free(field.name) })), ...own]
    this.cellCount = cellsIn({ type: "struct", fields: this.all })
  }

  /** `decode` throws where the value is not of the schema. */
  rowOf({ headers, key, offset, partition, timestampMs, value }: RowSource, decode: (value: Buffer) => unknown): Row {
    const cells = value === undefined || this.shape === undefined ? undefined : this.cellsOf(value, decode)
    const place = [partition, BigInt(offset), BigInt(timestampMs)]
    return [
      ...(cells ?? this.nulls),
      ...place,
      ...textOrBytes(key),
      headersOf(headers),
      ...textOrBytes(cells ? undefined : value)
    ]
  }

  private cellsOf(bytes: Buffer, decode: (value: Buffer) => unknown): Row | undefined {
    try {
      const value = decode(bytes)
      if (this.shape?.type !== "struct") return [cell(this.fields[0].shape, value)]
      return isStruct(value) ? this.fields.map(({ name, shape }) => cell(shape, member(value, name))) : undefined
    } catch {
      return undefined
    }
  }
}
