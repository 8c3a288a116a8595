/**
 * A regular expression that a user wrote, in JavaScript's syntax and without flags. No text can make it slow.
 *
 * It is matched by RE2 in linear time. One that needs lookaround, a back reference or more than 1,000 repeats is matched by backtracking,
 * which gives up after `stepsMax` steps. JavaScript's own engine matches the most common patterns, for which it needs only linear time too.
 * It is many times as fast, and loading RE2 takes one long turn.
 */
import { backtrack } from "./backtrack.js"
import { compileLinear, type Groups, written } from "./compileLinear.js"
import { parsePattern } from "./patternLibraries.js"
import { expandsTooFar, expansionProblem, patternLengthMax } from "./PatternSize.js"

/** A few milliseconds. */
export const stepsMax = 100_000

const literalCharacter = String.raw`[\w\-/:@ ]|\\[./-]`

/** A literal text, perhaps with `^` before it and `$` or `.*` after it. JavaScript's own engine has nothing to backtrack over in it. */
const literalPattern = new RegExp(String.raw`^\^?(?:${literalCharacter}){0,255}(?:\$|\.\*)?$`)

/** Matches the source of a repetition of `set`, with or without a capturing group around it. */
const repetitionOf = (set: string): string => String.raw`(?:(?:${set})[*+]|\((?:${set})[*+]\))`

/** `[^/]`, `\d` or `\w`, repeated up to a slash or the end. None of them matches a slash, so each shorter attempt fails in one step. */
const restOfLevel = String.raw`${repetitionOf(String.raw`\[\^\\?/\]|\\[dw]`)}(?=\\?/|\$?$)`

/** An anchored pattern of topic levels, such as `^old/([^/]+)/(.+)$`. A repeated `.` may stand only at its end. */
const levelsPattern = new RegExp(String.raw`^\^(?:${literalCharacter}|${restOfLevel}){0,255}${repetitionOf("\\.")}?\$?$`)

/** Why an expression is too large to accept as new input; undefined where it is not. Stored expressions are not checked. */
export const patternSizeProblem = (source: string, lengthMax = patternLengthMax): string | undefined => {
  if (source.length > lengthMax) return `it has more than ${lengthMax} characters`
  if (!/\{\d/.test(source)) return undefined
  try {
    return expandsTooFar(written(parsePattern(source))) ? expansionProblem : undefined
  } catch {
    // The expression is invalid or needs backtracking, so RE2 never expands it.
    return undefined
  }
}

let hasCompiledAny = false

interface Matcher {
  test(text: string): boolean | undefined
  exec(text: string): Groups | null | undefined
}

export class Pattern {
  private matcher: Matcher | undefined = undefined
  private readonly native: RegExp | undefined

  /** @throws SyntaxError */
  constructor(readonly source: string) {
    const native = new RegExp(source)
    this.native = literalPattern.test(source) || levelsPattern.test(source) ? native : undefined
  }

  /** undefined where the source is no regular expression. */
  static of(source: string): Pattern | undefined {
    try {
      return new Pattern(source)
    } catch {
      return undefined
    }
  }

  /** Whether JavaScript's own engine matches it. A match then costs less than caching its result. */
  get isNative(): boolean {
    return this.native !== undefined
  }

  /** Whether `test` would first have to load the libraries. */
  get loadsLibraries(): boolean {
    return !this.isNative && !hasCompiledAny
  }

  /** Whether it matches anywhere in the text; undefined where it gave up. */
  test(text: string): boolean | undefined {
    return (this.native ?? this.compiled()).test(text)
  }

  /** The first match and its groups; null where there is none, undefined where it gave up. */
  exec(text: string): Groups | null | undefined {
    return (this.native ?? this.compiled()).exec(text)
  }

  private compiled(): Matcher {
    if (this.matcher !== undefined) return this.matcher
    hasCompiledAny = true
    const tree = parsePattern(this.source)
    const exec = (text: string) => backtrack(tree, text, stepsMax)
    const test = (text: string) => {
      const groups = exec(text)
      return groups === undefined ? undefined : groups !== null
    }
    this.matcher = compileLinear(tree) ?? { exec, test }
    return this.matcher
  }
}
