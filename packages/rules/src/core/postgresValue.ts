/**
 * Converts a value of a rule to the JSON value that PostgreSQL reads as the same value in a column of some type.
 */
import { durationParts } from "@effectmq/registry/logical/Conversion"
import { LogicalValue } from "@effectmq/registry/logical/LogicalValue"
import { TimeCount } from "@effectmq/registry/logical/TimeCount"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { DecimalText, integerOf, isExactNumber, VerbatimNumber } from "@effectmq/schemas/ExactJson"
import { unwrappedTime } from "./timeArithmetic.js"
import { type Budget, fail, isMap, limits, operandOf, shown, toBytes, unwrapped } from "./Values.js"

/** What a column, or each element of an array column, holds. */
export type Holds = "bytes" | "timestamp" | "date" | "interval" | "integer" | "number" | "text" | "json" | "other"

const typesByHolds: Readonly<Record<Exclude<Holds, "other">, RegExp>> = {
  bytes: /^_?bytea$/,
  timestamp: /^_?timestamp(tz)?$/,
  date: /^_?date$/,
  interval: /^_?interval$/,
  integer: /^_?int[248]$/,
  number: /^_?(numeric|float[48])$/,
  text: /^_?(text|varchar|bpchar)$/,
  json: /^_?jsonb?$/
}

/** `type` is a name in `pg_type`, where the name of an array type begins with an underscore. */
export const holdsOf = (type: string): Holds =>
  (Object.keys(typesByHolds) as Array<keyof typeof typesByHolds>).find((holds) => typesByHolds[holds].test(type)) ?? "other"

const yearOneMs = -62_135_596_800_000
const yearTenThousandMs = Date.UTC(10_000, 0)

/** A number of milliseconds since 1970, to the microsecond. The range catches most counts of a finer unit. */
const timeOf = (ms: number): TimeValue => {
  if (!(ms >= yearOneMs && ms < yearTenThousandMs)) fail(`${shown(ms)} is not a time in milliseconds since 1970`)
  const whole = Math.floor(ms)
  return new TimeValue("timestamp", BigInt(whole) * 1000n + BigInt(Math.min(999, Math.round((ms - whole) * 1000))), 6)
}

/** ISO 8601 gives a sign to a year that has no four digits, and counts a year 0. PostgreSQL writes `BC` and has no year 0. */
const withPostgresYear = (text: string): string => {
  const [, digits, rest] = /^([+-]\d{6,12}|0000)(-\d\d-\d\d.*)$/.exec(text) ?? []
  if (digits === undefined) return text
  const year = Number(digits)
  return `${String(year > 0 ? year : 1 - year).padStart(4, "0")}${rest}${year > 0 ? "" : " BC"}`
}

/** An Avro duration is recognised by its members, so that it can also arrive as JSON. */
const intervalOf = (value: unknown): string | undefined => {
  if (!isMap(value) || Object.keys(value).length !== durationParts.length) return undefined
  const counts = durationParts.map((name) => operandOf(value[name]))
  return counts.every(Number.isSafeInteger) ? durationParts.map((name, at) => `${counts[at]} ${name}`).join(" ") : undefined
}

/** An integer type refuses `1.0`. A `VerbatimNumber` needs no change, because such columns get its shortest form. */
const asIntegerIfWhole = (value: unknown): unknown =>
  value instanceof DecimalText && !(value instanceof VerbatimNumber) ? (integerOf(value) ?? value) : value

/** The unit in which a column of times reads a plain number. */
const plainUnitNsByHolds: Partial<Record<Holds, number>> = { timestamp: 1e6, date: Number.NaN, interval: 1e9 }

const meaningFor = (holds: Holds, given: unknown): unknown => {
  const plainUnitNs = plainUnitNsByHolds[holds]
  if (plainUnitNs !== undefined) return unwrappedTime(given, plainUnitNs)
  // The type `time` and the fields of a composite type can also be times.
  return (holds === "other" && given instanceof TimeCount ? given.time : undefined) ?? unwrapped(given)
}

const scalarFor = (holds: Holds, given: unknown, budget: Budget): unknown => {
  if (holds === "bytes") return `\\x${toBytes(given, budget).toString("hex")}`
  const value = meaningFor(holds, given)
  if (value instanceof TimeValue) {
    if (holds === "integer" || holds === "number") return value.units
    if (holds === "text") return value.json
    // The server would read a time without a zone in the zone of its session.
    return withPostgresYear(holds === "timestamp" && value.isInstant ? (value.as("timestamp", 9) as TimeValue).text : value.text)
  }
  if (holds === "timestamp" && isExactNumber(value)) return timeOf(Number(value)).text
  if ((holds === "timestamp" || holds === "date") && typeof value === "string") return withPostgresYear(value)
  if (holds === "interval") return intervalOf(value) ?? value
  // A field of a composite type may be an integer.
  return holds === "integer" || holds === "other" ? asIntegerIfWhole(value) : value
}

const nestedFor = (holds: Holds, given: unknown, budget: Budget, depth: number): unknown => {
  const value = unwrapped(given)
  if (value === null || value === undefined) return value
  if (depth > limits.depthMax) fail(`a value is nested deeper than ${limits.depthMax}`)
  budget.charge(1)
  const inner = (item: unknown) => nestedFor(holds, item, budget, depth + 1)
  if (Array.isArray(value)) return value.map(inner)
  if (holds !== "other" || !isMap(value)) return scalarFor(holds, given, budget)
  if (depth > 0 && given instanceof LogicalValue && given.name === "duration") return intervalOf(value)
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, inner(item)]))
}

/** `isArray`: the column has an array type. Throws `RuleError`. */
export const postgresValue = (holds: Holds, isArray: boolean, value: unknown, budget: Budget): unknown => {
  if (holds === "json") return unwrapped(value)
  // The server also reads an array from text such as `{1,2}`.
  if (isArray && !Array.isArray(unwrapped(value))) return unwrapped(value)
  return isArray || holds === "other" ? nestedFor(holds, value, budget, 0) : scalarFor(holds, value, budget)
}
