/**
 * The types of a file's columns, and the logical types of schemas that map to them.
 */
import { avroConversionOf, durationParts, messageConversionOf } from "@effectmq/registry/logical/Conversion"
import type { ScalarType, Shape, ShapeField } from "@effectmq/registry/ParsedSchema"

export type PlainType = Exclude<ScalarType, "timestamp-ms" | "timestamp-us">

/** The digits after the decimal point of a second: milliseconds, microseconds or nanoseconds. */
export type TimeScale = 3 | 6 | 9

/** A value is a bigint that counts units of 10^-scale. Only a time of day in milliseconds is a number. */
export type ScaledType =
  | { readonly type: "decimal"; readonly precision: number; readonly scale: number }
  | { readonly type: "time" | "timestamp" | "local-timestamp"; readonly scale: TimeScale }

export type ColumnType =
  | { readonly type: PlainType }
  | ScaledType
  | { readonly type: "list"; readonly item: ColumnType; readonly itemId?: number | undefined }
  | { readonly type: "struct"; readonly fields: ReadonlyArray<Column> }

export interface Column {
  readonly name: string
  readonly type: ColumnType
  /** The field id in an Iceberg table. */
  readonly id?: number | undefined
  readonly aliases?: ShapeField["aliases"] | undefined
  readonly number?: ShapeField["number"] | undefined
}

export interface Logical {
  /** A value can be converted to another logical type of the same family. */
  readonly family: string
  readonly column: ColumnType
  /** Returns the meaning of a decoded value, or undefined if the value is invalid. */
  read(value: unknown): unknown
}

type Mapping = Omit<Logical, "read">

/** DuckDB reads a wider decimal as a double, so those are written as text. */
const precisionMax = 38

const time = (type: "time" | "timestamp" | "local-timestamp", scale: TimeScale): Mapping => ({
  family: type,
  column: { type, scale }
})

const text: ColumnType = { type: "string" }
const date: Mapping = { family: "date", column: { type: "date" } }
const bigDecimal: Mapping = { family: "big-decimal", column: text }

/** A well-known message that is not listed here keeps its fields as a struct. */
const mappingsByName: Readonly<Record<string, Mapping | undefined>> = {
  date,
  "time-millis": time("time", 3),
  "time-micros": time("time", 6),
  "timestamp-millis": time("timestamp", 3),
  "timestamp-micros": time("timestamp", 6),
  "timestamp-nanos": time("timestamp", 9),
  "local-timestamp-millis": time("local-timestamp", 3),
  "local-timestamp-micros": time("local-timestamp", 6),
  "local-timestamp-nanos": time("local-timestamp", 9),
  "big-decimal": bigDecimal,
  uuid: { family: "uuid", column: text },
  duration: {
    family: "duration",
    column: { type: "struct", fields: durationParts.map((name) => ({ name, type: { type: "int64" } })) }
  },
  // Nanoseconds in 64 bits would end in the year 2262.
  "google.protobuf.Timestamp": time("timestamp", 6),
  "google.type.Date": date,
  "google.type.TimeOfDay": time("time", 6),
  "confluent.type.Decimal": bigDecimal
}

/** The logical types that release 0.6.0 mapped. */
const mappedAtFirst: ReadonlySet<string> = new Set(["date", "timestamp-millis", "timestamp-micros"])

/** The column of these messages has the type of their only field. A `google.type.Decimal` is already text, and is not rewritten. */
const wrapperName = /^google\.(protobuf\.(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value|type\.Decimal)$/

export const logicalNameOf = (shape: Shape): string | undefined =>
  "logical" in shape && shape.logical !== undefined ? `${shape.logical.name} ${shape.logical.scale}` : undefined

/** `keepsBaseTypes`: only the logical types of release 0.6.0 are mapped. */
export const logicalOf = (shape: Shape, keepsBaseTypes: boolean): Logical | undefined => {
  if (!("logical" in shape) || shape.logical === undefined) return undefined
  const { name, precision = 0, scale = 0 } = shape.logical
  if (keepsBaseTypes && !mappedAtFirst.has(name)) return undefined
  const conversion = shape.type === "struct" ? messageConversionOf(name, shape.fields) : avroConversionOf(shape.logical)
  if (conversion === undefined) return undefined
  const { read } = conversion
  if (name === "decimal")
    return { family: name, column: precision > precisionMax ? text : { type: name, precision, scale }, read }
  if (shape.type === "struct" && wrapperName.test(name)) {
    const column = columnTypeOf(shape.fields[0].shape, false)
    return { family: name, column, read: (message) => (message as { readonly value: unknown }).value }
  }
  const mapping = mappingsByName[name]
  return mapping && { ...mapping, read }
}

/** Whether a column, or a part of one, is JSON text. */
export const hasJson = (shape: Shape): boolean =>
  shape.type === "struct"
    ? shape.fields.some((field) => hasJson(field.shape))
    : shape.type === "list"
      ? hasJson(shape.item)
      : shape.type === "json"

export const columnTypeOf = (shape: Shape, keepsBaseTypes: boolean): ColumnType => {
  const logical = logicalOf(shape, keepsBaseTypes)
  if (logical !== undefined) return logical.column
  if (shape.type === "list") return { type: "list", item: columnTypeOf(shape.item, keepsBaseTypes) }
  if (shape.type !== "struct") return { type: shape.type as PlainType }
  const columnOf = ({ aliases, name, number, shape }: ShapeField): Column => ({
    name,
    aliases,
    number,
    type: columnTypeOf(shape, keepsBaseTypes)
  })
  return { type: "struct", fields: shape.fields.map(columnOf) }
}
