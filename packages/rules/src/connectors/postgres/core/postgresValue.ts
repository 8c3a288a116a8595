/**
 * Converts a value of a rule to the JSON value that PostgreSQL reads as the same value in a column of some type.
 */
import { durationParts } from "@effectmq/registry/logical/Conversion"
import { LogicalValue } from "@effectmq/registry/logical/LogicalValue"
import { TimeCount } from "@effectmq/registry/logical/TimeCount"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { DecimalText, integerOf, isExactNumber, VerbatimNumber } from "@effectmq/schemas/json/ExactJson"
import { unwrappedTime } from "../../../core/timeArithmetic.js"
import { type Budget, fail, isMap, limits, operandOf, shown, toBytes, unwrapped } from "../../../core/Values.js"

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

/** A field of a composite type. The path has its name after those of the fields around it. */
export interface CompositeField {
  readonly path: ReadonlyArray<string>
  readonly baseType: string
}

const plainHolds: ReadonlySet<Holds> = new Set(["integer", "number", "text", "json"])

/** Each name of a path is followed by a NUL character, which PostgreSQL allows in no name. */
const within = (path: string, name: string): string => `${path}${name}\0`

/** By their path, the fields that take a time as a column of their type does, and not as the text of a time. */
export const plainFieldsOf = (fields: ReadonlyArray<CompositeField>): ReadonlyMap<string, Holds> =>
  new Map(
    fields
      .map(({ baseType, path }) => [path.reduce(within, ""), holdsOf(baseType)] as const)
      .filter(([, holds]) => plainHolds.has(holds))
  )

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
    if (holds === "text") return value.text
    // The server would read a time without a zone in the zone of its session.
    return withPostgresYear(holds === "timestamp" && value.isInstant ? (value.as("timestamp", 9) as TimeValue).text : value.text)
  }
  if (holds === "timestamp" && isExactNumber(value)) return timeOf(Number(value)).text
  if ((holds === "timestamp" || holds === "date") && typeof value === "string") return withPostgresYear(value)
  if (holds === "interval") return intervalOf(value) ?? value
  // A field of a composite type may be an integer.
  return holds === "integer" || holds === "other" ? asIntegerIfWhole(value) : value
}

/** `isArray`: the column has an array type. Throws `RuleError`. */
export const postgresValue = (
  holds: Holds,
  isArray: boolean,
  whole: unknown,
  budget: Budget,
  plainFields?: ReadonlyMap<string, Holds>
): unknown => {
  if (holds === "json") return unwrapped(whole)
  // The server also reads an array from text such as `{1,2}`.
  if (isArray && !Array.isArray(unwrapped(whole))) return unwrapped(whole)
  if (!isArray && holds !== "other") return scalarFor(holds, whole, budget)
  const nestedFor = (given: unknown, path: string, depth: number): unknown => {
    const value = unwrapped(given)
    const fieldHolds = plainFields?.get(path)
    if (value === null || value === undefined || fieldHolds === "json") return value
    if (depth > limits.depthMax) fail(`a value is nested deeper than ${limits.depthMax}`)
    budget.charge(1)
    if (Array.isArray(value)) return value.map((item) => nestedFor(item, path, depth + 1))
    if (holds !== "other" || !isMap(value)) return scalarFor(fieldHolds ?? holds, given, budget)
    if (depth > 0 && given instanceof LogicalValue && given.name === "duration") return intervalOf(value)
    return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, nestedFor(item, within(path, name), depth + 1)]))
  }
  return nestedFor(whole, "", 0)
}
