/**
 * Basic properties as plain data, the `AmqpProperties` of the broker's own publishers and consumers, and back.
 */
import type { AmqpProperties } from "@effectmq/messaging/publisher/BrokerPublisher"
import { headerBytes } from "@effectmq/messaging/messages/MessageHeaders"
import type { Properties } from "../codec/ContentHeader.js"
import type { Field, FieldTable } from "../codec/FieldTable.js"

const plainField = (field: Field): unknown => {
  switch (field.type) {
    case "F":
      return field.value.has("!") ? { "!": "object", value: plainTable(field.value) } : plainTable(field.value)
    case "A":
      return field.value.map(plainField)
    case "T":
      return { "!": "timestamp", value: typeof field.value === "bigint" ? String(field.value) : field.value }
    case "D":
      return { "!": "decimal", value: { places: field.value.scale, digits: field.value.unscaled >>> 0 } }
    case "f":
    case "d":
      return { "!": "double", value: field.value }
    default:
      if (typeof field.value !== "bigint") return field.value ?? null
      return Number.isSafeInteger(Number(field.value)) ? Number(field.value) : { "!": "long", value: String(field.value) }
  }
}

const plainTable = (table: FieldTable) => Object.fromEntries(Array.from(table, ([name, field]) => [name, plainField(field)]))

const fieldOf = (given: unknown): Field => {
  if (typeof given === "string") return { type: "S", value: given }
  if (typeof given === "boolean") return { type: "t", value: given }
  if (typeof given === "number") return { type: Number.isSafeInteger(given) ? "l" : "d", value: given }
  if (typeof given !== "object" || given === null) return { type: "V", value: undefined }
  if (given instanceof Uint8Array) return { type: "x", value: headerBytes(given) }
  if (Array.isArray(given)) return { type: "A", value: given.map(fieldOf) }
  const { "!": type, value } = given as Readonly<Record<string, unknown>>
  if (type === "timestamp" && Number.isSafeInteger(value)) return { type: "T", value: value as number }
  if (typeof value === "string" && /^-?\d{1,20}$/.test(value)) {
    if (type === "long") return { type: "l", value: BigInt.asIntN(64, BigInt(value)) }
    if (type === "timestamp") return { type: "T", value: BigInt.asUintN(64, BigInt(value)) }
  }
  if (type === "object" && typeof value === "object" && value !== null) return { type: "F", value: tableOf(value) }
  if (type === "double" && typeof value === "number") return { type: "d", value }
  const { digits, places } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (type === "decimal" && typeof digits === "number" && typeof places === "number") {
    return { type: "D", value: { scale: places, unscaled: digits | 0 } }
  }
  return { type: "F", value: tableOf(given) }
}

const tableOf = (given: object): FieldTable => new Map(Object.entries(given).map(([name, one]) => [name, fieldOf(one)]))

export const toPlain = ({ headers, ...rest }: Properties): AmqpProperties => ({
  ...rest,
  headers: headers && plainTable(headers)
})

/** Without `userId`: nobody here has checked it. */
export const fromPlain = ({ headers, userId: _, ...rest }: AmqpProperties): Properties => ({
  ...rest,
  headers: typeof headers === "object" && headers !== null ? tableOf(headers) : undefined
})
