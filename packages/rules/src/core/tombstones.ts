/**
 * Tells expressions that can describe a tombstone from those that cannot.
 *
 * An expression that only reads fields of the payload finds them all missing in a tombstone. Its result looks like a record with empty
 * fields, and would refresh the row that the tombstone deletes. One that uses the payload itself, as `is_null(payload)` does, shows the difference.
 */
import type { Frame } from "./Frame.js"
import type { Expression, Selected } from "./parse.js"

export type PayloadUse = "none" | "fields" | "whole"

const decoders: ReadonlySet<string> = new Set(["json_decode", "schema_decode"])

const isPayload = (expression: Expression): boolean => expression.is === "name" && expression.name === "payload"

const partsOf = (expression: Expression): ReadonlyArray<Expression | undefined> => {
  switch (expression.is) {
    case "constant":
    case "name":
      return []
    case "field":
    case "not":
      return [expression.of]
    case "index":
      return [expression.of, expression.from, expression.to]
    case "binary":
      return [expression.left, expression.right]
    case "case":
      return [expression.subject, ...expression.branches.flat(), expression.otherwise]
    default:
      return expression.items
  }
}

export const combinedUse = (uses: ReadonlyArray<PayloadUse>): PayloadUse =>
  uses.includes("whole") ? "whole" : uses.includes("fields") ? "fields" : "none"

export const payloadUseOf = (expression: Expression): PayloadUse => {
  if (isPayload(expression)) return "whole"
  const opens =
    expression.is === "field" || expression.is === "index" || (expression.is === "call" && decoders.has(expression.name))
  return combinedUse(
    partsOf(expression).map((part) => (part === undefined ? "none" : opens && isPayload(part) ? "fields" : payloadUseOf(part)))
  )
}

/** How the fields of SELECT use the payload. */
export interface Selection {
  readonly payloadUse: PayloadUse
  readonly hasStar: boolean
}

export const selectionOf = (fields: ReadonlyArray<Selected>): Selection => ({
  payloadUse: combinedUse(fields.flatMap((field) => (field === "*" ? [] : [payloadUseOf(field.expression)]))),
  hasStar: fields.includes("*")
})

/** Whether the input is a tombstone that a rule may pass on. Only a record of a stored topic can be one. */
export const isTombstone = ({ input }: Frame): boolean =>
  input.field("offset") !== undefined && input.field("payload") === undefined
