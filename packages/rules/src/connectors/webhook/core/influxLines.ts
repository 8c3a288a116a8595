/**
 * Fills a template of InfluxDB's line protocol: `measurement,tag=value field=value,field=value timestamp`.
 *
 * The protocol has no null, so a field without a value is left out. Tags and the timestamp identify the point, so they must have values.
 */
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import type { Frame } from "../../../core/Frame.js"
import { Template } from "../../../core/Template.js"
import { unwrappedTime } from "../../../core/timeArithmetic.js"
import { fail, operandOf } from "../../../core/Values.js"

export const withoutBreak = (value: string): string => (/[\r\n]/.test(value) ? fail("a value has a line break") : value)

/** Outside a string, the line protocol has no escape for a quote or a backslash. */
const escaped = (value: string, isInQuotes: boolean): string => {
  if (isInQuotes) return withoutBreak(value).replace(/["\\]/g, "\\$&")
  return /["\\]|^#/.test(value)
    ? fail("a value outside quotes has a quote or a backslash, or begins with #")
    : withoutBreak(value).replace(/[,= ]/g, "\\$&")
}

/** The protocol has no type for a time, and refuses `2.0i`. So a time is the count of its units, and a number has its shortest form. */
const templateOf = (source: string): Template => new Template(source, "shortest", operandOf)

/** The values of the URL's parameter `precision`, in all versions of InfluxDB. */
const unitNsByPrecision = new Map(
  Object.entries({
    "n ns nanosecond auto": 1n,
    "u us µ microsecond": 10n ** 3n,
    "ms millisecond": 10n ** 6n,
    "s second": 10n ** 9n,
    m: 60n * 10n ** 9n,
    h: 3600n * 10n ** 9n
  }).flatMap(([names, unitNs]) => names.split(" ").map((name) => [name, unitNs] as const))
)

/** Converts a time of a schema, or ISO 8601 text, to the unit in which the server reads timestamps. A rounded point could replace another. */
const inPrecision =
  (precision: string) =>
  (given: unknown): unknown => {
    const value = unwrappedTime(given, Number(unitNsByPrecision.get(precision)))
    const time = typeof value === "string" ? TimeValue.parse(value) : value
    if (!(time instanceof TimeValue)) return operandOf(value)
    const unitNs = unitNsByPrecision.get(precision) ?? fail("the URL's precision is not a known unit")
    if (!time.isInstant) fail(`a ${time.kind} cannot be the timestamp of a point`)
    return time.nanoseconds % unitNs === 0n
      ? time.nanoseconds / unitNs
      : fail(`the time is finer than the precision ${precision}`)
  }

/** A timestamp with more than a placeholder, such as `${at}000`, does its own conversion. */
const timestampOf = (source: string, precision: string): Template =>
  /^ \$\{[^}]*\}\s*$/.test(source) ? new Template(source, "shortest", inPrecision(precision)) : templateOf(source)

/** Splits at each separator that is not in a placeholder, in a string or behind a backslash. */
const split = (source: string, separator: string): ReadonlyArray<string> => {
  const parts = [""]
  let isInQuotes = false
  for (const [token] of source.matchAll(/\$\{[^}]*\}|\\[^$]|[\s\S]/g)) {
    if (token === '"') isInQuotes = !isInQuotes
    if (token === separator && !isInQuotes) parts.push("")
    else parts[parts.length - 1] += token
  }
  return parts
}

/** The function returns undefined if no field has a value. */
const compileLine = (source: string, precision: string): ((frame: Frame) => string | undefined) => {
  const [series, fieldSet, ...rest] = split(source, " ").filter((part) => part !== "")
  if (fieldSet === undefined || series.startsWith("#")) {
    const whole = templateOf(source)
    return (frame) => whole.text(frame, escaped)
  }
  const [head, tail] = [templateOf(series), timestampOf(["", ...rest].join(" "), precision)]
  const fields = split(fieldSet, ",").map((field) => templateOf(field))
  return (frame) => {
    const present = fields.flatMap((field) => field.textIfComplete(frame, escaped) ?? [])
    return present.length === 0 ? undefined : `${head.text(frame, escaped)} ${present.join()}${tail.text(frame, escaped)}`
  }
}

/** `precision` is that parameter of the URL. The function throws `RuleError`. */
export const compileInfluxLines = (source: string, precision: string): ((frame: Frame) => string) => {
  const lines = split(source, "\n")
    .filter((line) => line.trim() !== "")
    .map((line) => compileLine(line, precision))
  return (frame) => lines.flatMap((line) => line(frame) ?? []).join("\n") || fail("the record has a value for no field")
}
