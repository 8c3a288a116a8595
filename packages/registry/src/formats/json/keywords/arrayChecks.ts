/**
 * The keywords for arrays [Core 2020-12, 10.3.1; Validation 2020-12, 6.4].
 */
import { keyOf } from "../ExactNumbers.js"
import { listOf } from "../JsonNodes.js"
import type { Check, KeywordContext } from "../Subschema.js"
import { sizeChecks } from "./valueChecks.js"

type Items = ReadonlyArray<unknown>

const itemsCheck = ({ draft, node, subschema, validation }: KeywordContext): Check<Items> | undefined => {
  const { additionalItems, items, prefixItems } = node
  const [prefix, others] = Array.isArray(items)
    ? [items, additionalItems]
    : [draft === "2020-12" ? listOf(prefixItems) : [], items]
  if (prefix.length === 0 && others === undefined) return undefined
  const first = prefix.map(subschema)
  const rest = others === undefined ? undefined : subschema(others)
  return (value, _parent, _key, evaluated) => {
    if (others === false && value.length > first.length) return validation.fail(`must NOT have more than ${first.length} items`)
    const count = rest === undefined ? Math.min(value.length, first.length) : value.length
    validation.steps.take(count)
    for (let at = 0; at < count; at++) {
      if ((at < first.length ? first[at] : rest)?.checkMember(value, at) === false) return false
      evaluated?.push(at)
    }
    return true
  }
}

const containsCheck = ({ draft, node, subschema, validation }: KeywordContext): Check<Items> => {
  const wanted = subschema(node["contains"])
  const { maxContains, minContains } = draft.startsWith("draft-") ? ({} as typeof node) : node
  const least = typeof minContains === "number" ? minContains : 1
  const most = typeof maxContains === "number" ? maxContains : undefined
  const reason = `must contain at least ${least}${most === undefined ? "" : ` and no more than ${most}`} valid item(s)`
  return (value, _parent, _key, given) => {
    const evaluated = draft === "2020-12" ? given : undefined
    const enough = most === undefined && evaluated === undefined ? least : value.length
    let count = 0
    validation.steps.take(4 * value.length)
    for (let at = 0; at < value.length && count < enough; at++) {
      if (!wanted.check(value[at], value, at, undefined)) continue
      count++
      evaluated?.push(at)
    }
    return (count >= least && count <= (most ?? count)) || validation.fail(reason)
  }
}

const uniqueCheck =
  ({ validation }: KeywordContext): Check<Items> =>
  (value, parent, key) => {
    const seen = new Set<string>()
    for (const item of validation.numbers.of(value, parent, key) as Items) {
      const itemKey = keyOf(item)
      validation.steps.take(8 + itemKey.length)
      if (seen.size === seen.add(itemKey).size) return validation.fail("must NOT have duplicate items")
    }
    return true
  }

export const arrayChecks = (context: KeywordContext): Array<Check<Items>> => {
  const { contains, uniqueItems } = context.node
  const checks = sizeChecks<Items>(context, "Items", ({ length }) => length)
  const items = itemsCheck(context)
  if (items !== undefined) checks.push(items)
  if (contains !== undefined) checks.push(containsCheck(context))
  if (uniqueItems === true) checks.push(uniqueCheck(context))
  return checks
}
