/**
 * A number that a rule has computed from a time. It is that number everywhere, except in a field for times, which needs its unit.
 */
import type { ExactNumber } from "@effectmq/schemas/json/ExactJson"
import { Decimal } from "./Decimal.js"
import { LogicalValue, meaningOf } from "./LogicalValue.js"
import { type TimeKind, TimeValue } from "./TimeValue.js"

export interface TimeUnit {
  readonly kind: TimeKind
  /** What the number counts. Milliseconds that are divided by 1,000 count seconds. It is NaN if it is unknown. */
  readonly unitNs: number
  /** The unit before any multiplication or division. */
  readonly originalUnitNs: number
}

const dayNs = 86_400_000_000_000n

/** False if the unit is unknown, or if a duration was multiplied, which can mean either another unit or another duration. */
export const isUnitCertain = ({ kind, originalUnitNs, unitNs }: TimeUnit): boolean =>
  unitNs === originalUnitNs || (unitNs > 0 && kind !== "duration" && kind !== "time")

export class TimeCount extends LogicalValue {
  constructor(
    readonly count: ExactNumber,
    readonly unit: TimeUnit
  ) {
    super("count", count, count)
  }

  /** Undefined unless the number stands for exactly one time. */
  get time(): TimeValue | undefined {
    const { kind, unitNs } = this.unit
    const count = Decimal.of(this.count)
    if (count === undefined || !isUnitCertain(this.unit) || !Number.isSafeInteger(unitNs)) return undefined
    const ns = new Decimal(count.units * BigInt(unitNs), count.scale).unitsAt(0)
    // No type holds more than 2^63 milliseconds.
    if (ns === undefined || BigInt.asIntN(84, ns) !== ns || (kind === "time" && (ns < 0n || ns >= dayNs))) return undefined
    if (kind !== "date") return new TimeValue(kind, ns, 9)
    return ns % dayNs === 0n ? new TimeValue("date", ns / dayNs, 0) : new TimeValue("timestamp", ns, 9)
  }
}

/**
 * Like `meaningOf`, for a field of times that reads a plain number in the unit `plainUnitNs`, which is NaN if the field takes no number.
 * A count of another unit becomes its time, or undefined if it has none.
 */
export const timeMeaningOf = (given: unknown, plainUnitNs: number): unknown => {
  if (!(given instanceof TimeCount)) return meaningOf(given)
  const { count, unit } = given
  const isPlain = unit.unitNs === plainUnitNs || (!isUnitCertain(unit) && unit.originalUnitNs === plainUnitNs)
  return isPlain ? count : given.time
}
