/**
 * A table as a line of facts.txt, so that the two can be compared; `makeFacts.mjs` says how it is written.
 */
import type { ApiTable } from "../../src/codec/ApiTable.js"
import type { Field, Fields } from "../../src/codec/Struct.js"

type Range = readonly [first: number, last: number]

const defaultOf = (fallback: unknown): string => {
  if (fallback === null || fallback === true) return `=${fallback}`
  return typeof fallback === "number" && fallback !== 0 ? `=${fallback}` : ""
}

const describeField = (name: string, field: Field<unknown, unknown>, valid: Range, isRequest: boolean): string => {
  const { nullableSince, since, tag, until, wire } = field
  const within: Range = [Math.max(since, valid[0]), Math.min(until, valid[1])]
  let text = `${name}:`
  if (wire.struct === undefined) text += wire.name
  else text += `${wire.name.startsWith("[]") ? "[]" : ""}{${describeFields(wire.struct.fields, within, isRequest)}}`
  if (nullableSince !== undefined) text += nullableSince <= within[0] ? "?" : `?${nullableSince}`
  if (until < valid[1]) text += `@${since <= valid[0] ? 0 : since}-${until}`
  else if (since > valid[0]) text += `@${since}`
  if (tag !== undefined) text += `#${tag}`
  return isRequest || tag !== undefined ? text + defaultOf(field.fallback) : text
}

const describeFields = (fields: Fields, valid: Range, isRequest: boolean): string =>
  Object.entries(fields)
    .filter(([, { until }]) => until >= valid[0])
    .map(([name, field]) => describeField(name, field, valid, isRequest))
    .join(" ")

/** `valid`: the versions that Kafka has, of which the table may answer fewer. Fields of older ones are left out. */
export const describeTable = (table: ApiTable, kind: "request" | "response", valid: Range): string => {
  const flexible = Number.isFinite(table.flexibleSince) ? table.flexibleSince : "none"
  const text = describeFields(table[kind].fields, valid, kind === "request")
  return `${table.name} ${table.key} ${kind} ${valid.join("-")} ${flexible}: ${text}`
}
