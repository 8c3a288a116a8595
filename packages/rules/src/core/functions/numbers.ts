/**
 * Functions of mathematics and bits, and those that test or convert a type.
 */
import { Decimal } from "@effectmq/registry/logical/Decimal"
import { DecimalText, integerDigitsMax, isExactNumber, narrowed, partsOf } from "@effectmq/schemas/json/ExactJson"
import { roundedDecimal } from "../arithmetic.js"
import { type Builtin, type Builtins, builtin, unary } from "../Frame.js"
import { unitOf, withUnit } from "../timeArithmetic.js"
import {
  asBigInt,
  asInteger,
  asNumber,
  asText,
  asWhole,
  bounded,
  fail,
  finite,
  isMap,
  numberOfText,
  operandOf,
  shown,
  toBytes,
  toText,
  unwrapped
} from "../Values.js"

const plain = "acos acosh asin asinh atan atanh cos cosh exp log log10 log2 sin sinh sqrt tan tanh".split(" ")

const toNumber = (value: unknown): number => {
  const number =
    typeof value === "string" ? Number(numberOfText(value)) : typeof value === "boolean" ? Number(value) : asNumber(value)
  return Number.isFinite(number) ? number : fail(`${shown(value)} is not a number`)
}

/** The whole part keeps all its digits. */
const rounded = (value: unknown, round: (value: number) => number): number | bigint => {
  if (typeof value === "bigint") return value
  if (!(value instanceof DecimalText)) return finite(round(asNumber(value)))
  const { digits, exponent, sign } = partsOf(value)
  const wholeLength = digits.length + exponent
  if (wholeLength > integerDigitsMax) fail("the result is not a finite number")
  const whole = BigInt(wholeLength > 0 ? digits.slice(0, wholeLength).padEnd(wholeLength, "0") : 0)
  // A short fraction on the same side of one half rounds the same way.
  const fraction = exponent >= 0 ? 0 : (digits[wholeLength] ?? "0") < "5" ? 0.25 : 0.75
  return bounded(BigInt(sign) * whole + BigInt(round(sign * fraction)))
}

const rounding = (round: (value: number) => number) => unary((value) => rounded(value, round))

const absolute = (value: unknown): unknown => {
  if (value instanceof Decimal) return value.units < 0n ? new Decimal(-value.units, value.scale) : value
  if (value instanceof DecimalText) return new DecimalText(value.text.replace(/^-/, ""))
  return typeof value === "bigint" ? (value < 0n ? -value : value) : finite(Math.abs(asNumber(value)))
}

const bitwise = (operate: (left: bigint, right: bigint) => bigint) =>
  builtin(2, 2, ([left, right]) => bounded(operate(asBigInt(left), asBigInt(right))))
const shift = (bits: bigint): bigint => (bits < 0n || bits > 64n ? fail("a shift is of 0 to 64 bits") : bits)

const floatOf = (bytes: Buffer): number => {
  if (bytes.length === 4 || bytes.length === 8) return bytes.length === 4 ? bytes.readFloatBE() : bytes.readDoubleBE()
  if (bytes.length !== 2) fail("a float has 16, 32 or 64 bits")
  const [exponent, fraction] = [(bytes[0] >> 2) & 0x1f, bytes.readUInt16BE() & 0x3ff]
  const size = exponent === 0x1f ? Number.NaN : exponent === 0 ? fraction * 2 ** -24 : (1024 + fraction) * 2 ** (exponent - 25)
  return bytes[0] < 0x80 ? size : -size
}

/** (bytes, length) or (bytes, first bit from 1, length, type, signedness, endianness). */
const subbits = builtin(2, 6, ([given, ...rest], frame) => {
  const [first, length, type = "integer", sign = "unsigned", order = "big"] = rest.length === 1 ? [1, ...rest] : rest
  const [bytes, start, bits] = [toBytes(given, frame), asInteger(first) - 1, asInteger(length)]
  if (bits < 1 || bits > 64) fail("the length is 1 to 64 bits")
  if (start < 0 || start + bits > bytes.length * 8) return undefined
  const end = Math.ceil((start + bits) / 8)
  const all = BigInt(`0x${bytes.toString("hex", start >> 3, end)}`)
  const value = BigInt.asUintN(bits, all >> BigInt(end * 8 - start - bits))
  if (bits % 8 !== 0 && (type !== "integer" || order === "little")) fail("that needs whole bytes")
  const cut = Buffer.from(value.toString(16).padStart(2 * Math.ceil(bits / 8), "0"), "hex")
  if (asText(order) === "little") cut.reverse()
  if (type === "bits") return cut
  if (type === "float") return finite(floatOf(cut))
  if (type !== "integer") fail("the type is integer, float or bits")
  const whole = BigInt(`0x${cut.toString("hex")}`)
  return narrowed(sign === "signed" ? BigInt.asIntN(bits, whole) : whole)
})

const isInteger = (value: unknown): boolean => Number.isInteger(value) || typeof asWhole(value) === "bigint"

const firstOf = (isWanted: (value: unknown) => boolean) =>
  builtin(1, 64, (values) =>
    (values.length === 1 && Array.isArray(values[0]) ? values[0] : values).find((given) => {
      const value = unwrapped(given)
      return value !== undefined && value !== null && isWanted(value)
    })
  )

/** A decimal of a schema is rounded by its own digits, and not by those of the nearest double. */
const fixed = (value: unknown, digits: unknown): string =>
  value instanceof Decimal ? roundedDecimal(value, asInteger(digits)).text : asNumber(value).toFixed(asInteger(digits))

/** These functions compute with their arguments, and get them as `operandOf` returns them. */
const computing: Builtins = {
  ...Object.fromEntries(plain.map((name) => [name, unary((value) => finite(Math[name as "abs"](asNumber(value))))])),
  abs: unary(absolute),
  ceil: rounding(Math.ceil),
  floor: rounding(Math.floor),
  round: rounding((value) => Math.sign(value) * Math.round(Math.abs(value)) + 0),
  power: builtin(2, 2, ([base, exponent]) => finite(asNumber(base) ** asNumber(exponent))),
  fmod: builtin(2, 2, ([left, right]) => finite(asNumber(left) % asNumber(right))),
  random: builtin(0, 0, (_, { environment }) => environment.random()),
  bitand: bitwise((left, right) => left & right),
  bitor: bitwise((left, right) => left | right),
  bitxor: bitwise((left, right) => left ^ right),
  bitsl: bitwise((left, right) => left << shift(right)),
  bitsr: bitwise((left, right) => left >> shift(right)),
  bitnot: unary((value) => narrowed(~asBigInt(value))),
  is_null: unary((value) => value === undefined),
  is_not_null: unary((value) => value !== undefined),
  is_null_var: unary((value) => value === undefined || value === null),
  is_not_null_var: unary((value) => value !== undefined && value !== null),
  is_str: unary((value) => typeof value === "string" || Buffer.isBuffer(value)),
  is_bool: unary((value) => typeof value === "boolean"),
  is_int: unary(isInteger),
  is_float: unary((value) => isExactNumber(value) && !isInteger(value)),
  is_num: unary(isExactNumber),
  is_map: unary(isMap),
  is_array: unary(Array.isArray),
  int: unary((value) => {
    const number = typeof value === "string" ? numberOfText(value) : value
    return typeof number === "bigint" || number instanceof DecimalText ? rounded(number, Math.floor) : Math.floor(toNumber(value))
  }),
  float: builtin(1, 2, ([value, digits]) =>
    digits === undefined ? toNumber(value) : Number(fixed(value instanceof Decimal ? value : toNumber(value), digits))
  ),
  float2str: builtin(2, 2, ([value, digits]) => fixed(value, digits).replace(/(\.\d+?)0+$/, "$1")),
  bool: unary((value) => {
    if (value === true || value === "true" || value === 1) return true
    return value === false || value === "false" || value === 0 ? false : fail(`${shown(value)} is not a boolean`)
  })
}

const withOperands = ({ arity, call }: Builtin): Builtin => ({
  arity,
  call: (values, frame) => call(values.map(operandOf), frame)
})

const keepingUnit = ({ arity, call }: Builtin): Builtin => ({
  arity,
  call: (values, frame) => withUnit(call(values, frame), unitOf(values[0]), frame)
})

export const numberFunctions: Builtins = {
  ...Object.fromEntries(Object.entries(computing).map(([name, one]) => [name, withOperands(one)])),
  ...Object.fromEntries(["abs", "ceil", "floor", "round"].map((name) => [name, keepingUnit(withOperands(computing[name]))])),
  subbits,
  str: unary(toText),
  str_utf8: unary(toText),
  coalesce: firstOf(() => true),
  coalesce_ne: firstOf((value) => value !== "")
}
