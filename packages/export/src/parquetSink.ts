/**
 * Parquet, compressed with Snappy: a row group for each write.
 */
import { ByteWriter, ParquetWriter } from "hyparquet-writer"
import type { Row, Sink } from "./Columns.js"
import type { Column, ColumnType, PlainType, ScaledType } from "./ColumnType.js"
import { ParquetFooter } from "./ParquetFooter.js"

type Element = ConstructorParameters<typeof ParquetWriter>[0]["schema"][number]

const unitByScale = { 3: "MILLIS", 6: "MICROS", 9: "NANOS" } as const

/** Iceberg prescribes the smallest physical type. Plain files keep the types that earlier files beside them have. */
const decimalStorageOf = (precision: number, isIceberg: boolean): Partial<Element> => {
  if (precision <= 18) return { type: isIceberg && precision <= 9 ? "INT32" : "INT64" }
  return { type: "FIXED_LEN_BYTE_ARRAY", type_length: isIceberg ? Math.ceil((precision * Math.log2(10) + 1) / 8) : 16 }
}

const scaledElementOf = (column: ScaledType, isIceberg: boolean): Partial<Element> => {
  if (column.type === "decimal") {
    const { precision, scale } = column
    const stored = decimalStorageOf(precision, isIceberg)
    return { ...stored, converted_type: "DECIMAL", precision, scale, logical_type: { type: "DECIMAL", precision, scale } }
  }
  const unit = unitByScale[column.scale]
  if (column.type === "time")
    return { type: unit === "MILLIS" ? "INT32" : "INT64", logical_type: { type: "TIME", isAdjustedToUTC: false, unit } }
  const isAdjustedToUTC = column.type === "timestamp"
  return {
    type: "INT64",
    ...(isAdjustedToUTC && unit !== "NANOS" && { converted_type: `TIMESTAMP_${unit}` as const }),
    logical_type: { type: "TIMESTAMP", isAdjustedToUTC, unit }
  }
}

const text: Partial<Element> = { type: "BYTE_ARRAY", converted_type: "UTF8", logical_type: { type: "STRING" } }

const elementByScalar: Readonly<Record<PlainType, Partial<Element>>> = {
  boolean: { type: "BOOLEAN" },
  int32: { type: "INT32" },
  int64: { type: "INT64" },
  uint64: { type: "INT64", converted_type: "UINT_64" },
  float: { type: "FLOAT" },
  double: { type: "DOUBLE" },
  string: text,
  json: text,
  bytes: { type: "BYTE_ARRAY" },
  date: { type: "INT32", converted_type: "DATE", logical_type: { type: "DATE" } }
}

const elementsOf = ({ id, name, type: column }: Column): ReadonlyArray<Element> => {
  const element = { name, repetition_type: "OPTIONAL", ...(id !== undefined && { field_id: id }) } as const
  if (column.type === "struct") {
    return [{ ...element, num_children: column.fields.length }, ...column.fields.flatMap(elementsOf)]
  }
  if (column.type !== "list")
    return [{ ...element, ...("scale" in column ? scaledElementOf(column, id !== undefined) : elementByScalar[column.type]) }]
  return [
    { ...element, converted_type: "LIST", logical_type: { type: "LIST" }, num_children: 1 },
    { name: "list", repetition_type: "REPEATED", num_children: 1 },
    ...elementsOf({ name: "element", type: column.item, id: column.itemId })
  ]
}

/** The least and greatest value stay in memory until the footer, so only columns of small values have them. */
const hasStatistics = ({ type }: ColumnType): boolean => !["string", "json", "bytes", "list", "struct"].includes(type)

/** The library's dictionary encoding takes -0 and 0 for the same value. */
const hasNegativeZero = (column: ColumnType, cell: unknown): boolean => {
  if (cell === null) return false
  if (column.type === "list") return (cell as Row).some((item) => hasNegativeZero(column.item, item))
  if (column.type !== "struct") return Object.is(cell, -0)
  return column.fields.some(({ name, type }) => hasNegativeZero(type, (cell as Record<string, unknown>)[name]))
}

export const parquetSink = (columns: ReadonlyArray<Column>, footerBytesMax = Number.POSITIVE_INFINITY): Sink => {
  const writer = new ByteWriter()
  const schema = [{ name: "root", num_children: columns.length }, ...columns.flatMap(elementsOf)]
  const file = new ParquetWriter({ writer, schema })
  const footer = new ParquetFooter(schema)
  const written = () => {
    const bytes = new Uint8Array(writer.getBuffer())
    writer.index = 0
    return bytes
  }
  return {
    write: (rows) => {
      const columnData = columns.map(({ id, name, type }, at) => ({
        name,
        data: rows.map((row) => row[at]),
        offsetIndex: false,
        statistics: hasStatistics(type),
        // Every reader of Iceberg tables has this encoding. Otherwise, booleans would be encoded as runs.
        ...(id !== undefined && type.type === "boolean" && { encoding: "PLAIN" as const }),
        ...(rows.some((row) => hasNegativeZero(type, row[at])) && { encoding: "PLAIN" as const })
      }))
      void file.write({ columnData, rowGroupSize: rows.length })
      for (const group of file.row_groups.splice(0)) footer.add(group)
      if (footer.sizeBytes > footerBytesMax)
        throw new Error(
          "the footer is too large for this node: export fewer records, use another format, or raise node.memoryBytes"
        )
      file.pendingIndexes.length = 0
      return written()
    },
    end: () => Buffer.concat([written(), footer.bytes()])
  }
}
