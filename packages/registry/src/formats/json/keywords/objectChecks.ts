/**
 * The keywords for objects [Core 2020-12, 10.2.2.4 and 10.3.2; Validation 2020-12, 6.5].
 */
import { type Fields, isFields, type Steps } from "../../../payloads/values.js"
import { listOf, propertiesOf } from "../JsonNodes.js"
import type { Check, KeywordContext } from "../Subschema.js"
import { sizeChecks } from "./valueChecks.js"

/** With more declared properties than this, it is cheaper to walk those of the value. */
const walkedPropertiesMax = 32

const keysOf = (value: Fields, steps: Steps): ReadonlyArray<string> => {
  const keys = Object.keys(value)
  steps.take(4 * keys.length)
  return keys
}

const entriesOf = (map: unknown) => (isFields(map) ? Object.entries(map) : [])

/** JSON has no functions, so a function is inherited, such as `constructor`. */
const isPresent = (value: Fields, name: string, member: unknown): boolean =>
  member !== undefined && typeof member !== "function" && (name !== "__proto__" || Object.hasOwn(value, name))

const requiredCheck = ({ validation }: KeywordContext, required: ReadonlyArray<unknown>): Check<Fields> => {
  const names = required.map(String)
  return (value) => {
    for (let at = 0; at < names.length; at++) {
      if (isPresent(value, names[at], value[names[at]])) continue
      validation.steps.take(at)
      return validation.fail("is required", names[at])
    }
    validation.steps.take(names.length)
    return true
  }
}

const propertyNamesCheck = ({ node, subschema, validation }: KeywordContext): Check<Fields> => {
  const ofName = subschema(node["propertyNames"])
  return (value) => keysOf(value, validation.steps).every((name) => ofName.check(name, value, name, undefined))
}

/** Checks the properties that no name in `properties` covers, and all that a pattern matches. */
const undeclaredCheck = ({ node, pattern, subschema, validation }: KeywordContext): Check<Fields> => {
  const { additionalProperties, patternProperties } = node
  const declared = propertiesOf(node)
  const patterned = entriesOf(patternProperties).map(([source, schema]) => [pattern(source), subschema(schema)] as const)
  const rest = additionalProperties === undefined ? undefined : subschema(additionalProperties)
  return (value, _parent, _key, evaluated) => {
    for (const name of keysOf(value, validation.steps)) {
      let isMatched = false
      for (const [namePattern, matched] of patterned) {
        if (!namePattern.test(name)) continue
        if (!matched.checkMember(value, name)) return false
        isMatched = true
      }
      if (!isMatched) {
        if (rest === undefined || Object.hasOwn(declared, name)) continue
        if (additionalProperties === false) return validation.fail("is not allowed", name)
        if (!rest.checkMember(value, name)) return false
      }
      evaluated?.push(name)
    }
    return true
  }
}

const dependentCheck = (context: KeywordContext, map: unknown): Check<Fields> => {
  const dependents = entriesOf(map).map(([name, dependent]): readonly [string, Check<Fields>] => {
    if (Array.isArray(dependent)) return [name, requiredCheck(context, dependent)]
    const schema = context.subschema(dependent)
    return [name, (...given) => schema.check(...given)]
  })
  return (value, parent, key, evaluated) => {
    context.validation.steps.take(dependents.length)
    return dependents.every(([name, check]) => !Object.hasOwn(value, name) || check(value, parent, key, evaluated))
  }
}

const propertiesCheck = ({ node, subschema, validation }: KeywordContext): Check<Fields> => {
  const declared = propertiesOf(node)
  const names = Object.keys(declared)
  const schemas = names.map((name) => subschema(declared[name]))
  if (names.length > walkedPropertiesMax) {
    const schemasByName = new Map(names.map((name, at) => [name, schemas[at]]))
    return (value, _parent, _key, evaluated) => {
      for (const name of keysOf(value, validation.steps)) {
        const isValid = schemasByName.get(name)?.checkMember(value, name)
        if (isValid === false) return false
        if (isValid === true) evaluated?.push(name)
      }
      return true
    }
  }
  return (value, _parent, _key, evaluated) => {
    for (let at = 0; at < names.length; at++) {
      const name = names[at]
      const member = value[name]
      if (!isPresent(value, name, member)) continue
      if (!schemas[at].check(member, value, name, undefined)) {
        validation.steps.take(at >> 1)
        return validation.failWithin(name)
      }
      evaluated?.push(name)
    }
    validation.steps.take(names.length >> 1)
    return true
  }
}

export const objectChecks = (context: KeywordContext): Array<Check<Fields>> => {
  const { draft, node, validation } = context
  const checks = sizeChecks<Fields>(context, "Properties", (value) => keysOf(value, validation.steps).length)
  if (node["required"] !== undefined) checks.push(requiredCheck(context, listOf(node["required"])))
  if (node["propertyNames"] !== undefined) checks.push(propertyNamesCheck(context))
  if ((node["additionalProperties"] ?? node["patternProperties"]) !== undefined) checks.push(undeclaredCheck(context))
  if (node["dependencies"] !== undefined) checks.push(dependentCheck(context, node["dependencies"]))
  if (node["properties"] !== undefined) checks.push(propertiesCheck(context))
  if (draft.startsWith("draft-")) return checks
  for (const map of [node["dependentRequired"], node["dependentSchemas"]]) {
    if (map !== undefined) checks.push(dependentCheck(context, map))
  }
  return checks
}
