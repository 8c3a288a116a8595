/**
 * Field tables as JSON, for people, files and HTTP: whole numbers are 64-bit integers, others doubles. Bytes are text in base64.
 * An integer beyond 2^53 is a bigint, so the JSON text is read with `parseWithBigInts` and written with `stringifyWithBigInts`.
 */
import { narrowed } from "@effectmq/schemas/json/ExactJson"
import type { Field, FieldTable } from "./FieldTable.js"

const toValue = (field: Field): unknown => {
  switch (field.type) {
    case "F":
      return tableToJson(field.value)
    case "A":
      return field.value.map(toValue)
    case "x":
    case "S-bytes":
      return field.value.toString("base64")
    case "D":
      return field.value.unscaled / 10 ** field.value.scale
    case "V":
      return null
    default:
      return typeof field.value === "bigint" ? narrowed(field.value) : field.value
  }
}

export const tableToJson = (table: FieldTable): Readonly<Record<string, unknown>> =>
  table.size === 0 ? {} : Object.fromEntries([...table].map(([name, field]) => [name, toValue(field)]))

const fromValue = (value: unknown): Field => {
  if (typeof value === "string") return { type: "S", value }
  if (typeof value === "boolean") return { type: "t", value }
  if (typeof value === "number") return Number.isSafeInteger(value) ? { type: "l", value } : { type: "d", value }
  if (typeof value === "bigint")
    return BigInt.asIntN(64, value) === value ? { type: "l", value } : { type: "d", value: Number(value) }
  if (Array.isArray(value)) return { type: "A", value: value.map(fromValue) }
  if (typeof value === "object" && value !== null) return { type: "F", value: tableFromJson(value) }
  return { type: "V", value: undefined }
}

export const tableFromJson = (value: object): FieldTable =>
  new Map(Object.entries(value).map(([name, one]) => [name, fromValue(one)]))
