/**
 * The columns of a file, and a record as a row of them.
 *
 * Invariant: nothing is lost. A value that the columns do not show completely also stays whole in `_value` or `_value_bytes`.
 */
import { isUtf8 } from "node:buffer"
import type { ReadHeader } from "@effectmq/schemas/record/RecordCursor"
import type { TopicRecord } from "@effectmq/topics/TopicReader"
import type { Column, ColumnType } from "./ColumnType.js"
import { base64 } from "./Resolution.js"
import type { Resolved } from "./ValueReader.js"

/** A value for each column, null where it has none. 64-bit integers are bigints, and JSON is text. */
export type Row = ReadonlyArray<unknown>

/** Makes the bytes of a file, piece by piece. */
export interface Sink {
  write(rows: ReadonlyArray<Row>): Uint8Array
  end(): Uint8Array
  /** Whether the file shows all of these cells of the schema's columns. Absent: it does. */
  holds?(cells: Row): boolean
}

const own: ReadonlyArray<Column> = [
  { name: "_partition", type: { type: "int32" } },
  { name: "_offset", type: { type: "int64" } },
  { name: "_timestamp", type: { type: "timestamp", scale: 3 } },
  { name: "_key", type: { type: "string" } },
  { name: "_key_bytes", type: { type: "bytes" } },
  { name: "_headers", type: { type: "json" } },
  { name: "_value", type: { type: "string" } },
  { name: "_value_bytes", type: { type: "bytes" } }
]

const textOrBytes = (bytes: Buffer | undefined) =>
  bytes === undefined ? [null, null] : isUtf8(bytes) ? [bytes.toString(), null] : [null, bytes]

const headersOf = (headers: ReadonlyArray<ReadHeader>): string | null => {
  const shown = ({ name, value }: ReadHeader) =>
    value === undefined || isUtf8(value) ? { name, value: value?.toString() ?? null } : { name, base64: base64(value) }
  return headers.length === 0 ? null : JSON.stringify(headers.map(shown))
}

const cellsIn = (column: ColumnType): number => {
  if (column.type === "struct") return column.fields.reduce((sum, one) => sum + cellsIn(one.type), 0)
  return column.type === "list" ? cellsIn(column.item) : 1
}

/** Appends underscores to a name that is reserved. Readers ignore the case of names. */
const renamed = (fields: ReadonlyArray<Column>, reservedNames: ReadonlyArray<string>): ReadonlyArray<Column> => {
  const reserved = new Set(["", ...reservedNames, ...own.map(({ name }) => name)])
  const taken = new Set([...reserved, ...fields.map(({ name }) => name.toLowerCase())])
  const free = (name: string): string => (taken.size === taken.add(name.toLowerCase()).size ? free(`${name}_`) : name)
  return fields.map((field) => (reserved.has(field.name.toLowerCase()) ? { ...field, name: free(field.name) } : field))
}

export class Columns {
  /** Those of the schema, then our own. */
  readonly all: ReadonlyArray<Column>
  /** Of one row, with those of nested records. */
  readonly cellCount: number
  private readonly fields: ReadonlyArray<Column>
  private readonly nulls: Row

  /** A schema that is no record is the one column `value`. */
  constructor(
    private readonly type: ColumnType | undefined,
    reservedNames: ReadonlyArray<string>
  ) {
    this.fields = type === undefined ? [] : type.type === "struct" ? type.fields : [{ name: "value", type }]
    this.nulls = this.fields.map(() => null)
    this.all = [...renamed(this.fields, reservedNames), ...own]
    this.cellCount = cellsIn({ type: "struct", fields: this.all })
  }

  rowOf({ headers, key, offset, partition, timestampMs, value }: TopicRecord, resolved: Resolved | undefined, sink?: Sink): Row {
    const cells = this.cellsOf(resolved?.cells ?? null)
    return [
      ...cells,
      partition,
      BigInt(offset),
      BigInt(timestampMs),
      ...textOrBytes(key),
      headersOf(headers),
      ...textOrBytes(resolved === undefined || resolved.hasLoss || sink?.holds?.(cells) === false ? value : undefined)
    ]
  }

  private cellsOf(cells: unknown): Row {
    if (cells === null) return this.nulls
    return this.type?.type === "struct" ? this.fields.map(({ name }) => (cells as Record<string, unknown>)[name]) : [cells]
  }
}
