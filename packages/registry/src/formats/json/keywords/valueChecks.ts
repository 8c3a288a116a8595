/**
 * The keywords that look at a value as a whole, at a number, or at a string [Validation 2020-12, 6.1 to 6.3].
 */
import { compareExact, type ExactNumber, isExactNumber } from "@effectmq/schemas/json/ExactJson"
import { isFields, type Steps } from "../../../payloads/values.js"
import { keyOf, multipleTest } from "../ExactNumbers.js"
import type { Check, KeywordContext } from "../Subschema.js"

const isComposite = (value: unknown): boolean => Array.isArray(value) || isFields(value)

/** Both values have exact numbers. */
const areEqual = (left: unknown, right: unknown, steps: Steps): boolean => {
  steps.take(1)
  if (left === right) return true
  if (isExactNumber(left)) {
    if (!isExactNumber(right) || Number(left) !== Number(right)) return false
    steps.take(64 + String(left).length + String(right).length)
    return compareExact(left, right) === 0
  }
  if (Array.isArray(left)) {
    return Array.isArray(right) && left.length === right.length && left.every((item, at) => areEqual(item, right[at], steps))
  }
  if (!isFields(left) || !isFields(right)) return false
  const [names, others] = [Object.keys(left), Object.keys(right)]
  steps.take(4 * (names.length + others.length))
  return (
    names.length === others.length &&
    names.every((name) => Object.hasOwn(right, name) && areEqual(left[name], right[name], steps))
  )
}

const isAmong = ({ validation }: KeywordContext, allowed: ReadonlyArray<unknown>, reason: string): Check => {
  const { numbers, steps } = validation
  const composites = allowed.filter(isComposite)
  const scalars = new Set(allowed.filter((one) => !isComposite(one)))
  let numberKeys: ReadonlySet<string> | undefined
  const hasLongNumber = allowed.some((one) => typeof one !== "number" && isExactNumber(one))
  return (value, parent, key) => {
    if (typeof value === "object" && value !== null) {
      const exact = composites.length === 0 ? value : numbers.of(value, parent, key)
      return composites.some((one) => areEqual(one, exact, steps)) || validation.fail(reason)
    }
    const exact = typeof value === "number" ? numbers.of(value, parent, key) : value
    if (typeof value !== "number" || (exact === value && !hasLongNumber)) return scalars.has(value) || validation.fail(reason)
    steps.take(16)
    numberKeys ??= new Set(allowed.filter(isExactNumber).map(keyOf))
    return numberKeys.has(keyOf(exact)) || validation.fail(reason)
  }
}

export const valueChecks = (context: KeywordContext): Array<Check> => {
  const { const: constant, enum: values } = context.exactNode
  const checks = constant === undefined ? [] : [isAmong(context, [constant], "must be equal to constant")]
  if (Array.isArray(values)) checks.push(isAmong(context, values, "must be equal to one of the allowed values"))
  return checks
}

const bounds = [
  ["maximum", -1, "exclusiveMaximum"],
  ["minimum", 1, "exclusiveMinimum"],
  ["exclusiveMaximum", -1, "exclusiveMaximum"],
  ["exclusiveMinimum", 1, "exclusiveMinimum"]
] as const

export const numberChecks = ({ exactNode, node, validation }: KeywordContext): Array<Check<number>> => {
  const { numbers, steps } = validation
  const checks: Array<Check<number>> = []
  for (const [keyword, sign, exclusive] of bounds) {
    const bound = node[keyword]
    if (typeof bound !== "number") continue
    const exactBound = exactNode[keyword] as ExactNumber
    // Draft 4 has a flag for an exclusive bound.
    const isExclusive = keyword === exclusive || node[exclusive] === true
    const reason = `must be ${sign > 0 ? ">" : "<"}${isExclusive ? "" : "="} ${exactBound}`
    checks.push((value, parent, key) => {
      // Rounding keeps the order of numbers, so only equal doubles need their exact values.
      if (value !== bound) return sign * value > sign * bound || validation.fail(reason)
      const exact = numbers.of(value, parent, key) as ExactNumber
      const order = exact === exactBound ? 0 : sign * compareExact(exact, exactBound)
      return order > 0 || (order === 0 && !isExclusive) || validation.fail(reason)
    })
  }
  const step = exactNode["multipleOf"]
  if (isExactNumber(step)) {
    const [isMultiple, reason] = [multipleTest(step, steps), `must be multiple of ${step}`]
    checks.push((value, parent, key) => isMultiple(numbers.of(value, parent, key) as ExactNumber) || validation.fail(reason))
  }
  return checks
}

/** The checks of a pair of keywords such as `maxItems` and `minItems`. */
export const sizeChecks = <A>(
  { node, validation }: KeywordContext,
  suffix: "Length" | "Items" | "Properties",
  sizeOf: (value: A) => number
): Array<Check<A>> => {
  const [most, least] = [node[`max${suffix}`], node[`min${suffix}`]]
  if (typeof most !== "number" && typeof least !== "number") return []
  const units = suffix === "Length" ? "characters" : suffix.toLowerCase()
  const check: Check<A> = (value) => {
    const size = sizeOf(value)
    if (typeof most === "number" && size > most) return validation.fail(`must NOT have more than ${most} ${units}`)
    return typeof least !== "number" || size >= least || validation.fail(`must NOT have fewer than ${least} ${units}`)
  }
  return [check]
}

const codePointsIn = (text: string): number => {
  let count = 0
  for (let at = 0; at < text.length; at += (text.codePointAt(at) as number) > 0xffff ? 2 : 1) count++
  return count
}

export const stringChecks = (context: KeywordContext): Array<Check<string>> => {
  const { node, validation } = context
  const checks = sizeChecks<string>(context, "Length", (text) => {
    validation.steps.take(text.length >> 3)
    return codePointsIn(text)
  })
  const source = node["pattern"]
  if (typeof source === "string") {
    const [pattern, reason] = [context.pattern(source), `must match pattern "${source}"`]
    checks.push((text) => pattern.test(text) || validation.fail(reason))
  }
  return checks
}
