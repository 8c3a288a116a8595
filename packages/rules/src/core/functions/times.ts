/**
 * Functions of time. The broker's own zone is UTC.
 */
import { TimeCount } from "@effectmq/registry/logical/TimeCount"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { narrowed } from "@effectmq/schemas/json/ExactJson"
import { type Builtins, builtin, type Frame } from "../Frame.js"
import { unwrappedTime } from "../timeArithmetic.js"
import { asInteger, asNumber, asText, fail, operandOf, shown, unwrapped } from "../Values.js"

const perSecondByUnit = new Map<unknown, number>([
  ["second", 1],
  ["millisecond", 1e3],
  ["microsecond", 1e6],
  ["nanosecond", 1e9]
])

const perSecond = (unit: unknown): number =>
  perSecondByUnit.get(unit) ?? fail(`the unit is ${[...perSecondByUnit.keys()].join(", ")}, not ${shown(unit)}`)

const secondNs = 1_000_000_000n
const nanosecondsPer = (unit: unknown): bigint => secondNs / BigInt(perSecond(unit))
const floorOf = (value: bigint, divisor: bigint): bigint => value / divisor - (value % divisor < 0n ? 1n : 0n)

/** Times are computed in nanoseconds since 1970, as bigints: a double would round them. */
const inUnit = (ns: bigint, unit: unknown): number | bigint => narrowed(floorOf(ns, nanosecondsPer(unit)))
const nowOf = ({ environment }: Frame): bigint => BigInt(Math.floor(environment.nowMs())) * 1_000_000n
/** A time of a schema has its own unit. */
const timeOf = (given: unknown, unit: unknown): bigint => {
  const meaning = given instanceof TimeCount ? unwrappedTime(given, Number(nanosecondsPer(unit))) : unwrapped(given)
  if (meaning instanceof TimeValue) return meaning.nanoseconds
  const time = operandOf(meaning)
  const whole = typeof time === "bigint" ? time : BigInt(Math.floor(asNumber(time)))
  const fraction = typeof time === "bigint" ? 0 : asNumber(time) - Number(whole)
  return whole * nanosecondsPer(unit) + BigInt(Math.floor(fraction * Number(nanosecondsPer(unit))))
}
const digits = (value: number, length: number): string => String(value).padStart(length, "0")

const offsetSeconds = (offset: unknown): number => {
  if (typeof operandOf(offset) === "number") return asInteger(offset)
  if (/^(z|local)$/i.test(asText(offset))) return 0
  const [, sign, hours, minutes, seconds = "0"] =
    /^([+-])(\d\d):?(\d\d)(?::(\d\d))?$/.exec(asText(offset)) ?? fail(`${shown(offset)} is not a valid UTC offset`)
  return (sign === "-" ? -1 : 1) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds))
}

const directive = /%(?:[YmdHMS]|[36]?N|:{0,2}z)/g
const places: Readonly<Record<string, readonly [number, number]>> = {
  "%Y": [0, 4],
  "%m": [5, 7],
  "%d": [8, 10],
  "%H": [11, 13],
  "%M": [14, 16],
  "%S": [17, 19]
}

const format = (ns: bigint, offset: number, form: string): string => {
  const seconds = Number(floorOf(ns, secondNs))
  const nanoseconds = digits(Number(ns - floorOf(ns, secondNs) * secondNs), 9)
  const text = new Date((seconds + offset) * 1000).toISOString()
  if (text.length !== 24) fail("the year is not between 0 and 9999")
  const zone = new Date(Math.abs(offset) * 1000).toISOString().slice(11, 19)
  return form.replace(directive, (found) => {
    if (found.endsWith("N")) return nanoseconds.slice(0, Number(found[1]) || 9)
    if (!found.endsWith("z")) return text.slice(...places[found])
    return (
      (offset < 0 ? "-" : "+") +
      (found === "%::z" ? zone : found === "%:z" ? zone.slice(0, 5) : zone.slice(0, 5).replace(":", ""))
    )
  })
}

const rfc3339 = (ns: bigint, unit: unknown): string => {
  const fraction = ["", ".%3N", ".%6N", ".%N"][Math.round(Math.log10(perSecond(unit)) / 3)]
  return format(ns, 0, `%Y-%m-%dT%H:%M:%S${fraction}%:z`)
}

/** Nanoseconds since 1970. */
const read = (text: string, form: string, given: number | undefined): bigint => {
  const mismatch = () => fail(`${shown(text)} does not have the form ${shown(form)}`)
  const literals = form.split(directive)
  let [iso, at, ns, offset] = ["1970-01-01T00:00:00Z", 0, 0, 0]
  for (const [index, found] of [...(form.match(directive) ?? []), undefined].entries()) {
    if (!text.startsWith(literals[index], at)) mismatch()
    at += literals[index].length
    if (found === undefined) break
    const pattern = found.endsWith("z")
      ? /^(Z|[+-]\d\d:?\d\d(:\d\d)?)/i
      : found.endsWith("N")
        ? /^\d{1,9}/
        : found === "%Y"
          ? /^\d{4}/
          : /^\d\d/
    const [value] = pattern.exec(text.slice(at, at + 9)) ?? mismatch()
    at += value.length
    if (found.endsWith("z")) offset = offsetSeconds(value)
    else if (found.endsWith("N")) ns = Number(value.padEnd(9, "0"))
    else iso = iso.slice(0, places[found][0]) + value + iso.slice(places[found][1])
  }
  const whole = Date.parse(iso)
  return at < text.length || Number.isNaN(whole) ? mismatch() : BigInt(whole - (given ?? offset) * 1000) * 1_000_000n + BigInt(ns)
}

export const timeFunctions: Builtins = {
  now_timestamp: builtin(0, 1, ([unit = "second"], frame) => inUnit(nowOf(frame), unit)),
  now_rfc3339: builtin(0, 1, ([unit = "second"], frame) => rfc3339(nowOf(frame), unit)),
  unix_ts_to_rfc3339: builtin(1, 2, ([time, unit = "second"]) => rfc3339(timeOf(time, unit), unit)),
  rfc3339_to_unix_ts: builtin(1, 2, ([given, unit = "second"]) => {
    if (given instanceof TimeCount || unwrapped(given) instanceof TimeValue) return inUnit(timeOf(given, unit), unit)
    const text = asText(given).replace(" ", "T")
    return inUnit(read(text, `%Y-%m-%dT%H:%M:%S${text.includes(".") ? ".%N" : ""}%:z`, undefined), unit)
  }),
  timezone_to_offset_seconds: builtin(1, 1, ([offset]) => offsetSeconds(offset)),
  format_date: builtin(3, 4, ([unit, offset, form, time], frame) =>
    format(timeOf(time === undefined ? inUnit(nowOf(frame), unit) : time, unit), offsetSeconds(offset), asText(form))
  ),
  date_to_unix_ts: builtin(3, 4, (values) => {
    const offset = values.length === 4 ? offsetSeconds(values[1]) : undefined
    return inUnit(read(asText(values.at(-1)), asText(values.at(-2)), offset), values[0])
  })
}
