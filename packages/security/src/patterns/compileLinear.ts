/**
 * Writes a JavaScript pattern in RE2's syntax, with the same meaning. The two differ in `.`, `\s`, `[^]` and many escapes, so every set of
 * characters is spelled out. JavaScript matches code units and RE2 code points: surrogates are moved to a private plane, in pattern and text.
 */
import type { AST } from "@eslint-community/regexpp"
import { expandsTooFar } from "./PatternSize.js"
import { codeUnitsOf } from "./codeUnits.js"
import { compileRe2 } from "./patternLibraries.js"

/** The whole match, then each group; undefined for one that took no part. */
export type Groups = ReadonlyArray<string | undefined>

/** Instructions. The time of a match is at most this times the length of the text. */
const programSizeMax = 10_000

const [firstSurrogate, lastSurrogate, shift] = [0xd800, 0xdfff, 0xf0000]
const moved = (text: string): string =>
  text.replace(/[\ud800-\udfff]/g, (unit) => String.fromCodePoint(unit.charCodeAt(0) + shift))
const movedBack = (text: string): string =>
  text.replace(/[\u{fd800}-\u{fdfff}]/gu, (point) => String.fromCharCode((point.codePointAt(0) as number) - shift))

const range = (first: number, last: number): string =>
  first > last ? "" : `\\x{${first.toString(16)}}-\\x{${last.toString(16)}}`

const setOf = (node: AST.Node): string => {
  const ranges = codeUnitsOf(node).map(
    ([first, last]) =>
      range(first, Math.min(last, firstSurrogate - 1)) +
      range(Math.max(first, firstSurrogate) + shift, Math.min(last, lastSurrogate) + shift) +
      range(Math.max(first, lastSurrogate + 1), last)
  )
  return ranges.length === 0 ? "[^\\x00-\\x{10ffff}]" : `[${ranges.join("")}]`
}

/** @throws where RE2 has nothing like it */
export const written = (node: AST.Node): string => {
  switch (node.type) {
    case "Pattern":
    case "Group":
      return `(?:${node.alternatives.map(written).join("|")})`
    case "CapturingGroup":
      return `(${node.alternatives.map(written).join("|")})`
    case "Alternative":
      return node.elements.map(written).join("")
    case "Quantifier":
      return `${written(node.element)}{${node.min},${Number.isFinite(node.max) ? node.max : ""}}${node.greedy ? "" : "?"}`
    case "Assertion":
      if (node.kind === "lookahead" || node.kind === "lookbehind") throw new Error("lookaround")
      return node.raw
    default:
      return setOf(node)
  }
}

/** undefined where the pattern cannot be matched in linear time. */
export const compileLinear = (tree: AST.Pattern) => {
  let program: ReturnType<typeof compileRe2>
  try {
    const source = written(tree)
    if (expandsTooFar(source)) return undefined
    program = compileRe2(source)
  } catch {
    return undefined
  }
  if (program.programSize() > programSizeMax) return undefined
  return {
    test: (text: string): boolean => program.test(moved(text)),
    exec: (text: string): Groups | null => {
      const matcher = program.matcher(moved(text))
      if (!matcher.find()) return null
      return Array.from({ length: matcher.groupCount() + 1 }, (_, index) => {
        const group = matcher.group(index)
        return group === null ? undefined : movedBack(group)
      })
    }
  }
}
