/**
 * JSON Lines: an object for each row, without its null columns. Times are numbers, and bytes base64.
 */
import { decimalText } from "@effectmq/registry/logical/Decimal"
import type { Row, Sink } from "./Columns.js"
import type { Column, ColumnType } from "./ColumnType.js"
import { toJson } from "./Resolution.js"

const textOf = (column: ColumnType, value: unknown): string => {
  if (value === null) return "null"
  if (column.type === "list") return `[${(value as Row).map((item) => textOf(column.item, item))}]`
  if (column.type === "decimal") return decimalText({ units: value as bigint, scale: column.scale })
  if (column.type !== "struct") return column.type === "json" ? (value as string) : toJson(value)
  return objectOf(column.fields, (name) => (value as Record<string, unknown>)[name])
}

const objectOf = (fields: ReadonlyArray<Column>, valueAt: (name: string, at: number) => unknown): string => {
  let text = ""
  for (let at = 0; at < fields.length; at++) {
    const { name, type } = fields[at]
    const value = valueAt(name, at)
    if (value !== null) text += `${text === "" ? "" : ","}${JSON.stringify(name)}:${textOf(type, value)}`
  }
  return `{${text}}`
}

export const jsonLinesSink = (columns: ReadonlyArray<Column>): Sink => ({
  write: (rows) => Buffer.from(rows.map((row) => `${objectOf(columns, (_, at) => row[at])}\n`).join("")),
  end: () => new Uint8Array(0)
})
