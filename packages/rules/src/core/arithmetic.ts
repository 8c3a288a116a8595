/**
 * The operators `+ - * /` on numbers.
 *
 * The result is exact if both operands are integers, or if one is a decimal of a schema. Other numbers are computed as doubles.
 */
import { Decimal } from "@effectmq/registry/logical/Decimal"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { integerDigitsMax, isExactNumber, narrowed } from "@effectmq/schemas/json/ExactJson"
import { asNumber, asWhole, type Budget, bounded, fail, finite, isExactInteger, operandOf, unwrapped } from "./Values.js"

/** The significant digits of a quotient that does not end, as in IEEE 754's decimal128. */
const quotientDigits = 34

export const divisor = <A extends number | bigint>(value: A): A => (Number(value) === 0 ? fail("division by zero") : value)

const sizeOf = (value: bigint): bigint => (value < 0n ? -value : value)

/** Rounds a half away from zero. */
const roundedQuotient = (dividend: bigint, by: bigint): bigint => {
  const size = (2n * sizeOf(dividend) + sizeOf(by)) / (2n * sizeOf(by))
  return dividend < 0n === by < 0n ? size : -size
}

const boundedDecimal = (units: bigint, scale: number): Decimal =>
  Math.abs(scale) <= integerDigitsMax
    ? new Decimal(BigInt(bounded(units)), scale)
    : fail(`the result has more than ${integerDigitsMax} digits`)

/** Rounds to `scale` digits after the point. */
export const roundedDecimal = (value: Decimal, scale: number): Decimal => {
  if (scale < 0 || scale > 100) fail("the number of digits is 0 to 100")
  return new Decimal(value.unitsAt(scale) ?? roundedQuotient(value.units, 10n ** BigInt(value.scale - scale)), scale)
}

const aligned =
  (operate: (left: bigint, right: bigint) => bigint) =>
  (left: Decimal, right: Decimal): Decimal => {
    const scale = Math.max(left.scale, right.scale)
    return boundedDecimal(operate(left.unitsAt(scale) as bigint, right.unitsAt(scale) as bigint), scale)
  }

/** Trailing zeros are dropped, down to the scale of the dividend. */
const decimalQuotient = (left: Decimal, right: Decimal): Decimal => {
  const shift = Math.max(quotientDigits + right.precision - left.precision, right.scale, 0)
  const units = roundedQuotient(left.units * 10n ** BigInt(shift), divisor(right.units))
  const scale = left.scale - right.scale + shift
  const digits = String(units)
  let dropped = 0
  while (scale - dropped > left.scale && (units === 0n || digits[digits.length - 1 - dropped] === "0")) dropped++
  return boundedDecimal(units / 10n ** BigInt(dropped), scale - dropped)
}

/** A time counts its own units. Of two times, both count the finer unit. */
const countOf = (value: unknown, other: unknown): unknown =>
  value instanceof TimeValue && other instanceof TimeValue && other.unitNs < value.unitNs
    ? narrowed(value.nanoseconds / other.unitNs)
    : operandOf(value)

const operator =
  (
    ofDoubles: (left: number, right: number) => number,
    ofDecimals: (left: Decimal, right: Decimal) => Decimal,
    ofIntegers?: (left: bigint, right: bigint) => bigint
  ) =>
  (givenLeft: unknown, givenRight: unknown, budget: Budget): unknown => {
    let left = givenLeft
    let right = givenRight
    if (typeof left === "object" || typeof right === "object") {
      const [one, other] = [unwrapped(left), unwrapped(right)]
      const operands = [countOf(one, other), countOf(other, one)]
      if (one instanceof Decimal || other instanceof Decimal) {
        const [first, second] = operands.map((operand) => (isExactNumber(operand) ? Decimal.of(operand) : undefined))
        if (first !== undefined && second !== undefined) {
          budget.charge(32 + first.text.length + second.text.length)
          return ofDecimals(first, second)
        }
      }
      ;[left, right] = operands.map(asWhole)
    }
    const result = ofDoubles(asNumber(left), asNumber(right))
    const isRounded = typeof left === "bigint" || typeof right === "bigint" || Math.abs(result) > Number.MAX_SAFE_INTEGER
    if (ofIntegers === undefined || !isRounded || !isExactInteger(left) || !isExactInteger(right)) return finite(result)
    budget.charge(4)
    return bounded(ofIntegers(BigInt(left), BigInt(right)))
  }

const plus = (left: bigint, right: bigint): bigint => left + right
const minus = (left: bigint, right: bigint): bigint => left - right

export const sum = operator((left, right) => left + right, aligned(plus), plus)

export const difference = operator((left, right) => left - right, aligned(minus), minus)

export const product = operator(
  (left, right) => left * right,
  (left, right) => boundedDecimal(left.units * right.units, left.scale + right.scale),
  (left, right) => left * right
)

export const quotient = operator((left, right) => left / divisor(right), decimalQuotient)
