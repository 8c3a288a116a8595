/**
 * Reads and writes JSON without changing a number.
 *
 * An integer beyond 2^53 is read as a bigint, and any other number that a double would change as a `DecimalText`. All other values are
 * those of `JSON.parse`, which does the parsing in every case. This file imports nothing, so that the dashboard can use it.
 */

/** A number that neither a double nor a bigint of reasonable size can hold. Arithmetic sees its nearest double. */
export class DecimalText {
  private readonly nearest: number

  constructor(readonly text: string) {
    this.nearest = Number(text)
  }

  valueOf(): number {
    return this.nearest
  }

  toString(): string {
    return this.text
  }
}

/** A number that a double holds exactly but would write in another way, such as `19.90` or `1e3`. Only `parseVerbatim` returns it. */
export class VerbatimNumber extends DecimalText {}

export type ExactNumber = number | bigint | DecimalText

export const isExactNumber = (value: unknown): value is ExactNumber =>
  typeof value === "number" || typeof value === "bigint" || value instanceof DecimalText

/** The value `sign * digits * 10^exponent`. The digits have no leading or trailing zero, so equal numbers have equal parts. */
export interface DecimalParts {
  readonly sign: number
  readonly digits: string
  readonly exponent: number
}

/** Converting between text and a bigint takes more than linear time. */
export const integerDigitsMax = 400

/** A double counts as its shortest decimal form, and must be finite. */
export const partsOf = (value: ExactNumber | string): DecimalParts => {
  const [, minus, whole = "", fraction = "", power = "0"] = /^([+-]?)(\d*)\.?(\d*)(?:e([+-]?\d+))?$/i.exec(String(value)) ?? []
  const all = whole + fraction
  let [start, end] = [0, all.length]
  while (start < end && all[start] === "0") start++
  while (start < end && all[end - 1] === "0") end--
  if (start === end) return { sign: 0, digits: "", exponent: 0 }
  return { sign: minus === "-" ? -1 : 1, digits: all.slice(start, end), exponent: Number(power) + whole.length - end }
}

/** Returns a result below, at or above 0. */
export const compareExact = (left: ExactNumber | string, right: ExactNumber | string): number => {
  const [one, other] = [partsOf(left), partsOf(right)]
  if (one.sign !== other.sign) return one.sign - other.sign
  const magnitude = one.exponent + one.digits.length - other.exponent - other.digits.length
  return one.sign * (magnitude || (one.digits < other.digits ? -1 : one.digits > other.digits ? 1 : 0))
}

/** Returns undefined if the number has a fraction, is not finite, or has more than `integerDigitsMax` digits. */
export const integerOf = (value: ExactNumber): bigint | undefined => {
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return BigInt(value as number)
  if (typeof value === "number" && !Number.isFinite(value)) return undefined
  const { digits, exponent, sign } = partsOf(value)
  if (exponent < 0 || digits.length + exponent > integerDigitsMax) return undefined
  return BigInt(sign) * BigInt(digits) * 10n ** BigInt(exponent)
}

/** Returns a number if that is exact, and otherwise the bigint. */
export const narrowed = (value: bigint): number | bigint => (Number.isSafeInteger(Number(value)) ? Number(value) : value)

/** `token` must be a number in JSON's syntax. */
export const numberOf = (token: string): ExactNumber => {
  const nearest = Number(token)
  if (/^-?\d+$/.test(token)) {
    if (Number.isSafeInteger(nearest)) return nearest
    return token.length <= integerDigitsMax ? BigInt(token) : new DecimalText(token)
  }
  const isExact = String(nearest) === token || (Number.isFinite(nearest) && compareExact(token, nearest) === 0)
  return isExact ? nearest : new DecimalText(token)
}

const longNumberLength = 16

const isNumberPart = (code: number): boolean => (code >= 0x30 && code <= 0x39) || code === 0x2e

/** Whether digits and points follow each other for the length of a long number. Such a run covers one of the positions that are probed. */
export const hasLongDigitRun = (text: string): boolean => {
  for (let probe = longNumberLength - 1; probe < text.length; probe += longNumberLength) {
    if (!isNumberPart(text.charCodeAt(probe))) continue
    let [start, end] = [probe, probe + 1]
    while (start > 0 && isNumberPart(text.charCodeAt(start - 1))) start--
    while (end < text.length && isNumberPart(text.charCodeAt(end))) end++
    if (end - start >= longNumberLength) return true
  }
  return false
}

const longExponent = /\d[eE][+-]?\d{3}/

/** If false, `JSON.parse` reads the text exactly: a double holds any 15 digits whose exponent has at most two. */
export const mayHaveLongNumbers = (text: string): boolean => hasLongDigitRun(text) || longExponent.test(text)

const numberSyntax = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/
const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39
const isExponentMark = (code: number): boolean => (code | 0x20) === 0x65

/** While `JSON.parse` runs, the n-th long number is replaced by `-(firstPlaceholder + n)`. Real numbers in that range are replaced too. */
const firstPlaceholder = 1e15

/** Finds trailing zeros, exponents, negative zero, and fractions so small that a double is written with an exponent. */
const otherSpelling = /(?:\.\d*0|\d[eE][+-]?\d+|-0)(?![^\s,\]}])|0\.0{6}/

const verbatimNumberOf = (token: string): ExactNumber => {
  const value = numberOf(token)
  return typeof value === "number" && String(value) !== token ? new VerbatimNumber(token) : value
}

/** A reviver with `context.source` could replace this scanner, but takes 1.6 to 9 times as long and overflows the stack on deep nesting. */
const withPlaceholders = (text: string, numbers: Array<ExactNumber>, read: typeof numberOf): string => {
  let [result, copied] = ["", 0]
  for (let at = 0; at < text.length; at++) {
    let code = text.charCodeAt(at)
    if (code === 0x22) {
      for (at++; at < text.length && (code = text.charCodeAt(at)) !== 0x22; at++) if (code === 0x5c) at++
    } else if (code === 0x2d || isDigit(code)) {
      const start = at
      let exponentAt = Number.POSITIVE_INFINITY
      for (
        ;
        isDigit(code) || code === 0x2e || code === 0x2d || code === 0x2b || isExponentMark(code);
        code = text.charCodeAt(++at)
      ) {
        if (isExponentMark(code)) exponentAt = at
      }
      const end = at--
      const isShort = end - start < 16 && end - exponentAt < 4
      const isPlain = isShort && (exponentAt > end || text.charCodeAt(start) !== 0x2d)
      if (isPlain && read !== verbatimNumberOf) continue
      const token = text.slice(start, end)
      if (isPlain && !otherSpelling.test(token)) continue
      if (!numberSyntax.test(token)) throw new SyntaxError(`Invalid number in JSON at position ${start}`)
      const value = read(token)
      if (typeof value === "number" && value > -firstPlaceholder) continue
      result += `${text.slice(copied, start)}-${firstPlaceholder + numbers.push(value) - 1}`
      copied = end
    }
  }
  return result + text.slice(copied)
}

const parseWith = (text: string, read: typeof numberOf): unknown => {
  if (!mayHaveLongNumbers(text) && !(read === verbatimNumberOf && otherSpelling.test(text))) return JSON.parse(text)
  const numbers: Array<ExactNumber> = []
  const root = [JSON.parse(withPlaceholders(text, numbers, read))]
  const holders: Array<Record<string | number, unknown>> = numbers.length === 0 ? [] : [root as never]
  for (let holder = holders.pop(); holder !== undefined; holder = holders.pop()) {
    for (const key of Array.isArray(holder) ? holder.keys() : Object.keys(holder)) {
      const value = holder[key]
      if (typeof value === "object" && value !== null) holders.push(value as never)
      else if (typeof value === "number" && value <= -firstPlaceholder) holder[key] = numbers[-value - firstPlaceholder]
    }
  }
  return root[0]
}

/** Throws `SyntaxError`. */
export const parseExact = (text: string): unknown => parseWith(text, numberOf)

/** Like `parseExact`, but `stringifyExact` writes every number back as it was spelled. Throws `SyntaxError`. */
export const parseVerbatim = (text: string): unknown => parseWith(text, verbatimNumberOf)

/** For values that are 64-bit integers or doubles, as in AMQP: all numbers but those integers are read as doubles. Throws `SyntaxError`. */
export const parseWithBigInts = (text: string): unknown =>
  parseWith(text, (token) => (/^-?\d{1,20}$/.test(token) ? numberOf(token) : Number(token)))

/** Sees every value and member name before it is written, and returns what to write. It may throw to stop the writer. */
export interface JsonReplacer {
  replace(value: unknown, depth: number): unknown
}

/** Like `JSON.stringify`, with every digit of a bigint or a `DecimalText`. It does not call `toJSON`. */
export const stringifyExact = (given: unknown, replacer?: JsonReplacer, depth = 0): string => {
  const value = replacer === undefined ? given : replacer.replace(given, depth)
  if (typeof value === "bigint" || value instanceof DecimalText) return String(value)
  if (typeof value !== "object" || value === null) return JSON.stringify(value) ?? "null"
  if (Array.isArray(value)) return `[${value.map((item) => stringifyExact(item, replacer, depth + 1)).join(",")}]`
  let text = ""
  for (const name of Object.keys(value)) {
    const member = (value as Record<string, unknown>)[name]
    if (member === undefined) continue
    text += `${text === "" ? "" : ","}${stringifyExact(name, replacer, depth)}:${stringifyExact(member, replacer, depth + 1)}`
  }
  return `{${text}}`
}

/** Writes what `parseWithBigInts` reads. A value without a bigint takes the native writer's much faster path. */
export const stringifyWithBigInts = (value: unknown): string => {
  try {
    return JSON.stringify(value)
  } catch (error) {
    if (error instanceof TypeError) return stringifyExact(value)
    throw error
  }
}

const indentMax = 20

/** Sets valid JSON out in lines. Only white space changes. */
export const indentJson = (text: string): string => {
  let depth = 0
  const newLine = (level: number) => `\n${"  ".repeat(Math.min(level, indentMax))}`
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(++depth)
    if (token === "}" || token === "]") return newLine(--depth) + token
    if (token === ",") return token + newLine(depth)
    return token === ":" ? ": " : token.trim()
  })
}

/** Whether a decoded value is an object with fields, and not an array, bytes or a number. */
export const isFields = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" &&
  value !== null &&
  !Array.isArray(value) &&
  !(value instanceof Uint8Array || value instanceof DecimalText)
