/**
 * Follows the unit of a time through arithmetic, so that a sink or a schema never reads the result in another unit.
 *
 * | operation                          | result                                |
 * | ---------------------------------- | ------------------------------------- |
 * | a time ± a number or a duration    | a time                                |
 * | a time or a number − a time, `mod` | a duration                            |
 * | a time `*`, `/` or `div` a number  | the same time in another unit         |
 * | the sum of two times               | their mean, in half of the unit       |
 * | any other product or quotient      | a plain number                        |
 */
import { LogicalValue } from "@effectmq/registry/logical/LogicalValue"
import { isUnitCertain, TimeCount, type TimeUnit, timeMeaningOf } from "@effectmq/registry/logical/TimeCount"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { isExactNumber } from "@effectmq/schemas/json/ExactJson"
import { product } from "./arithmetic.js"
import type { Frame } from "./Frame.js"
import { asNumber, fail, operandOf, shown, unwrapped } from "./Values.js"

type Operate = (left: unknown, right: unknown, frame: Frame) => unknown

/** Undefined for a value that is neither a time nor computed from one. */
export const unitOf = (given: unknown): TimeUnit | undefined => {
  if (given instanceof TimeCount) return given.unit
  const value = given instanceof LogicalValue ? given.value : given
  if (!(value instanceof TimeValue)) return undefined
  const unitNs = Number(value.unitNs)
  return { kind: value.kind, unitNs, originalUnitNs: unitNs }
}

const isOriginal = ({ originalUnitNs, unitNs }: TimeUnit): boolean => unitNs === originalUnitNs

/** A result in the unit of its type is a time again. Any other result is written as its number. */
export const withUnit = (result: unknown, unit: TimeUnit | undefined, frame: Frame): unknown => {
  if (unit === undefined || !isExactNumber(result)) return result
  const count = new TimeCount(result, unit)
  const { kind, unitNs } = unit
  if (kind === "duration" || !isOriginal(unit)) return count
  frame.charge(16)
  const time = count.time?.as(kind, kind === "date" ? 0 : 9 - Math.round(Math.log10(unitNs)))
  return time === undefined ? count : new LogicalValue("time", time, result)
}

const unitOfSum = (isSum: boolean, left: TimeUnit | undefined, right: TimeUnit | undefined): TimeUnit | undefined => {
  if (right === undefined) return left
  if (left === undefined) return isSum ? right : { ...right, kind: "duration" }
  const [isLeftPoint, isRightPoint] = [left.kind !== "duration", right.kind !== "duration"]
  // A duration that was multiplied counts like any number that is added to a time.
  if (isLeftPoint && !isRightPoint && !isUnitCertain(right)) return left
  if (isRightPoint && !isLeftPoint && !isUnitCertain(left)) return unitOfSum(isSum, undefined, right)
  const unitNs = left.unitNs === right.unitNs ? left.unitNs : Number.NaN
  const originalUnitNs = left.originalUnitNs === right.originalUnitNs ? left.originalUnitNs : unitNs
  if (isRightPoint && !isSum) return { kind: "duration", unitNs, originalUnitNs: Number.isNaN(unitNs) ? originalUnitNs : unitNs }
  return { kind: isLeftPoint ? left.kind : right.kind, unitNs: isLeftPoint && isRightPoint ? unitNs / 2 : unitNs, originalUnitNs }
}

/** Two times both count the finer unit. */
const added = (isSum: boolean, operate: Operate, left: unknown, right: unknown, frame: Frame): unknown => {
  const [one, other] = [unitOf(left), unitOf(right)]
  if (one === undefined || other === undefined || !isOriginal(one) || !isOriginal(other))
    return withUnit(operate(unwrapped(left), unwrapped(right), frame), unitOfSum(isSum, one, other), frame)
  const unitNs = Math.min(one.unitNs, other.unitNs)
  const countOf = (value: unknown, unit: TimeUnit) => product(operandOf(value), unit.unitNs / unitNs, frame)
  const finer = (unit: TimeUnit): TimeUnit => {
    const kind = unit.kind === "date" && unit.unitNs !== unitNs ? "timestamp" : unit.kind
    return { kind, unitNs, originalUnitNs: unitNs }
  }
  const result = operate(countOf(left, one), countOf(right, other), frame)
  return withUnit(result, unitOfSum(isSum, finer(one), finer(other)), frame)
}

/** The rounding undoes the error of a factor such as 0.001. */
const scaled = (unit: TimeUnit, factor: number): TimeUnit => ({ ...unit, unitNs: Number((unit.unitNs * factor).toPrecision(12)) })

const unitOfProduct = (operator: string, left: unknown, right: unknown): TimeUnit | undefined => {
  const [one, other] = [unitOf(left), unitOf(right)]
  if (operator === "mod") return one && { ...one, kind: "duration" }
  if (one === undefined) return other !== undefined && operator === "*" ? scaled(other, 1 / asNumber(left)) : undefined
  return other === undefined ? scaled(one, operator === "*" ? 1 / asNumber(right) : asNumber(right)) : undefined
}

/** A count is compared as its time if the other side is a time of the same kind. */
const comparable = (left: unknown, right: unknown): ReadonlyArray<unknown> => {
  const [one, other] = [left, right].map((given) => {
    const value = timeMeaningOf(given, Number.NaN)
    return typeof value === "string" ? TimeValue.parse(value) : value
  })
  const areTimes = one instanceof TimeValue && other instanceof TimeValue && one.isComparableTo(other)
  return areTimes ? [one, other] : [unwrapped(left), unwrapped(right)]
}

/** Applies a binary operator to operands of which at least one has a unit. */
export const operateOnTimes = (operator: string, operate: Operate, left: unknown, right: unknown, frame: Frame): unknown => {
  frame.charge(4)
  if (operator === "+" || operator === "-") return added(operator === "+", operate, left, right, frame)
  if (["*", "/", "div", "mod"].includes(operator))
    return withUnit(operate(unwrapped(left), unwrapped(right), frame), unitOfProduct(operator, left, right), frame)
  const hasCount = operator !== "=~" && (left instanceof TimeCount || right instanceof TimeCount)
  const [one, other] = hasCount ? comparable(left, right) : [unwrapped(left), unwrapped(right)]
  return operate(one, other, frame)
}

/** Like `unwrapped`, for a place that needs a time and reads a plain number in that unit. See `timeMeaningOf`. */
export const unwrappedTime = (given: unknown, plainUnitNs: number): unknown =>
  given instanceof TimeCount
    ? (timeMeaningOf(given, plainUnitNs) ??
      fail(`the unit of the computed time ${shown(given)} is ambiguous: int() drops the unit`))
    : unwrapped(given)
