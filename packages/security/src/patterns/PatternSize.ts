/**
 * The size of a regular expression, estimated before RE2 compiles it. RE2 copies the operand of a counted repeat, so 1,000 characters can
 * become a million instructions. Its own `programSize` is known only after the time and the memory are spent.
 */
export const patternLengthMax = 16_000

/** Instructions. No caller accepts a larger program. */
const expandedSizeMax = 100_000

/** RE2's parser refuses a larger count, or product of nested counts, so such a repeat is never expanded. */
const copiesMax = 1000

export const expansionProblem = "its repetitions make it too large"

/** Quoted text, an escape, a class, flags or the opening of a group, a count, or one character. */
const tokenSyntax =
  /\\Q(?<quoted>.*?)(?:\\E|$)|\\[pPx]\{[\w^]*\}|\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]?|\(\?(?:[a-zA-Z-]*[:)]|P?<\w+>)|\{(?<min>0|[1-9]\d*)(?:,(?<max>0|[1-9]\d*)?)?\}|./gsu

interface Part {
  readonly size: number
  /** The largest product of nested counts. */
  readonly copies: number
}

const single: Part = { size: 1, copies: 1 }

const joined = (parts: ReadonlyArray<Part>): Part =>
  parts.reduce((all, { copies, size }) => ({ size: all.size + size, copies: Math.max(all.copies, copies) }), {
    size: 0,
    copies: 1
  })

const repeated = (part: Part, count: number): Part =>
  part.copies * count > copiesMax ? part : { size: part.size * count, copies: part.copies * count }

/** `source` is in RE2's syntax, and need not be valid. */
export const expandsTooFar = (source: string): boolean => {
  const enclosing: Array<Array<Part>> = []
  let parts: Array<Part> = []
  for (const { 0: token, groups: { max, min, quoted } = {} } of source.matchAll(tokenSyntax)) {
    if (quoted !== undefined) {
      for (const _ of quoted) parts.push(single)
    } else if (min !== undefined) {
      const count = token === "{0,}" ? 1 : Number(max ?? min)
      parts.push(repeated(parts.pop() ?? single, count))
    } else if ("*+?".includes(token)) {
      parts.push(joined([parts.pop() ?? single, single]))
    } else if (token === ")") {
      const group = joined(parts)
      parts = enclosing.pop() ?? []
      parts.push(group)
    } else if (!token.startsWith("(")) {
      parts.push(single)
    } else if (!token.endsWith(")")) {
      enclosing.push(parts)
      // A capturing group records its start and its end.
      parts = token.endsWith(":") ? [] : [single, single]
    }
  }
  return joined(parts).size > expandedSizeMax
}
