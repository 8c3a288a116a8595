/**
 * Compares regular expressions for names by the literal text with which they begin. The answers err towards "may match".
 */

export interface NameRange {
  /** Every name that the expression matches begins with this text. */
  readonly start: string
  /** Whether the expression matches only `start`, all names that begin with it, or an unknown part of those. */
  readonly matches: "only" | "all" | "some"
}

const unknown: NameRange = { start: "", matches: "some" }
const lengthMax = 1024

const hasOuterAlternative = (source: string): boolean => {
  let depth = 0
  for (const character of source.replace(/\\.|\[(?:\\.|[^\]\\])*\]/gs, "")) {
    if (character === "|" && depth === 0) return true
    if (character === "(") depth++
    if (character === ")") depth--
  }
  return false
}

export const nameRangeOf = (source: string): NameRange => {
  if (source === "" || source === ".*") return { start: "", matches: "all" }
  if (source.length > lengthMax || !source.startsWith("^") || hasOuterAlternative(source)) return unknown
  // A character that is followed by a quantifier may be absent.
  const literal = /^(?:(?:[^\\^$.|?*+()[\]{}]|\\[^\w])(?![?*{]))*/.exec(source.slice(1))?.[0] ?? ""
  const rest = source.slice(1 + literal.length)
  const matches = rest === "$" ? "only" : ["", ".*", ".*$"].includes(rest) ? "all" : "some"
  return { start: literal.replace(/\\(.)/gs, "$1"), matches }
}

const mayBeginWith = ({ matches, start }: NameRange, text: string): boolean =>
  start.startsWith(text) || (matches !== "only" && text.startsWith(start))

export const mayOverlap = (left: NameRange, right: NameRange): boolean =>
  mayBeginWith(left, right.start) && mayBeginWith(right, left.start)

export const covers = (outer: NameRange, inner: NameRange): boolean =>
  outer.matches === "all" && inner.start.startsWith(outer.start)
