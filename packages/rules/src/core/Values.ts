/**
 * The values of a rule: those of JSON, bytes, and undefined for what is missing. Only own properties are ever read.
 *
 * Integers are exact, and beyond 2^53 they are bigints. Other numbers are computed as doubles, but keep their digits if they are only copied
 * or compared. Bytes that are not UTF-8 never become text.
 */
import {
  compareExact,
  DecimalText,
  type ExactNumber,
  integerOf,
  isExactNumber,
  isFields,
  type JsonReplacer,
  narrowed,
  numberOf,
  parseExact,
  partsOf,
  stringifyExact
} from "@effectmq/schemas/ExactJson"
import { isUtf8 } from "node:buffer"

export type Fields = Record<string, unknown>

/** A rule cannot be compiled, or cannot handle this message. It has no stack trace: a flood of bad messages must stay cheap. */
export class RuleError {
  constructor(readonly message: string) {}
}

export const fail = (message: string): never => {
  throw new RuleError(message)
}

export const limits = {
  sqlLengthMax: 16_384,
  /** Of expressions and of values. */
  depthMax: 64,
  /** Per rule and message: an operation, an element, or 16 bytes of text. */
  stepsMax: 1_000_000,
  /** Of FOREACH, per message. */
  outputsMax: 10_000,
  /** Of all that is published for one message: payloads, keys and headers. */
  outgoingBytesMax: 64 * 1024 * 1024
} as const

export class Budget implements JsonReplacer {
  steps = 0

  charge(steps: number): void {
    this.steps += steps
    if (this.steps > limits.stepsMax) fail(`the rule takes more than ${limits.stepsMax} steps for this message`)
  }

  /** For text, bytes or an array that is read or built. */
  chargeFor(value: unknown): void {
    if (typeof value === "string" || value instanceof Uint8Array) this.charge(value.length >> 4)
    else if (Array.isArray(value)) this.charge(value.length)
    else if (typeof value === "bigint") this.charge(BigInt.asIntN(128, value) === value ? 2 : 100)
    else if (value instanceof DecimalText) this.chargeFor(value.text)
  }

  /** Pays for a value that is written as JSON. */
  replace(value: unknown, depth: number): unknown {
    this.charge(1)
    // Avro and Protobuf have NaN and the infinities. JSON lacks them, so they are written as strings, as in exports.
    if (typeof value === "number") return Number.isFinite(value) ? value : String(value)
    const written = Buffer.isBuffer(value) ? value.toString(isUtf8(value) ? "utf8" : "base64") : value
    if (!Array.isArray(written)) this.chargeFor(written)
    if (depth >= limits.depthMax && typeof written === "object" && written !== null)
      fail(`a value is nested deeper than ${limits.depthMax}`)
    return written
  }
}

export const isMap: (value: unknown) => value is Fields = isFields

export const textOrBytes = (bytes: Buffer): string | Buffer => (isUtf8(bytes) ? bytes.toString() : bytes)

/** For messages: short, whatever the value. */
export const shown = (value: unknown): string => {
  if (value === undefined) return "missing"
  if (typeof value === "string") return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}...` : value)
  if (value instanceof Uint8Array) return "binary data"
  return Array.isArray(value) ? "an array" : isMap(value) ? "a map" : String(value).slice(0, 40)
}

export const parseJson = (text: string, what = "the text"): unknown => {
  try {
    return parseExact(text)
  } catch {
    return fail(`${what} is not JSON`)
  }
}

export const getField = (value: unknown, name: string): unknown =>
  isMap(value) && Object.hasOwn(value, name) ? value[name] : undefined

export const setField = (fields: Fields, name: string, value: unknown): void => {
  if (name !== "__proto__") fields[name] = value
  else Object.defineProperty(fields, name, { value, enumerable: true, writable: true, configurable: true })
}

/** A copy of the map with the value at the path. */
export const withPath = (map: unknown, path: ReadonlyArray<string>, value: unknown, budget: Budget): unknown => {
  if (path.length === 0) return value
  if (path.length > limits.depthMax) fail("the path is too long")
  const copy = isMap(map) ? { ...map } : {}
  budget.charge(Object.keys(copy).length)
  setField(copy, path[0], withPath(getField(map, path[0]), path.slice(1), value, budget))
  return copy
}

/** Bytes that are no text are written in Base64. Missing fields are left out. */
export const toJson = (value: unknown, budget: Budget): string => stringifyExact(value, budget)

export const toText = (value: unknown, budget: Budget): string => {
  if (value === undefined) fail("a value is missing")
  if (typeof value === "string" || Buffer.isBuffer(value)) return asText(value)
  return typeof value === "number" && !Number.isFinite(value) ? String(value) : toJson(value, budget)
}

const loneSurrogate = /\p{Surrogate}/u

/** An escape in JSON can give half of a surrogate pair, which UTF-8 would replace. */
export const wellFormed = (text: string): string =>
  loneSurrogate.test(text) ? fail("a text has half of a surrogate pair") : text

export const toBytes = (value: unknown, budget: Budget): Buffer =>
  Buffer.isBuffer(value) ? value : Buffer.from(wellFormed(toText(value, budget)))

export const asText = (value: unknown): string =>
  typeof value === "string"
    ? value
    : Buffer.isBuffer(value) && isUtf8(value)
      ? value.toString()
      : fail(`expected text, not ${shown(value)}`)

export const asNumber = (value: unknown): number =>
  typeof value === "number"
    ? value
    : typeof value === "bigint" || value instanceof DecimalText
      ? Number(value)
      : fail(`expected a number, not ${shown(value)}`)

export const asInteger = (value: unknown): number =>
  Number.isInteger(asNumber(value)) ? Number(value) : fail(`expected an integer, not ${shown(value)}`)

/** A double beyond 2^53 is not exact, and so does not count. */
export const isExactInteger = (value: unknown): value is number | bigint =>
  typeof value === "bigint" || Number.isSafeInteger(value)

/** A long number that is whole, such as 1795292668348461057.0, as a bigint. Any other value is returned as it is. */
export const asWhole = (value: unknown): unknown => (value instanceof DecimalText ? (integerOf(value) ?? value) : value)

export const asBigInt = (value: unknown): bigint =>
  (isExactNumber(value) ? integerOf(value) : undefined) ?? fail(`expected an integer, not ${shown(value)}`)

const integerBound = 2n ** 1024n

/** For the result of arithmetic on integers. */
export const bounded = (value: bigint): number | bigint =>
  value < integerBound && value > -integerBound ? narrowed(value) : fail("the result has more than 1024 bits")

export const asArray = (value: unknown): ReadonlyArray<unknown> =>
  Array.isArray(value) ? value : fail(`expected an array, not ${shown(value)}`)

/** Text is read as JSON, so that `payload` can stand for a map. */
export const asMap = (value: unknown): Fields => {
  const map = typeof value === "string" ? parseJson(value) : value
  return isMap(map) ? map : fail(`expected a map, not ${shown(map)}`)
}

export const finite = (value: number): number => (Number.isFinite(value) ? value : fail("the result is not a finite number"))

/** JSON has no plus sign, no leading zero, and no point without digits on both sides. */
const asJsonNumber = (text: string): string =>
  text.replace(/^\+?(-?)0*(?=\d)|^\+?(-?)(?=\.)/, (_, sign, bare) => sign ?? `${bare}0`).replace(/\.(?!\d)/, "")

/** NaN where the text is no decimal number. */
export const numberOfText = (text: string): ExactNumber => {
  if (text.length > 400 || !/^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text)) return Number.NaN
  return /^[+-]?\d{16,}$/.test(text) ? narrowed(BigInt(text)) : numberOf(asJsonNumber(text))
}

const orderOf = <A extends number | string>(left: A, right: A): number =>
  left < right ? -1 : left > right ? 1 : left === right ? 0 : Number.NaN

const isInfinite = (value: ExactNumber): boolean => typeof value === "number" && !Number.isFinite(value)

/** A device that prints the double 0.1 with 17 digits writes 0.10000000000000001, and means 0.1. */
const isPrintedDouble = (value: ExactNumber): boolean =>
  Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER && partsOf(value).digits.length <= 17

/** Below, at or above 0; NaN where the two have no order. Text that is compared with a number is read as one. */
export const compare = (left: unknown, right: unknown): number => {
  if (typeof left === "string" && typeof right === "string") return orderOf(left, right)
  const [one, other] = [left, right].map((value) => (typeof value === "string" ? numberOfText(value) : value))
  if (!isExactNumber(one) || !isExactNumber(other)) return Number.NaN
  // Rounding keeps the order of numbers, so only equal doubles need their digits.
  const order = orderOf(Number(one), Number(other))
  if (order !== 0 || one === other) return order
  if (isInfinite(one) || isInfinite(other)) return Math.sign(Number(one)) * (isInfinite(one) ? 1 : -1)
  return isPrintedDouble(one) && isPrintedDouble(other) ? 0 : compareExact(one, other)
}

export const equals = (left: unknown, right: unknown, budget: Budget, depth = 0): boolean => {
  if (left === right) return true
  if (left instanceof DecimalText || right instanceof DecimalText) {
    for (const one of [left, right]) if (one instanceof DecimalText) budget.chargeFor(one)
    return compare(left, right) === 0
  }
  if (typeof left !== "object" || typeof right !== "object" || left === null || right === null) {
    if (typeof left === "boolean") return String(left) === right
    if (typeof right === "boolean") return String(right) === left
    if (Buffer.isBuffer(left) || Buffer.isBuffer(right)) {
      return (typeof left === "string" || typeof right === "string") && toBytes(left, budget).equals(toBytes(right, budget))
    }
    return typeof left !== typeof right && compare(left, right) === 0
  }
  if (Buffer.isBuffer(left) || Buffer.isBuffer(right)) {
    budget.chargeFor(left)
    return Buffer.isBuffer(left) && Buffer.isBuffer(right) && left.equals(right)
  }
  if (depth >= limits.depthMax) fail(`a value is nested deeper than ${limits.depthMax}`)
  const [names, others] = [Object.keys(left), Object.keys(right)]
  budget.charge(names.length + others.length)
  if (Array.isArray(left) !== Array.isArray(right) || names.length !== others.length) return false
  return names.every(
    (name) => Object.hasOwn(right, name) && equals((left as Fields)[name], (right as Fields)[name], budget, depth + 1)
  )
}
