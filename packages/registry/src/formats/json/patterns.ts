/**
 * JSON Schema's patterns are those of ECMA-262. RE2 runs most of them, after `forRe2` has translated what it defines differently.
 * `PatternMatcher` runs those that RE2 refuses: lookaround, and counts above 1,000. Neither backtracks, and both pay for their steps.
 */
import { expandsTooFar } from "@effectmq/security/patterns/PatternSize"
import { foldedRangesIn, limits } from "../../limits.js"
import { InvalidSchema } from "../../ParsedSchema.js"
import * as libraries from "../schemaLibraries.js"
import type { Steps } from "../../payloads/values.js"

/** A class, an escape, the opening of a group, a quantifier, or one character. */
const tokenSyntax =
  /\[(?:\\.|[^\]\\])*\]|\\(?:[pPu]\{[^}]*\}|u[dD][89abAB]\w\w\\u\w{4}|u\w{4}|x\w\w|c[a-zA-Z]|.)|\((?:\?(?:[:=!]|<[=!]|<\w+>))?|(?:[*+?]|\{\d+(?:,\d*)?\})\??|./gsu

const spaces = "\\t-\\r \u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000\ufeff"
const notSpaces =
  "\\x00-\\x08\\x0e-\\x1f!-\u009f\u00a1-\u167f\u1681-\u1fff\u200b-\u2027\u202a-\u202e\u2030-\u205e\u2060-\u2fff\u3001-\ufefe\uff00-\u{10ffff}"

const outsideClass: Readonly<Record<string, string>> = {
  "\\s": `[${spaces}]`,
  "\\S": `[^${spaces}]`,
  ".": "[^\\n\\r\u2028\u2029]"
}
const insideClass: Readonly<Record<string, string>> = { "\\s": spaces, "\\S": notSpaces }

/** RE2's `\s` is ASCII only, and its dot matches a carriage return. A pattern with RE2's own syntax is left as it is. */
const forRe2 = (pattern: string): string =>
  /\(\?[a-zU-]+[:)]|\\Q|\[:/.test(pattern)
    ? pattern
    : pattern.replace(tokenSyntax, (token) =>
        token.startsWith("[") ? token.replace(/\\./gs, (one) => insideClass[one] ?? one) : (outsideClass[token] ?? token)
      )

/** The escapes and brackets that may need another spelling in RE2. */
const spellingSyntax = /\\(?:c[a-zA-Z]|[ux]\{[\da-fA-F]+\}|u[\da-fA-F]{4}|x[\da-fA-F]{2}|.)|\[\^?\]|\(\?<(?=[^=!>)])|[[\]/]/gsu

const escapeInRe2 = (token: string): string => {
  if (/^\\c./s.test(token)) return `\\x${(token.charCodeAt(2) % 32).toString(16).padStart(2, "0")}`
  if (/^\\u./s.test(token)) return `\\x{${token.slice(2).replace(/[{}]/g, "")}}`
  // JavaScript reads an escaped letter without a meaning as the letter, and RE2 refuses it.
  return /^\\(?![nrtafvdDsSwWbBpPAzQE])[a-zA-Z89]$/.test(token) ? token[1] : token
}

/**
 * Spells escapes, empty classes and named groups as RE2 does. `RE2JS.translateRegExp` has the same purpose, but its results change between
 * releases, and a stored schema must keep its verdicts.
 */
const inRe2Syntax = (pattern: string): string => {
  let isInClass = false
  return pattern.replace(spellingSyntax, (token) => {
    if (token.startsWith("\\")) return escapeInRe2(token)
    if (token === "/") return "\\/"
    if (token === "(?<") return isInClass ? token : "(?P<"
    const isEmptyClass = token.length > 1 && !isInClass
    isInClass = token === "["
    return isEmptyClass ? `[${token === "[]" ? "^" : ""}\\x00-\\x{10FFFF}]` : token
  })
}

/** From the positions at which a part of the pattern may begin, to those at which it can end. */
type Advance = (text: string, from: Iterable<number>) => ReadonlySet<number>

/** What one position costs in one part, in the steps of RE2. */
const positionSteps = 64

function* positionsOf(text: string): Generator<number> {
  for (let at = 0; at <= text.length; at += (text.codePointAt(at) ?? 0) > 0xffff ? 2 : 1) yield at
}

const boundsOf = (quantifier: string): readonly [least: number, most: number] | undefined => {
  if (/^[*+?]/.test(quantifier)) return [quantifier[0] === "+" ? 1 : 0, quantifier[0] === "?" ? 1 : Number.POSITIVE_INFINITY]
  const [, least, most = least] = /^\{(\d+)(?:,(\d*))?\}/.exec(quantifier) ?? []
  return least === undefined ? undefined : [Number(least), most === "" ? Number.POSITIVE_INFINITY : Number(most)]
}

const isValid = (pattern: string, flags: string): boolean => {
  try {
    return new RegExp(pattern, flags).flags === flags
  } catch {
    return false
  }
}

class PatternMatcher {
  private readonly tokens: ReadonlyArray<string>
  private readonly whole: Advance
  private at = 0

  /** Throws `SyntaxError`. */
  constructor(
    pattern: string,
    private readonly steps: Steps
  ) {
    if (!isValid(pattern, "u") && !isValid(pattern, "")) throw new SyntaxError("it is not a valid regular expression")
    this.tokens = pattern.match(tokenSyntax) ?? []
    if (this.tokens.some((token) => /^\\[1-9k]/.test(token))) throw new SyntaxError("it has a backreference")
    this.whole = this.alternatives()
  }

  test(text: string): boolean {
    const isAnchored = this.tokens[0] === "^" && !this.tokens.includes("|")
    return this.whole(text, isAnchored ? [0] : positionsOf(text)).size > 0
  }

  /** Copies positions that are used more than once. */
  private collect(from: Iterable<number>, into = new Set<number>()): Set<number> {
    this.steps.take(positionSteps >> 2)
    for (const position of from) {
      this.steps.take(positionSteps >> 2)
      into.add(position)
    }
    return into
  }

  private alternatives(): Advance {
    const branches = [this.sequence()]
    while (this.tokens[this.at++] === "|") branches.push(this.sequence())
    if (branches.length === 1) return branches[0]
    return (text, from) => {
      const [starts, ends] = [this.collect(from), new Set<number>()]
      for (const branch of branches) this.collect(branch(text, starts), ends)
      return ends
    }
  }

  private sequence(): Advance {
    const parts: Array<Advance> = []
    while (this.at < this.tokens.length && this.tokens[this.at] !== "|" && this.tokens[this.at] !== ")") {
      const part = this.part(this.tokens[this.at++])
      const bounds = boundsOf(this.tokens[this.at] ?? "")
      if (bounds !== undefined) this.at++
      parts.push(bounds === undefined ? part : this.repeated(part, ...bounds))
    }
    return (text, from) => {
      let positions = parts.length === 0 ? this.collect(from) : parts[0](text, from)
      for (let at = 1; at < parts.length && positions.size > 0; at++) positions = parts[at](text, positions)
      return positions
    }
  }

  private part(token: string): Advance {
    if (!token.startsWith("(")) {
      // One character or one assertion, which the native engine matches in constant time.
      const single = new RegExp(token, isValid(token, "u") ? "uy" : "y")
      return this.atEach((text, position) => {
        single.lastIndex = position
        return single.test(text) ? single.lastIndex : undefined
      })
    }
    const inner = this.alternatives()
    const [, behind, sign] = /^\(\?(<?)([=!])$/.exec(token) ?? []
    if (sign === undefined) return inner
    const kept = (isFound: boolean, position: number) => (isFound === (sign === "=") ? position : undefined)
    if (behind === "") return this.atEach((text, position) => kept(inner(text, [position]).size > 0, position))
    return (text, from) => {
      const ends = inner(text, positionsOf(text))
      return this.atEach((_, position) => kept(ends.has(position), position))(text, from)
    }
  }

  private atEach(endOf: (text: string, position: number) => number | undefined): Advance {
    return (text, from) => {
      const ends = new Set<number>()
      for (const position of from) {
        this.steps.take(positionSteps)
        const end = endOf(text, position)
        if (end !== undefined) ends.add(end)
      }
      return ends
    }
  }

  private repeated(part: Advance, least: number, most: number): Advance {
    return (text, from) => {
      let latest: ReadonlySet<number> = this.collect(from)
      for (let count = 0; count < least && latest.size > 0; count++) latest = part(text, this.collect(latest))
      const ends = this.collect(latest)
      // A position that fewer repetitions have reached leads to nothing new.
      for (let count = least; count < most && latest.size > 0; count++) {
        latest = new Set([...part(text, latest)].filter((position) => !ends.has(position)))
        this.collect(latest, ends)
      }
      return ends
    }
  }
}

interface Program {
  readonly instructions: number
  test(text: string): boolean
}

/** A pattern, which is compiled when it is first used. */
export class Pattern {
  private program: Program | undefined = undefined

  constructor(
    private readonly source: string,
    private readonly steps: Steps,
    private readonly patternSteps: Steps
  ) {}

  test(text: string): boolean {
    return (this.program ??= this.compile()).test(text)
  }

  /** Returns the instructions that it counts as in a new schema. Throws `InvalidSchema`. */
  verify(instructionsLeft: number): number {
    const { source } = this
    if (source.length > limits.patternLengthMax)
      throw new InvalidSchema(`a pattern has at most ${limits.patternLengthMax} characters`)
    // A class of Unicode is one instruction, but takes long to build.
    let instructions = source.length + 100 * (source.match(/\\p/gi)?.length ?? 0) + 10_000 * foldedRangesIn(source)
    if (instructions <= instructionsLeft)
      instructions += expandsTooFar(this.translated()) ? Infinity : (this.program ??= this.compile()).instructions
    if (instructions <= instructionsLeft) return instructions
    throw new InvalidSchema(`the patterns of a schema compile to at most ${limits.patternInstructionsMax} instructions`)
  }

  private translated(): string {
    return inRe2Syntax(forRe2(this.source))
  }

  private compile(): Program {
    const { RE2JS } = libraries.re2()
    let compiled: InstanceType<typeof RE2JS>
    try {
      compiled = RE2JS.compile(this.translated())
    } catch {
      return this.compileMatcher()
    }
    const instructions = compiled.programSize()
    const test = (text: string): boolean => {
      this.patternSteps.take((text.length + 1) * instructions)
      this.steps.take(4 + text.length)
      return compiled.test(text)
    }
    return { instructions, test }
  }

  private compileMatcher(): Program {
    try {
      const matcher = new PatternMatcher(this.source, this.patternSteps)
      return { instructions: 10 * this.source.length, test: (text) => matcher.test(text) }
    } catch (error) {
      throw new InvalidSchema(`the pattern ${this.source} is not supported: ${(error as Error).message}`)
    }
  }
}
