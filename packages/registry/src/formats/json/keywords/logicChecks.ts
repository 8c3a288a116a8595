/**
 * The keywords that apply subschemas to the value itself, and those that depend on what these have evaluated [Core 2020-12, 10.2 and 11].
 */
import type { Fields } from "../../../payloads/values.js"
import { listOf } from "../JsonNodes.js"
import type { Check, Evaluated, KeywordContext, Subschema } from "../Subschema.js"
import type { Failure } from "../Validation.js"

/** Applies a subschema that may fail. If it does, it has evaluated nothing. */
const tries = (schema: Subschema, value: unknown, parent: unknown, key: string | number, evaluated: Evaluated | undefined) => {
  const before = evaluated?.length ?? 0
  if (schema.check(value, parent, key, evaluated)) return true
  if (evaluated !== undefined) evaluated.length = before
  return false
}

const choiceCheck = ({ node, subschema, validation }: KeywordContext, keyword: "anyOf" | "oneOf"): Check => {
  const branches = listOf(node[keyword]).map(subschema)
  const reason = keyword === "oneOf" ? "must match exactly one schema in oneOf" : "must match a schema in anyOf"
  return (value, parent, key, evaluated) => {
    let matches = 0
    // The branch that got furthest explains a refusal best.
    let deepest: Failure | undefined
    for (const branch of branches) {
      validation.steps.take(1)
      if (tries(branch, value, parent, key, evaluated)) {
        if (keyword === "anyOf" && evaluated === undefined) return true
        if (++matches > 1 && keyword === "oneOf") return validation.fail(reason)
      } else if (deepest === undefined || validation.failure.path.length > deepest.path.length) deepest = validation.failure
    }
    if (matches > 0) return true
    validation.failure = deepest ?? { reason, path: "" }
    return false
  }
}

const allCheck = ({ node, subschema, validation }: KeywordContext): Check => {
  const parts = listOf(node["allOf"]).map(subschema)
  return (value, parent, key, evaluated) => {
    validation.steps.take(parts.length)
    for (const part of parts) if (!part.check(value, parent, key, evaluated)) return false
    return true
  }
}

const conditionCheck = ({ node, subschema }: KeywordContext): Check => {
  const [condition, then, otherwise] = [node["if"], node["then"] ?? true, node["else"] ?? true].map(subschema)
  return (value, parent, key, evaluated) =>
    (tries(condition, value, parent, key, evaluated) ? then : otherwise).check(value, parent, key, evaluated)
}

export const logicChecks = (context: KeywordContext): Array<Check> => {
  const { node, validation } = context
  const checks: Array<Check> = []
  if (node["not"] !== undefined) {
    const excluded = context.subschema(node["not"])
    checks.push((value, parent, key) => !excluded.check(value, parent, key, undefined) || validation.fail("must NOT be valid"))
  }
  if (node["anyOf"] !== undefined) checks.push(choiceCheck(context, "anyOf"))
  if (node["oneOf"] !== undefined) checks.push(choiceCheck(context, "oneOf"))
  if (node["allOf"] !== undefined) checks.push(allCheck(context))
  if (node["if"] !== undefined) checks.push(conditionCheck(context))
  return checks
}

/** Makes one check of `others`, the other checks of this subschema, and the keyword that takes the members which they leave. */
export const withUnevaluated = (
  { draft, node, subschema, validation }: KeywordContext,
  keyword: "unevaluatedItems" | "unevaluatedProperties",
  others: ReadonlyArray<Check>
): ReadonlyArray<Check> => {
  if (node[keyword] === undefined || draft.startsWith("draft-")) return others
  const rest = subschema(node[keyword])
  const check: Check = (value, parent, key, outer) => {
    const evaluated: Evaluated = []
    validation.steps.take(others.length)
    if (!others.every((other) => other(value, parent, key, evaluated))) return false
    const members = Array.isArray(value) ? [...value.keys()] : Object.keys(value as Fields)
    validation.steps.take(4 * members.length + 2 * evaluated.length)
    const covered = new Set(evaluated)
    for (const member of members) {
      outer?.push(member)
      if (covered.has(member)) continue
      if (node[keyword] === false) return validation.fail("is not allowed", String(member))
      if (!rest.checkMember(value as Fields, member)) return false
    }
    return true
  }
  return [check]
}
