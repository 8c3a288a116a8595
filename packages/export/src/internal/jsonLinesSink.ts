/**
 * JSON Lines: an object for each row, without its null columns. Times are numbers, and bytes base64.
 */
import type { Shape, ShapeField } from "@effectmq/registry/ParsedSchema"
import { type Row, type Sink, toJson } from "./Columns.js"

const textOf = (shape: Shape, value: unknown): string => {
  if (value === null) return "null"
  if (shape.type === "list") return `[${(value as Row).map((item) => textOf(shape.item, item))}]`
  if (shape.type !== "struct") return shape.type === "json" ? (value as string) : toJson(value)
  return objectOf(shape.fields, (name) => (value as Record<string, unknown>)[name])
}

const objectOf = (fields: ReadonlyArray<ShapeField>, valueAt: (name: string, at: number) => unknown): string => {
  let text = ""
  for (let at = 0; at < fields.length; at++) {
    const { name, shape } = fields[at]
    const value = valueAt(name, at)
    if (value !== null) text += `${text === "" ? "" : ","}${JSON.stringify(name)}:${textOf(shape, value)}`
  }
  return `{${text}}`
}

export const jsonLinesSink = (columns: ReadonlyArray<ShapeField>): Sink => ({
  write: (rows) => Buffer.from(rows.map((row) => `${objectOf(columns, (_, at) => row[at])}\n`).join("")),
  end: () => new Uint8Array(0)
})
