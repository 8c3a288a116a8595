/**
 * The values of a rule: those of JSON, bytes, and undefined for what is missing. Only own properties are ever read.
 *
 * Integers are exact, and beyond 2^53 they are bigints. Other numbers are computed as doubles, but keep their digits if they are only copied
 * or compared. Bytes that are not UTF-8 never become text.
 *
 * `schema_decode` also gives `LogicalValue`s. They pass through paths, arrays and maps whole, so that a sink or `schema_encode` still knows
 * their type. The functions of this file look at their meaning.
 */
import { DecodingRoom } from "@effectmq/runtime/memory/DecodingRoom"
import { Decimal } from "@effectmq/registry/logical/Decimal"
import { LogicalValue } from "@effectmq/registry/logical/LogicalValue"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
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
  parseVerbatim,
  partsOf,
  stringifyExact,
  VerbatimNumber
} from "@effectmq/schemas/json/ExactJson"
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

/** Returns the meaning of a logical value, and any other value as it is. */
export const unwrapped = (value: unknown): unknown => {
  if (!(value instanceof LogicalValue)) return value
  return value.value === undefined ? fail(`a value of the type ${value.name} is malformed or too long`) : value.value
}

/** Returns a value as arithmetic sees it: a time is the count of its units, and `19.90` from JSON is 19.9. */
export const operandOf = (given: unknown): unknown => {
  const value = unwrapped(given)
  return value instanceof TimeValue ? narrowed(value.units) : value instanceof VerbatimNumber ? Number(value) : value
}

const jsonValueOf = (given: unknown): unknown => {
  const value = unwrapped(given)
  return value instanceof TimeValue ? value.text : value
}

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
    else if (value instanceof LogicalValue) this.chargeFor(value.value)
    else if (value instanceof TimeValue) this.charge(4)
  }

  /** Pays for a value that is written as JSON. */
  replace(given: unknown, depth: number): unknown {
    this.charge(1)
    const value = jsonValueOf(given)
    // Avro and Protobuf have NaN and the infinities. JSON lacks them, so they are written as strings, as in exports.
    if (typeof value === "number") return Number.isFinite(value) ? value : String(value)
    const written = Buffer.isBuffer(value) ? value.toString(isUtf8(value) ? "utf8" : "base64") : value
    if (!Array.isArray(written)) this.chargeFor(written)
    if (depth >= limits.depthMax && typeof written === "object" && written !== null)
      fail(`a value is nested deeper than ${limits.depthMax}`)
    return written
  }
}

export const isMap = (value: unknown): value is Fields =>
  isFields(value) && !(value instanceof LogicalValue || value instanceof TimeValue)

/** A Protobuf message that means something other than a map still has its own fields, such as `seconds` or `value`. */
const membersOf = (value: unknown): unknown =>
  value instanceof LogicalValue ? (isMap(value.value) ? value.value : value.base) : value

export const textOrBytes = (bytes: Buffer): string | Buffer => (isUtf8(bytes) ? bytes.toString() : bytes)

/** For messages: short, whatever the value. */
export const shown = (value: unknown): string => {
  if (value instanceof LogicalValue) return shown(value.value === undefined ? value.base : value.value)
  if (value === undefined) return "missing"
  if (typeof value === "string") return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}...` : value)
  if (value instanceof Uint8Array) return "binary data"
  return Array.isArray(value) ? "an array" : isMap(value) ? "a map" : String(value).slice(0, 40)
}

export const parseJson = (text: string, what = "the text"): unknown => {
  DecodingRoom.open(fail)?.takeJson(text, true)
  try {
    return parseVerbatim(text)
  } catch {
    return fail(`${what} is not JSON`)
  }
}

export const getField = (value: unknown, name: string): unknown => {
  if (isMap(value)) return Object.hasOwn(value, name) ? value[name] : undefined
  if (!(value instanceof LogicalValue)) return undefined
  const member = getField(value.value, name)
  return member === undefined ? getField(value.base, name) : member
}

export const setField = (fields: Fields, name: string, value: unknown): void => {
  if (name !== "__proto__") fields[name] = value
  else Object.defineProperty(fields, name, { value, enumerable: true, writable: true, configurable: true })
}

/** A copy of the map with the value at the path. */
export const withPath = (map: unknown, path: ReadonlyArray<string>, value: unknown, budget: Budget): unknown => {
  if (path.length === 0) return value
  if (path.length > limits.depthMax) fail("the path is too long")
  const members = membersOf(map)
  const copy = isMap(members) ? { ...members } : {}
  budget.charge(Object.keys(copy).length)
  setField(copy, path[0], withPath(getField(map, path[0]), path.slice(1), value, budget))
  return copy
}

/**
 * How a JSON number such as `2.0` or `1e3` is written. It stays `verbatim` where it is passed on as a value. Text that can identify
 * something, such as a topic, a key or the input of a hash, has the `shortest` form, so that equal numbers give equal text.
 */
export type Spelling = "verbatim" | "shortest"

const shortestOf = (value: unknown): unknown => (value instanceof VerbatimNumber ? Number(value) : value)

/** Bytes that are no text are written in Base64. Missing fields are left out. */
export const toJson = (value: unknown, budget: Budget, spelling: Spelling = "verbatim"): string =>
  stringifyExact(
    value,
    spelling === "verbatim" ? budget : { replace: (part, depth) => budget.replace(shortestOf(unwrapped(part)), depth) }
  )

export const toText = (given: unknown, budget: Budget, spelling: Spelling = "shortest"): string => {
  const value = jsonValueOf(given)
  if (value === undefined) fail("a value is missing")
  if (typeof value === "string" || Buffer.isBuffer(value)) return asText(value)
  return typeof value === "number" && !Number.isFinite(value) ? String(value) : toJson(value, budget, spelling)
}

const loneSurrogate = /\p{Surrogate}/u

/** An escape in JSON can give half of a surrogate pair, which UTF-8 would replace. */
export const wellFormed = (text: string): string =>
  loneSurrogate.test(text) ? fail("a text has half of a surrogate pair") : text

/** A logical value that is stored as bytes, such as a UUID, gives those bytes. */
export const toBytes = (given: unknown, budget: Budget, spelling: Spelling = "shortest"): Buffer => {
  if (given instanceof LogicalValue && Buffer.isBuffer(given.base)) return given.base
  const value = unwrapped(given)
  return Buffer.isBuffer(value) ? value : Buffer.from(wellFormed(toText(value, budget, spelling)))
}

export const asText = (given: unknown): string => {
  if (typeof given === "string") return given
  const value = unwrapped(given)
  const isText = typeof value === "string" || value instanceof TimeValue || (Buffer.isBuffer(value) && isUtf8(value))
  return isText ? value.toString() : fail(`expected text, not ${shown(value)}`)
}

export const asNumber = (given: unknown): number => {
  if (typeof given === "number") return given
  const value = operandOf(given)
  return isExactNumber(value) ? Number(value) : fail(`expected a number, not ${shown(value)}`)
}

export const asInteger = (value: unknown): number =>
  Number.isInteger(asNumber(value)) ? asNumber(value) : fail(`expected an integer, not ${shown(value)}`)

/** A double beyond 2^53 is not exact, and so does not count. */
export const isExactInteger = (value: unknown): value is number | bigint =>
  typeof value === "bigint" || Number.isSafeInteger(value)

/** A long number that is whole, such as 1795292668348461057.0, as a bigint. Any other value is returned as it is. */
export const asWhole = (value: unknown): unknown => (value instanceof DecimalText ? (integerOf(value) ?? value) : value)

export const asBigInt = (given: unknown): bigint => {
  const value = operandOf(given)
  return (isExactNumber(value) ? integerOf(value) : undefined) ?? fail(`expected an integer, not ${shown(value)}`)
}

const integerBound = 2n ** 1024n

/** For the result of arithmetic on integers. */
export const bounded = (value: bigint): number | bigint =>
  value < integerBound && value > -integerBound ? narrowed(value) : fail("the result has more than 1024 bits")

export const asArray = (given: unknown): ReadonlyArray<unknown> => {
  const value = unwrapped(given)
  return Array.isArray(value) ? value : fail(`expected an array, not ${shown(value)}`)
}

/** Text is read as JSON, so that `payload` can stand for a map. */
export const asMap = (value: unknown): Fields => {
  const map = typeof value === "string" ? parseJson(value) : membersOf(value)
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
  !(value instanceof Decimal) && Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER && partsOf(value).digits.length <= 17

const timeIn = (value: unknown): unknown => (typeof value === "string" ? TimeValue.parse(value) : value)

/**
 * Below, at or above 0; NaN where the two have no order. Text that is compared with a number or a time is read as one.
 * A time that is compared with a number is the count of its units.
 */
export const compare = (givenLeft: unknown, givenRight: unknown): number => {
  const [left, right] = [unwrapped(givenLeft), unwrapped(givenRight)]
  if (typeof left === "string" && typeof right === "string") return orderOf(left, right)
  if (left instanceof TimeValue || right instanceof TimeValue) {
    const [first, second] = [timeIn(left), timeIn(right)]
    if (first instanceof TimeValue && second instanceof TimeValue)
      return first.isComparableTo(second) ? Number(first.nanoseconds - second.nanoseconds) : Number.NaN
  }
  const [one, other] = [left, right].map((value) => (typeof value === "string" ? numberOfText(value) : operandOf(value)))
  if (!isExactNumber(one) || !isExactNumber(other)) return Number.NaN
  // Rounding keeps the order of numbers, so only equal doubles need their digits.
  const order = orderOf(Number(one), Number(other))
  if (order !== 0 || one === other) return order
  if (isInfinite(one) || isInfinite(other)) return Math.sign(Number(one)) * (isInfinite(one) ? 1 : -1)
  return isPrintedDouble(one) && isPrintedDouble(other) ? 0 : compareExact(one, other)
}

export const equals = (left: unknown, right: unknown, budget: Budget, depth = 0): boolean => {
  if (left === right) return true
  if (left instanceof LogicalValue || right instanceof LogicalValue)
    return equals(unwrapped(left), unwrapped(right), budget, depth)
  if (left instanceof TimeValue || right instanceof TimeValue) {
    budget.charge(4)
    return compare(left, right) === 0
  }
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
