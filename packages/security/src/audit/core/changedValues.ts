/**
 * Compares the old and the new state of a changed object, field by field. The result is bounded, and shows no recognisable secret.
 */
import type { ChangedValue } from "@effectmq/schemas/admin/Changes"
import { isSecretName, redactText, redactValue } from "@effectmq/schemas/config/Redaction"
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"

/** A state is undefined if the object does not exist. */
export interface ChangedStates {
  readonly before: unknown
  readonly after: unknown
}

/** A value that is compared, and shown only as a mask. */
export class Hidden {
  constructor(readonly value: unknown) {}
}

export const hidden = (value: unknown): Hidden | undefined => (value === undefined ? undefined : new Hidden(value))

const fieldsMax = 32
const textMax = 500
/** Of a long text, so many characters before the first difference are shown. */
const leadLength = 100
const mask = "***"

const isRecord = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Hidden)

/** Nested fields are named by their path. */
const flatten = (value: unknown, path = "", fields = new Map<string, unknown>()): ReadonlyMap<string, unknown> => {
  if (isRecord(value))
    for (const [name, item] of Object.entries(value)) flatten(item, path === "" ? name : `${path}.${name}`, fields)
  else if (value !== undefined && value !== null) fields.set(path || "value", value)
  return fields
}

const jsonOf = (value: unknown): string | undefined => (value === undefined ? undefined : stringifyWithBigInts(value))

const commonLength = (left = "", right = ""): number => {
  let length = 0
  while (length < left.length && left[length] === right[length]) length++
  return length
}

const excerpt = (text: string | undefined, start: number): string | undefined => {
  if (text === undefined || text.length <= textMax) return text
  return `${start > 0 ? "..." : ""}${ownPrefix(text.slice(start), textMax).toWellFormed()}${text.length - start > textMax ? "..." : ""}`
}

const changeOf = (field: string, before: unknown, after: unknown): ChangedValue => {
  const name = ownPrefix(redactText(field, mask), textMax)
  const isSecret = (value: unknown) =>
    value instanceof Hidden || (isSecretName(field) && (typeof value === "string" || Array.isArray(value)))
  if (isSecret(before) || isSecret(after)) {
    const replaced = before === undefined ? mask : `${mask} (new)`
    return { field: name, before: before === undefined ? undefined : mask, after: after === undefined ? undefined : replaced }
  }
  const [old, now] = [before, after].map((value) => jsonOf(redactValue(value, mask)))
  const start = Math.max(0, commonLength(old, now) - leadLength)
  return { field: name, before: excerpt(old, start), after: excerpt(now, start) }
}

/** Returns undefined if nothing differs. A text under a name such as `password` counts as `Hidden`. */
export const changedValues = (states: ChangedStates | undefined): ReadonlyArray<ChangedValue> | undefined => {
  const [before, after] = [flatten(states?.before), flatten(states?.after)]
  const fields = [...new Set([...before.keys(), ...after.keys()])].filter(
    (field) => jsonOf(before.get(field)) !== jsonOf(after.get(field))
  )
  if (fields.length === 0) return undefined
  const values = fields.slice(0, fieldsMax).map((field) => changeOf(field, before.get(field), after.get(field)))
  return fields.length > fieldsMax ? [...values, { field: "further fields", after: String(fields.length - fieldsMax) }] : values
}
