/**
 * A regular expression that a user wrote, in JavaScript's syntax and without flags. No text can make it slow.
 *
 * It is matched by RE2 in linear time. One that needs lookaround, a back reference or more than 1,000 repeats is matched by backtracking,
 * which gives up after `stepsMax` steps.
 */
import { backtrack } from "./internal/backtrack.js"
import { compileLinear, type Groups } from "./internal/compileLinear.js"
import { parsePattern } from "./internal/patternLibraries.js"

/** A few milliseconds. */
export const stepsMax = 100_000

interface Matcher {
  test(text: string): boolean | undefined
  exec(text: string): Groups | null | undefined
}

export class Pattern {
  private matcher: Matcher | undefined = undefined

  /** @throws SyntaxError */
  constructor(readonly source: string) {
    new RegExp(source)
  }

  /** undefined where the source is no regular expression. */
  static of(source: string): Pattern | undefined {
    try {
      return new Pattern(source)
    } catch {
      return undefined
    }
  }

  /** Whether it matches anywhere in the text; undefined where it gave up. */
  test(text: string): boolean | undefined {
    return this.compiled().test(text)
  }

  /** The first match and its groups; null where there is none, undefined where it gave up. */
  exec(text: string): Groups | null | undefined {
    return this.compiled().exec(text)
  }

  private compiled(): Matcher {
    if (this.matcher !== undefined) return this.matcher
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
