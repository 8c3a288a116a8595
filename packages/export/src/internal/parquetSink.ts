/**
 * Parquet, compressed with Snappy: a row group for each write.
 */
import type { ScalarType, Shape, ShapeField } from "@effectmq/registry/ParsedSchema"
import { ByteWriter, ParquetWriter } from "hyparquet-writer"
import type { Sink } from "./Columns.js"
import { ParquetFooter } from "./ParquetFooter.js"

type Element = ConstructorParameters<typeof ParquetWriter>[0]["schema"][number]

const instant = (unit: "MILLIS" | "MICROS"): Partial<Element> => ({
  type: "INT64",
  converted_type: `TIMESTAMP_${unit}`,
  logical_type: { type: "TIMESTAMP", isAdjustedToUTC: true, unit }
})

const text: Partial<Element> = { type: "BYTE_ARRAY", converted_type: "UTF8" }

const elementByScalar: Readonly<Record<ScalarType, Partial<Element>>> = {
  boolean: { type: "BOOLEAN" },
  int32: { type: "INT32" },
  int64: { type: "INT64" },
  uint64: { type: "INT64", converted_type: "UINT_64" },
  float: { type: "FLOAT" },
  double: { type: "DOUBLE" },
  string: text,
  json: text,
  bytes: { type: "BYTE_ARRAY" },
  date: { type: "INT32", converted_type: "DATE" },
  "timestamp-ms": instant("MILLIS"),
  "timestamp-us": instant("MICROS")
}

const elementsOf = (name: string, shape: Shape): ReadonlyArray<Element> => {
  const element = { name, repetition_type: "OPTIONAL" } as const
  if (shape.type === "struct") {
    return [{ ...element, num_children: shape.fields.length }, ...shape.fields.flatMap((one) => elementsOf(one.name, one.shape))]
  }
  if (shape.type !== "list") return [{ ...element, ...elementByScalar[shape.type] }]
  return [
    { ...element, converted_type: "LIST", num_children: 1 },
    { name: "list", repetition_type: "REPEATED", num_children: 1 },
    ...elementsOf("element", shape.item)
  ]
}

/** The least and greatest value stay in memory until the footer, so only columns of small values have them. */
const hasStatistics = ({ type }: Shape): boolean => !["string", "json", "bytes", "list", "struct"].includes(type)

export const parquetSink = (columns: ReadonlyArray<ShapeField>): Sink => {
  const writer = new ByteWriter()
  const schema = [
    { name: "root", num_children: columns.length },
    ...columns.flatMap(({ name, shape }) => elementsOf(name, shape))
  ]
  const file = new ParquetWriter({ writer, schema })
  const footer = new ParquetFooter(schema)
  const written = () => {
    const bytes = new Uint8Array(writer.getBuffer())
    writer.index = 0
    return bytes
  }
  return {
    write: (rows) => {
      const columnData = columns.map(({ name, shape }, at) => ({
        name,
        data: rows.map((row) => row[at]),
        offsetIndex: false,
        statistics: hasStatistics(shape)
      }))
      void file.write({ columnData, rowGroupSize: rows.length })
      for (const group of file.row_groups.splice(0)) footer.add(group)
      file.pendingIndexes.length = 0
      return written()
    },
    end: () => Buffer.concat([written(), footer.bytes()])
  }
}
