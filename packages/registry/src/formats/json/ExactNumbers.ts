/**
 * Makes the verdicts on numbers exact. JSON Schema's numbers are decimal, and of any precision [Validation 2020-12, 4.2].
 *
 * A payload is parsed with doubles. Rounding keeps the order of numbers, so their exact values matter only where two doubles are equal, and for division.
 * The exact values are parsed when they are first needed.
 */
import {
  DecimalText,
  hasLongDigitRun,
  type ExactNumber,
  integerDigitsMax,
  isExactNumber,
  mayHaveLongNumbers,
  parseExact,
  partsOf
} from "@effectmq/schemas/json/ExactJson"
import { PayloadError } from "../../PayloadError.js"
import { type Fields, isFields, type Steps } from "../../payloads/values.js"

/** Adds each object and array of a document that `JSON.parse` has read to `twins`, with its exact counterpart. */
export const pairTwins = (rounded: unknown, exact: unknown, twins: Map<unknown, Fields>): void => {
  if (typeof rounded !== "object" || rounded === null) return
  twins.set(rounded, exact as Fields)
  for (const key of Object.keys(rounded)) pairTwins((rounded as Fields)[key], (exact as Fields)[key], twins)
}

/** Equal for equal JSON values, however their numbers are written and their members ordered. */
export const keyOf = (value: unknown): string => {
  if (Number.isSafeInteger(value)) return String(value)
  if (isExactNumber(value)) {
    const { digits, exponent, sign } = partsOf(value)
    return `${sign}*${digits}e${exponent}`
  }
  if (Array.isArray(value)) return `[${value.map(keyOf)}]`
  if (!isFields(value)) return JSON.stringify(value)
  return `{${Object.keys(value)
    .sort()
    .map((name) => `${JSON.stringify(name)}:${keyOf(value[name])}`)}}`
}

/** Returns a test of whether a number is a whole multiple of `step`. `steps` pays for the divisions that need bigints. */
export const multipleTest = (step: ExactNumber, steps: Pick<Steps, "take">): ((value: ExactNumber) => boolean) => {
  const { digits, exponent } = partsOf(step)
  const scale = exponent >= -15 && typeof step === "number" ? 10 ** Math.max(0, -exponent) : Number.NaN
  const scaledStep = Math.round(Number(step) * scale)
  return (value) => {
    // Integers of up to 15 digits and their quotients by a power of ten are exact or correctly rounded.
    const scaled = typeof value === "number" ? Math.round(value * scale) : Number.NaN
    if (Math.abs(scaled) < 1e15 && scaledStep < 1e15) return scaled / scale === value && scaled % scaledStep === 0
    const own = partsOf(value)
    if (own.sign === 0 || own.exponent < exponent) return own.sign === 0
    if (Math.max(own.digits.length, digits.length) > integerDigitsMax)
      throw new PayloadError("a number has too many digits to be divided")
    steps.take(200 + 4 * (own.digits.length + digits.length))
    // More zeros than this add no factor that the step could need.
    const zeros = Math.min(own.exponent - exponent, 4 * digits.length)
    return (BigInt(own.digits) * 10n ** BigInt(zeros)) % BigInt(digits) === 0n
  }
}

export class ExactNumbers {
  private text = ""
  private root: unknown
  /** Undefined until a keyword asks. */
  private hasLongNumbers: boolean | undefined
  private hasLongRun: boolean | undefined
  private exactRoot: unknown
  private readonly twins = new Map<unknown, Fields>()

  constructor(private readonly steps: Steps) {}

  begin(text: string, root: unknown): void {
    this.text = text
    this.root = root
    this.hasLongNumbers = this.hasLongRun = undefined
  }

  end(): void {
    this.text = ""
    this.root = undefined
    if (this.exactRoot === undefined) return
    this.exactRoot = undefined
    this.twins.clear()
  }

  /** The exact counterpart of a value of the payload, which is the member `key` of `parent`. */
  of(value: unknown, parent: unknown, key: string | number): unknown {
    if (!(this.hasLongNumbers ??= mayHaveLongNumbers(this.text))) return value
    if (this.exactRoot === undefined) pairTwins(this.root, (this.exactRoot = parseExact(this.text)), this.twins)
    const exact = parent === undefined ? this.exactRoot : (this.twins.get(parent)?.[key] ?? value)
    if (exact instanceof DecimalText || typeof exact === "bigint")
      this.steps.take(exact instanceof DecimalText ? 16 + exact.text.length : 64)
    return exact
  }

  isInteger(value: number, parent: unknown, key: string | number): boolean {
    if (Number.isFinite(value) && !Number.isInteger(value)) return false
    // A number with few digits loses its fraction only if it underflows to 0.
    if (value !== 0 && !(this.hasLongRun ??= hasLongDigitRun(this.text))) return true
    const exact = this.of(value, parent, key)
    return !(exact instanceof DecimalText) || partsOf(exact).exponent >= 0
  }
}
