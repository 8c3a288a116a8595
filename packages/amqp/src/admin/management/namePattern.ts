/**
 * The regular expressions by which lists are filtered. RabbitMQ reads them as PCRE, without regard to case, and KEDA's users write them
 * for Go. They are translated for `Pattern`, which is matched against names in small letters.
 */
import { finds, firstOf } from "@effectmq/admin/http/NamePages"
import { type AdminError, badRequest } from "@effectmq/admin/http/AdminRequest"
import { Pattern, patternSizeProblem } from "@effectmq/security/patterns/Pattern"
import { patternLengthMax } from "@effectmq/security/patterns/PatternSize"
import * as Effect from "effect/Effect"
import { pauseOf, Steps } from "@effectmq/runtime/scheduler/Steps"

/** As members of a character class. RabbitMQ matches bytes, so its classes are those of ASCII too. */
const membersByClass: ReadonlyMap<string, string> = new Map([
  ...["alpha", "lower", "upper", "L", "Ll", "Lu"].map((name) => [name, "a-z"] as const),
  ...["digit", "N", "Nd"].map((name) => [name, "0-9"] as const),
  ["alnum", "a-z0-9"],
  ["xdigit", "a-f0-9"],
  ["word", "\\w"],
  ["space", "\\s"],
  ["blank", " \\t"],
  ["punct", "!-\\/:-@\\[-`{-~"],
  ["graph", "!-~"],
  ["print", " -~"]
])

const anchors: Readonly<Record<string, string>> = { "\\A": "^", "\\z": "$", "\\Z": "$" }

/** One token that PCRE may read otherwise than JavaScript does, or one character. */
const token =
  /\\Q.*?(?:\\E|$)|\\[pP](?:\{\w*\}|\w)|\\.|\[:\w+:\]|\[\^?\]?|\(\?(?:[a-zA-Z-]+[:)]|P?<\w+>|>)|(?:[*+?]|\{\d+(?:,\d*)?\})\+|./gs

const quoted = (text: string): string => text.toLowerCase().replace(/[\\^$.*+?()[\]{}|-]/g, "\\$&")

/** undefined for what cannot be translated. */
const translated = (one: string, isInClass: boolean): string | undefined => {
  if (one.startsWith("\\Q")) return quoted(one.slice(2).replace(/\\E$/, ""))
  if (one.startsWith("\\p") || one.startsWith("[:")) {
    const members = membersByClass.get(one.slice(2).replace(/\W/g, ""))
    return members === undefined || isInClass ? members : `[${members}]`
  }
  if (one.startsWith("\\")) return anchors[one] ?? (/\\[a-zA-Z]/.test(one) && !/[bBdDsSwWtnrfvx]/.test(one) ? undefined : one)
  if (isInClass) return one.toLowerCase()
  // A bracket at the beginning of a class is one of its members.
  if (one.startsWith("[")) return one.replace("]", "\\]")
  // Names have one line and no case here, so these flags change nothing.
  if (/^\(\?[a-zA-Z-]+[:)]$/.test(one)) return /[^(?ims:)]/.test(one) ? undefined : one.endsWith(":") ? "(?:" : ""
  if (one.startsWith("(?")) return one === "(?>" ? "(?:" : "("
  // A possessive quantifier becomes a greedy one.
  return one.length > 1 ? one.slice(0, -1) : one.toLowerCase()
}

export const namePattern = (source: string): Pattern | undefined => {
  if (source.length > patternLengthMax) return undefined
  let result = ""
  let isInClass = false
  for (const [one] of source.matchAll(token)) {
    const part = translated(one, isInClass)
    if (part === undefined) return undefined
    result += part
    isInClass = isInClass ? one.startsWith("\\") || one.startsWith("[:") || !one.endsWith("]") : /^\[(?!:)/.test(one)
  }
  return patternSizeProblem(result) === undefined ? Pattern.of(result) : undefined
}

/** The items whose names the expression finds. Clients have their turn in between, and an expression that gives up is refused. */
export const matching = <A>(
  items: ReadonlyArray<A>,
  nameOf: (item: A) => string,
  source: string
): Effect.Effect<Array<A>, AdminError> =>
  Effect.gen(function* () {
    const pattern = namePattern(source)
    if (pattern === undefined)
      return yield* badRequest("the name is not a regular expression, is too large, or uses what is not supported")
    const found: Array<A> = []
    const steps = new Steps("amqp.name-pattern")
    for (const item of items) {
      const isMatch = pattern.test(nameOf(item).toLowerCase())
      if (isMatch === undefined) return yield* badRequest("the regular expression takes too many steps")
      if (isMatch) found.push(item)
      if (steps.isTimeOver()) yield* pauseOf(steps)
    }
    return found
  })

/** The items whose names contain `sought`, or match it as a regular expression. Case is ignored, as in RabbitMQ. */
export const withName = <A>(
  items: ReadonlyArray<A>,
  nameOf: (item: A) => string,
  sought: string,
  isRegex: boolean
): Effect.Effect<ReadonlyArray<A>, AdminError> => {
  if (isRegex) return matching(items, nameOf, sought)
  const isSought = finds(sought)
  return Effect.map(
    firstOf(items, (item) => isSought(nameOf(item)), items.length),
    (page) => page.items
  )
}
