/**
 * Arrow's IPC streaming format: the schema, a record batch for each write, and the end marker.
 */
import * as Arrow from "@uwdata/flechette"
import type { Row, Sink } from "./Columns.js"
import type { Column, ColumnType, PlainType } from "./ColumnType.js"

/** The library would take dates and times as milliseconds in a number. So batches are built as they are stored, as integers. */
type Use = "stored" | "declared"

const plainTypes: Readonly<Record<PlainType, Arrow.DataType>> = {
  boolean: Arrow.bool(),
  int32: Arrow.int32(),
  int64: Arrow.int64(),
  uint64: Arrow.uint64(),
  float: Arrow.float32(),
  double: Arrow.float64(),
  string: Arrow.utf8(),
  json: Arrow.utf8(),
  bytes: Arrow.binary(),
  date: Arrow.int32()
}

const unitByScale = { 3: Arrow.TimeUnit.MILLISECOND, 6: Arrow.TimeUnit.MICROSECOND, 9: Arrow.TimeUnit.NANOSECOND }

const typeOf = (column: ColumnType, use: Use): Arrow.DataType => {
  switch (column.type) {
    case "struct":
      return Arrow.struct(column.fields.map((one) => Arrow.field(one.name, typeOf(one.type, use))))
    case "list":
      return Arrow.list(typeOf(column.item, use))
    case "decimal":
      return Arrow.decimal128(column.precision, column.scale)
    case "time":
      return use === "declared" ? Arrow.time(unitByScale[column.scale]) : column.scale === 3 ? Arrow.int32() : Arrow.int64()
    case "timestamp":
    case "local-timestamp":
      return use === "stored"
        ? Arrow.int64()
        : Arrow.timestamp(unitByScale[column.scale], column.type === "timestamp" ? "UTC" : null)
    default:
      return column.type === "date" && use === "declared" ? Arrow.dateDay() : plainTypes[column.type]
  }
}

const endMarker = Uint8Array.of(255, 255, 255, 255, 0, 0, 0, 0)

/** A whole stream in its two parts, without the end marker. A message begins with four marker bytes and its length. */
const streamOf = (columns: ReadonlyArray<Column>, rows: ReadonlyArray<Row>, use: Use) => {
  const built = columns.map(({ name, type }, at): [string, Arrow.Column<unknown>] => [
    name,
    Arrow.columnFromArray(
      rows.map((row) => row[at]),
      typeOf(type, use),
      { useBigInt: true }
    )
  ])
  const bytes = Arrow.tableToIPC(Arrow.tableFromColumns(built), { format: "stream" }) as Uint8Array
  const schemaEnd = 8 + new DataView(bytes.buffer, bytes.byteOffset).getInt32(4, true)
  return { schema: bytes.subarray(0, schemaEnd), batches: bytes.subarray(schemaEnd, bytes.length - endMarker.length) }
}

export const arrowSink = (columns: ReadonlyArray<Column>): Sink => {
  let head = [streamOf(columns, [], "declared").schema]
  const behindHead = (bytes: Uint8Array) => {
    const whole = Buffer.concat([...head, bytes])
    head = []
    return whole
  }
  return { write: (rows) => behindHead(streamOf(columns, rows, "stored").batches), end: () => behindHead(endMarker) }
}
