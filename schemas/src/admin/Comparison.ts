/**
 * Compares a stored object with a request for it, field by field. The routes that end in `/compare` do so for objects with secrets.
 */
import * as Schema from "effect/Schema"
import { isFields, stringifyWithBigInts } from "../json/ExactJson.js"

/** The names of the fields that a `PUT` with the same body would change. */
export const Comparison = Schema.Struct({ differences: Schema.Array(Schema.String) })

const sorted = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(sorted)
  if (!isFields(value)) return value
  const entries = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, field]) => [name, sorted(field)]))
}

/** Equal values have the same text, whatever the order of their fields. Unlike `stableJson`, this accepts AMQP's 64-bit integers. */
export const canonicalText = (value: unknown): string => stringifyWithBigInts(sorted(value ?? null))

/** A field that is null counts as absent. */
export const differingFields = (present: object, wanted: object): ReadonlyArray<string> => {
  const [before, after] = [new Map(Object.entries(present)), new Map(Object.entries(wanted))]
  const names = new Set([...after.keys(), ...before.keys()])
  return [...names].filter((name) => canonicalText(before.get(name)) !== canonicalText(after.get(name)))
}
