/**
 * Converts values that one version of a schema wrote into the cells of another version's columns.
 *
 * Fields are paired by the rules of their format: by name and alias in Avro, by number in Protobuf, and by name in JSON.
 * Invariant: a cell holds the written value, or the conversion reports a loss, and the row then keeps the raw value.
 */
import { isUtf8 } from "node:buffer"
import { openDecodingRoom } from "@effectmq/registry/payloads/values"
import type { DecodingRoom } from "@effectmq/runtime/memory/DecodingRoom"
import { Decimal, type Scaled } from "@effectmq/registry/logical/Decimal"
import { jsonValueOf, LogicalValue, meaningOf } from "@effectmq/registry/logical/LogicalValue"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import type { Shape, ShapeField } from "@effectmq/registry/ParsedSchema"
import {
  DecimalText,
  integerOf,
  isExactNumber,
  isFields,
  type JsonReplacer,
  narrowed,
  stringifyExact,
  VerbatimNumber
} from "@effectmq/schemas/json/ExactJson"
import { type ColumnType, type Logical, logicalNameOf, logicalOf, type ScaledType } from "./ColumnType.js"

type Convert = (value: unknown) => unknown

export const base64 = (bytes: Uint8Array): string => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64")

const negativeZero = new DecimalText("-0.0")

/** A JSON column shows a `timestamp-millis` as its number. It shows any other time as text, because that count would be misread. */
const columnValueOf = (given: unknown): unknown => {
  const value = meaningOf(given)
  return value instanceof TimeValue && value.kind === "timestamp" && value.scale === 3
    ? narrowed(value.units)
    : jsonValueOf(given)
}

const withinJson: JsonReplacer = {
  replace: (given) => {
    const value = columnValueOf(given)
    if (typeof value !== "number") return value instanceof Uint8Array ? base64(value) : value
    return Object.is(value, -0) ? negativeZero : Number.isFinite(value) ? value : String(value)
  }
}

/** Bytes are written in base64. NaN and the infinities, which JSON lacks, are written as strings. */
export const toJson = (value: unknown): string => stringifyExact(value, withinJson)

/** A typed column converts from the base type, because the writer's logical type may differ from the column's. */
const baseOf = (value: unknown): unknown =>
  value instanceof LogicalValue ? value.base : value instanceof VerbatimNumber ? Number(value) : value

/** A surrogate without its partner has no encoding in UTF-8. */
const loneSurrogate = /\p{Surrogate}/u

/** Stands for a writer whose type is not known from its schema. */
const untyped: Shape = { type: "json" }

/** The absolute value of a cell must stay below this. DuckDB converts times to microseconds, and takes the largest for infinity. */
const boundOf = (column: ScaledType): bigint => {
  if (column.type === "decimal") return 10n ** BigInt(column.precision)
  if (column.type === "time") return 86_400n * 10n ** BigInt(column.scale)
  return column.scale === 3 ? 9n * 10n ** 15n : column.scale === 6 ? 9n * 10n ** 18n : 2n ** 63n - 1n
}

/** About what a cell takes until its row group has been encoded. */
const cellBytes = 128

export class Resolution {
  /** Whether the cells of the latest value do not show all that it holds. */
  hasLoss = false
  private readonly convertWhole: Convert
  private room: DecodingRoom | undefined

  constructor(
    reader: Shape,
    writer: Shape,
    private readonly keepsBaseTypes: boolean
  ) {
    this.convertWhole = this.of(reader, writer)
  }

  /** Converts a whole value. A struct becomes an object with a cell for each field. Throws `PayloadError` if a small node has no room. */
  convert(value: unknown): unknown {
    this.hasLoss = false
    this.room = openDecodingRoom()
    return this.convertWhole(value)
  }

  /** Reports a loss. The cell gets the nearest value, if there is one. */
  private lose(nearest: unknown = null): unknown {
    this.hasLoss = true
    return nearest
  }

  private of(reader: Shape, writer: Shape): Convert {
    const present = this.ofPresent(reader, writer)
    const convert: Convert = reader.type === "json" ? present : (value) => present(baseOf(value))
    const isAmbiguous = writer.type === "json" && writer.isAmbiguous === true
    return (value) => (value === null || value === undefined ? null : isAmbiguous ? this.lose(convert(value)) : convert(value))
  }

  private ofPresent(reader: Shape, writer: Shape): Convert {
    if (reader.type === "json") return writer.type === "json" ? toJson : (value) => this.lose(toJson(value))
    if (reader.type === "list") {
      const item = this.of(reader.item, writer.type === "list" ? writer.item : writer)
      // Protobuf reads a single value as a repeated field.
      return (value) => {
        if (!Array.isArray(value)) return writer.type === "json" ? this.lose() : [item(value)]
        this.room?.take(cellBytes * value.length)
        return value.map(item)
      }
    }
    const logical = logicalOf(reader, this.keepsBaseTypes)
    if (logical !== undefined) return this.ofLogical(logical, writer)
    if (reader.type === "struct") return this.ofStruct(reader.fields, writer)
    const [read, written] = [logicalNameOf(reader), logicalNameOf(writer)]
    const convert = this.ofScalar(reader.type)
    if (written === undefined || written === read) return convert
    return (value) => this.lose(read === undefined ? convert(value) : null)
  }

  private ofStruct(fields: ReadonlyArray<ShapeField>, writer: Shape): Convert {
    const written = writer.type === "struct" ? writer.fields : undefined
    const byKey = new Map(written?.map((field) => [field.number ?? field.name, field]))
    const members = fields.map((field) => {
      const keys = field.number === undefined ? [field.name, ...(field.aliases ?? [])] : [field.number]
      const source = keys.map((key) => byKey.get(key)).find((found) => found !== undefined)
      // JSON can have a property that its own version does not declare. Avro and Protobuf have a default for a new field.
      const sourceName = source?.name ?? (field.default === undefined || written === undefined ? field.name : undefined)
      return {
        name: field.name,
        sourceName,
        convert: this.of(field.shape, source?.shape ?? (sourceName === undefined ? field.shape : untyped)),
        default: field.default
      }
    })
    const used = new Set(members.map(({ sourceName }) => sourceName))
    return (value) => {
      if (!isFields(value)) return this.lose()
      for (const name in value) if (!used.has(name)) this.hasLoss = true
      this.room?.take(cellBytes * (1 + members.length))
      const cells: Record<string, unknown> = Object.create(null)
      for (const { convert, default: usual, name, sourceName } of members) {
        cells[name] = convert(sourceName !== undefined && Object.hasOwn(value, sourceName) ? value[sourceName] : usual)
      }
      return cells
    }
  }

  /** A writer without a logical type is read by the reader's, as in Avro's schema resolution. */
  private ofLogical(reader: Logical, writer: Shape): Convert {
    const { family, read } = logicalOf(writer, false) ?? reader
    if (family !== reader.family || writer.type === "json") return () => this.lose()
    const cellOf = this.ofMeaning(reader.column)
    return (value) => {
      const natural = read(value)
      return natural === undefined ? this.lose() : cellOf(natural)
    }
  }

  private ofMeaning(column: ColumnType): Convert {
    if ("scale" in column) return this.ofScaled(column)
    // An Avro duration is the only meaning with parts.
    if (column.type === "struct")
      return (parts) => Object.fromEntries(Object.entries(parts as object).map(([name, count]) => [name, BigInt(count)]))
    const scalar = this.ofScalar(column.type)
    if (column.type === "date") return (date) => scalar(Number((date as TimeValue).units))
    return (value) => scalar(value instanceof Decimal ? value.text : value)
  }

  private ofScaled(column: ScaledType): Convert {
    const bound = boundOf(column)
    return (value) => {
      const { scale, units } = value as Scaled
      let cell = units
      if (scale !== column.scale) {
        const factor = 10n ** BigInt(Math.abs(column.scale - scale))
        cell = scale < column.scale ? units * factor : units / factor
        if (scale > column.scale && units % factor !== 0n) {
          if (column.type === "decimal") return this.lose()
          cell = this.lose(units < 0n ? cell - 1n : cell) as bigint
        }
      }
      if (cell >= bound || cell <= (column.type === "time" ? -1n : -bound)) return this.lose()
      return column.type === "time" && column.scale === 3 ? Number(cell) : cell
    }
  }

  private ofScalar(type: Shape["type"] | ColumnType["type"]): Convert {
    switch (type) {
      case "boolean":
        return (value) => (typeof value === "boolean" ? value : this.lose())
      case "int32":
      case "date":
        return (value) => (typeof value === "number" && (value | 0) === value ? value : this.lose())
      case "int64":
      case "uint64":
        return (value) => {
          const integer = isExactNumber(value) ? integerOf(value) : undefined
          const fits =
            integer !== undefined && (type === "int64" ? BigInt.asIntN(64, integer) : BigInt.asUintN(64, integer)) === integer
          return fits ? integer : this.lose()
        }
      case "float":
      case "double":
        return (value) => {
          if (!isExactNumber(value)) return this.lose()
          const nearest = type === "float" ? Math.fround(Number(value)) : Number(value)
          return Object.is(nearest, value) ? nearest : this.lose(Number.isFinite(nearest) ? nearest : null)
        }
      case "string":
        return (value) => {
          if (typeof value === "string") return loneSurrogate.test(value) ? this.lose() : value
          return value instanceof Uint8Array && isUtf8(value) ? Buffer.from(value).toString() : this.lose()
        }
      case "bytes":
        return (value) => (value instanceof Uint8Array ? value : typeof value === "string" ? Buffer.from(value) : this.lose())
      default:
        return (value) => value
    }
  }
}
