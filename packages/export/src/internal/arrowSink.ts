/**
 * Arrow's IPC streaming format: the schema, a record batch for each write, and the end marker.
 */
import type { ScalarType, Shape, ShapeField } from "@effectmq/registry/ParsedSchema"
import * as Arrow from "@uwdata/flechette"
import type { Row, Sink } from "./Columns.js"

type Types = Readonly<Record<ScalarType, Arrow.DataType>>

/** As the values are laid out. The library would take times as milliseconds in a number. */
const stored: Types = {
  boolean: Arrow.bool(),
  int32: Arrow.int32(),
  int64: Arrow.int64(),
  uint64: Arrow.uint64(),
  float: Arrow.float32(),
  double: Arrow.float64(),
  string: Arrow.utf8(),
  json: Arrow.utf8(),
  bytes: Arrow.binary(),
  date: Arrow.int32(),
  "timestamp-ms": Arrow.int64(),
  "timestamp-us": Arrow.int64()
}

const declared: Types = {
  ...stored,
  date: Arrow.dateDay(),
  "timestamp-ms": Arrow.timestamp(Arrow.TimeUnit.MILLISECOND, "UTC"),
  "timestamp-us": Arrow.timestamp(Arrow.TimeUnit.MICROSECOND, "UTC")
}

const typeOf = (shape: Shape, types: Types): Arrow.DataType => {
  if (shape.type === "struct") return Arrow.struct(shape.fields.map((one) => Arrow.field(one.name, typeOf(one.shape, types))))
  return shape.type === "list" ? Arrow.list(typeOf(shape.item, types)) : types[shape.type]
}

const endMarker = Uint8Array.of(255, 255, 255, 255, 0, 0, 0, 0)

/** A whole stream in its two parts, without the end marker. A message begins with four marker bytes and its length. */
const streamOf = (columns: ReadonlyArray<ShapeField>, rows: ReadonlyArray<Row>, types: Types) => {
  const built = columns.map(({ name, shape }, at): [string, Arrow.Column<unknown>] => [
    name,
    Arrow.columnFromArray(
      rows.map((row) => row[at]),
      typeOf(shape, types),
      { useBigInt: true }
    )
  ])
  const bytes = Arrow.tableToIPC(Arrow.tableFromColumns(built), { format: "stream" }) as Uint8Array
  const schemaEnd = 8 + new DataView(bytes.buffer, bytes.byteOffset).getInt32(4, true)
  return { schema: bytes.subarray(0, schemaEnd), batches: bytes.subarray(schemaEnd, bytes.length - endMarker.length) }
}

export const arrowSink = (columns: ReadonlyArray<ShapeField>): Sink => {
  let head = [streamOf(columns, [], declared).schema]
  const behindHead = (bytes: Uint8Array) => {
    const whole = Buffer.concat([...head, bytes])
    head = []
    return whole
  }
  return { write: (rows) => behindHead(streamOf(columns, rows, stored).batches), end: () => behindHead(endMarker) }
}
