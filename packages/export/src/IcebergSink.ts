/**
 * A Parquet file as format version 2 of Iceberg needs it: with field ids, times in microseconds, no unsigned integers, and column metrics.
 */
import type { ColumnMetrics } from "@effectmq/schemas/rpc/IcebergRpcs"
import { fitsTimestamp, type IcebergField, type IcebergType } from "./IcebergField.js"
import { ColumnBounds } from "./ColumnBounds.js"
import type { Row, Sink } from "./Columns.js"
import type { Column, ColumnType } from "./ColumnType.js"
import { parquetSink } from "./parquetSink.js"

type Cells = Record<string, unknown>

/** The names of Iceberg's metadata columns and of our partition fields, and those that only these files have. */
export const icebergReservedNames = [
  ...["_file", "_pos", "_deleted", "_spec_id", "_row_id", "_last_updated_sequence_number"],
  ...["_timestamp_hour", "_timestamp_day", "_topic_partition", "_timestamp_millis"]
]

/** This is also the default of Iceberg's own writers. Our own columns always have metrics. */
const measuredColumnsMax = 100

const nameByType = {
  ...{ boolean: "boolean", int32: "int", int64: "long", uint64: "decimal(20, 0)", float: "float", double: "double" },
  ...{ string: "string", json: "string", bytes: "binary", date: "date" },
  ...{ time: "time", timestamp: "timestamptz", "local-timestamp": "timestamp" }
} as const

/** A time in nanoseconds becomes an integer, which keeps all its digits. */
const storedTypeOf = (column: ColumnType): ColumnType => {
  if (column.type === "list") return { type: "list", item: storedTypeOf(column.item) }
  if (column.type === "struct")
    return { type: "struct", fields: column.fields.map((field) => ({ ...field, type: storedTypeOf(field.type) })) }
  if (column.type === "uint64") return { type: "decimal", precision: 20, scale: 0 }
  if (column.type === "decimal" || !("scale" in column)) return column
  return column.scale === 9 ? { type: "int64" } : { type: column.type, scale: 6 }
}

const icebergTypeOf = (column: ColumnType): IcebergType => {
  if (column.type === "list") return { item: icebergTypeOf(column.item) }
  if (column.type === "struct") return { fields: column.fields.map(icebergFieldOf) }
  return column.type === "decimal" ? `decimal(${column.precision}, ${column.scale})` : nameByType[column.type]
}

const icebergFieldOf = ({ aliases, name, number, type }: Column): IcebergField => ({
  name,
  type: icebergTypeOf(type),
  aliases,
  number
})

const hasMillis = (column: ColumnType): boolean => {
  if (column.type === "list") return hasMillis(column.item)
  if (column.type === "struct") return column.fields.some(({ type }) => hasMillis(type))
  return column.type !== "decimal" && "scale" in column && column.scale === 3
}

const millisMax = (2n ** 63n - 1n) / 1000n

/** Producers use the greatest `long` for "never", and 64 bits cannot count its microseconds. */
const fitsMicros = (column: ColumnType, cell: unknown): boolean => {
  if (cell === null || !hasMillis(column)) return true
  if (column.type === "list") return (cell as Row).every((item) => fitsMicros(column.item, item))
  if (column.type === "struct") return column.fields.every(({ name, type }) => fitsMicros(type, (cell as Cells)[name]))
  return (cell as bigint) >= -millisMax && (cell as bigint) <= millisMax
}

const inMicros = (column: ColumnType, cell: unknown): unknown => {
  if (cell === null || !hasMillis(column)) return cell
  if (column.type === "list") return (cell as Row).map((item) => inMicros(column.item, item))
  if (column.type !== "struct") return fitsMicros(column, cell) ? BigInt(cell as number | bigint) * 1000n : null
  return Object.fromEntries(column.fields.map(({ name, type }) => [name, inMicros(type, (cell as Cells)[name])]))
}

const withIds = (column: Column, nextId: () => number): Column => {
  const id = nextId()
  const { type } = column
  if (type.type === "struct")
    return { ...column, id, type: { type: "struct", fields: type.fields.map((field) => withIds(field, nextId)) } }
  if (type.type !== "list") return { ...column, id }
  const item = withIds({ name: "element", type: type.item }, nextId)
  return { ...column, id, type: { type: "list", item: item.type, itemId: item.id } }
}

interface Leaf {
  readonly bounds: ColumnBounds
  readonly cellOf: (row: Row) => unknown
}

/** Iceberg does not filter by the values in lists. */
const leavesOf = ({ id = 0, type }: Column, cellOf: Leaf["cellOf"]): ReadonlyArray<Leaf> => {
  if (type.type === "list") return []
  if (type.type !== "struct") return [{ bounds: new ColumnBounds(id, type.type), cellOf }]
  return type.fields.flatMap((field) => leavesOf(field, (row) => (cellOf(row) as Cells | null)?.[field.name] ?? null))
}

export class IcebergSink implements Sink {
  private readonly stored: ReadonlyArray<Column>
  private readonly timestampAt: number
  private leaves: ReadonlyArray<Leaf> = []
  private file: Sink | undefined

  constructor(private readonly columns: ReadonlyArray<Column>) {
    this.timestampAt = columns.findIndex(({ name }) => name === "_timestamp")
    // `_partition` is one of Iceberg's metadata columns.
    const stored = columns.map((column) => ({
      ...column,
      name: column.name === "_partition" ? "_topic_partition" : column.name,
      type: storedTypeOf(column.type)
    }))
    this.stored = [...stored, { name: "_timestamp_millis", type: { type: "int64" } }]
  }

  get fields(): ReadonlyArray<IcebergField> {
    return this.stored.map(icebergFieldOf)
  }

  /** Must precede `write`. `ids` has the id of each field and list element, depth first. */
  identify(ids: ReadonlyArray<number>): void {
    let next = 0
    const columns = this.stored.map((column) => withIds(column, () => ids[next++]))
    const leaves = columns.map((column, at) => leavesOf(column, (row) => row[at]))
    const ownAt = columns.findIndex(({ name }) => name === "_topic_partition")
    this.leaves = [...leaves.slice(0, ownAt).flat().slice(0, measuredColumnsMax), ...leaves.slice(ownAt).flat()]
    this.file = parquetSink(columns)
  }

  holds(cells: Row): boolean {
    return cells.every((cell, at) => fitsMicros(this.columns[at].type, cell))
  }

  write(given: ReadonlyArray<Row>): Uint8Array {
    const { columns, timestampAt } = this
    const withMillis = [...columns.keys()].filter((at) => hasMillis(columns[at].type))
    const rows = given.map((row) => {
      const cells = [...row, null]
      for (const at of withMillis) cells[at] = inMicros(columns[at].type, row[at])
      if (fitsTimestamp(Number(row[timestampAt]))) return cells
      // As a double, the largest 64-bit time is rounded up to 2^63.
      const millis = row[timestampAt] as bigint
      return cells.with(timestampAt, null).with(-1, millis === 2n ** 63n ? millis - 1n : millis)
    })
    for (const { bounds, cellOf } of this.leaves) for (const row of rows) bounds.add(cellOf(row))
    return (this.file as Sink).write(rows)
  }

  end(): Uint8Array {
    return (this.file as Sink).end()
  }

  metrics(): ReadonlyArray<ColumnMetrics> {
    return this.leaves.map(({ bounds }) => bounds.metrics())
  }
}
