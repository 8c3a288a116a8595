/**
 * The one conversion between logical types and their base types [Avro 1.12, Logical Types; Protobuf, Well-Known Types].
 * Rules, sinks and exported files all use it.
 *
 * Invariant: a conversion keeps the value or gives no result. It never rounds, but a number that it
 * passes to a `float` or `double` field, such as a number in a `Struct`, is rounded when the field is written.
 */
import { integerDigitsMax, integerOf, isExactNumber, narrowed } from "@effectmq/schemas/json/ExactJson"
import { type Fields, isFields, isInteger } from "../payloads/values.js"
import type { LogicalType } from "../ParsedSchema.js"
import { Decimal } from "./Decimal.js"
import { LogicalValue, meaningOf } from "./LogicalValue.js"
import { daysOf, nanosecondsOfDay, type TimeKind, TimeValue } from "./TimeValue.js"

export interface Conversion {
  /** Completes the sentence "The value must be ...". */
  readonly expected: string
  /** Returns the meaning of a value of the base type, or undefined if it has none. */
  read(base: unknown): unknown
  /** Returns the value of the base type, or undefined if the type cannot hold this meaning. */
  write(value: unknown): unknown
  /** For a time: the unit in which `write` reads a plain number, or NaN if it takes none. */
  readonly plainUnitNs?: number
  /** For a message whose meaning can be a map: whether this map holds the message's own fields instead. */
  isBase?(map: Fields): boolean
}

const secondNs = 1_000_000_000n
const dayMs = 86_400_000n

const ofBytes =
  (read: (bytes: Buffer) => unknown): Conversion["read"] =>
  (base) =>
    base instanceof Uint8Array ? read(Buffer.from(base.buffer, base.byteOffset, base.length)) : undefined

const decimalOf = (value: unknown): Decimal | undefined =>
  isExactNumber(value) || typeof value === "string" ? Decimal.of(value) : undefined

const timeAs = (value: unknown, kind: TimeKind, scale: number): TimeValue | undefined => {
  const time = typeof value === "string" ? TimeValue.parse(value) : value
  return time instanceof TimeValue ? time.as(kind, scale) : undefined
}

const decimal = ({ precision = 0, scale = 0 }: LogicalType, size: number | undefined): Conversion => ({
  expected: `a decimal with at most ${precision - scale} digits before the point and ${scale} after it`,
  read: ofBytes((bytes) => Decimal.ofBytes(bytes, scale)),
  write: (value) => {
    // A schema can ask for a number of any length.
    if (Math.max(scale, size ?? 0) > integerDigitsMax) return undefined
    const units = decimalOf(value)?.unitsAt(scale)
    const scaled = units === undefined ? undefined : new Decimal(units, scale)
    return scaled !== undefined && scaled.precision <= precision ? scaled.toBytes(size) : undefined
  }
})

const varintOf = (value: number): Buffer => {
  const bytes: Array<number> = []
  let rest = (value << 1) ^ (value >> 31)
  for (; rest > 0x7f; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
  return Buffer.from([...bytes, rest])
}

/** Avro's `big-decimal` holds the Avro encodings of its unscaled bytes and of its scale. */
const bigDecimal: Conversion = {
  expected: "a decimal",
  read: ofBytes((bytes) => {
    let at = 0
    const int = (): number => {
      let value = 0
      for (let shift = 0; shift < 28 && at < bytes.length; shift += 7) {
        value |= (bytes[at] & 0x7f) << shift
        if (bytes[at++] < 0x80) return (value >>> 1) ^ -(value & 1)
      }
      return Number.NaN
    }
    const length = int()
    if (!(length >= 0)) return undefined
    const unscaled = bytes.subarray(at, (at += length))
    const scale = int()
    return at === bytes.length ? Decimal.ofBytes(unscaled, scale) : undefined
  }),
  write: (value) => {
    const number = decimalOf(value)
    if (number === undefined) return undefined
    const bytes = number.toBytes()
    return Buffer.concat([varintOf(bytes.length), bytes, varintOf(number.scale)])
  }
}

const counted = (kind: TimeKind, scale: number): Conversion => ({
  expected: kind === "date" ? "a date" : `a ${kind} with at most ${scale} digits after the second`,
  plainUnitNs: Number(new TimeValue(kind, 1n, scale).unitNs),
  read: (base) => {
    if (!isInteger(base, 64)) return undefined
    const isOutsideDay = kind === "time" && (base < 0 || base >= dayMs * 10n ** BigInt(scale - 3))
    return isOutsideDay ? undefined : new TimeValue(kind, BigInt(base), scale)
  },
  write: (value) => {
    const units = isExactNumber(value) ? integerOf(value) : timeAs(value, kind, scale)?.units
    return units === undefined ? undefined : narrowed(units)
  }
})

const uuid: Conversion = {
  expected: "a UUID",
  read: ofBytes((bytes) => bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")),
  write: (value) =>
    typeof value === "string" && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(value)
      ? Buffer.from(value.replaceAll("-", ""), "hex")
      : undefined
}

/** The members of the map that an Avro `duration` means. */
export const durationParts: ReadonlyArray<string> = ["months", "days", "milliseconds"]

const duration: Conversion = {
  expected: "a map of months, days and milliseconds",
  read: ofBytes((bytes) =>
    bytes.length === 12 ? Object.fromEntries(durationParts.map((name, at) => [name, bytes.readUInt32LE(4 * at)])) : undefined
  ),
  write: (value) => {
    const bytes = Buffer.alloc(12)
    for (const [at, name] of durationParts.entries()) {
      const part = isFields(value) ? meaningOf(value[name]) : undefined
      const count = isExactNumber(part) ? integerOf(part) : undefined
      if (!isInteger(count, 32, false)) return undefined
      bytes.writeUInt32LE(Number(count), 4 * at)
    }
    return bytes
  }
}

const avroByName = new Map<string, Conversion>([
  ["date", counted("date", 0)],
  ["time-millis", counted("time", 3)],
  ["time-micros", counted("time", 6)],
  ...(["timestamp", "local-timestamp"] as const).flatMap((kind) =>
    ["millis", "micros", "nanos"].map((unit, at) => [`${kind}-${unit}`, counted(kind, 3 + 3 * at)] as const)
  ),
  ["big-decimal", bigDecimal],
  ["uuid", uuid],
  ["duration", duration]
])

/** `read` gets the values of the fields in order. */
const message = (names: string, expected: string, read: (...fields: Array<never>) => unknown, write: Conversion["write"]) => {
  const fieldNames = names.split(" ")
  return {
    names,
    expected,
    read: (base: unknown) => (isFields(base) ? read(...fieldNames.map((name) => base[name] as never)) : undefined),
    write
  }
}

const areInts = (...values: ReadonlyArray<unknown>): boolean => values.every((value) => isInteger(value, 32))
const isInProtobufYears = (time: TimeValue | undefined): time is TimeValue =>
  time !== undefined && time.parts.year >= 1 && time.parts.year <= 9999

const timestamp = message(
  "seconds nanos",
  "a timestamp in the years 1 to 9999",
  (seconds: bigint, nanos: number) =>
    isInteger(seconds, 64) && areInts(nanos) && nanos >= 0 && nanos < 1e9
      ? new TimeValue("timestamp", BigInt(seconds) * secondNs + BigInt(nanos), 9)
      : undefined,
  (value) => {
    // A number counts milliseconds, as a timestamp in JSON usually does.
    const ms = isExactNumber(value) ? integerOf(value) : undefined
    const time = timeAs(ms === undefined ? value : new TimeValue("timestamp", ms, 3), "timestamp", 9)
    if (!isInProtobufYears(time)) return undefined
    const { nanos } = time.parts
    return { seconds: narrowed((time.units - BigInt(nanos)) / secondNs), nanos }
  }
)

const protobufDuration = message(
  "seconds nanos",
  "a duration such as 1.5s",
  (seconds: bigint, nanos: number) =>
    isInteger(seconds, 64) && areInts(nanos)
      ? new TimeValue("duration", BigInt(seconds) * secondNs + BigInt(nanos), 9)
      : undefined,
  (value) => {
    const units = timeAs(value, "duration", 9)?.units
    return units === undefined ? undefined : { seconds: narrowed(units / secondNs), nanos: Number(units % secondNs) }
  }
)

/** A date without a year or a day, which the type allows, has no meaning here and stays a message. */
const date = message(
  "year month day",
  "a date in the years 1 to 9999",
  (year: number, month: number, day: number) => {
    const days = areInts(year, month, day) && year > 0 ? daysOf(year, month, day) : undefined
    return days === undefined ? undefined : new TimeValue("date", BigInt(days), 0)
  },
  (value) => {
    const time = timeAs(value, "date", 0)
    return isInProtobufYears(time) ? time.parts : undefined
  }
)

const timeOfDay = message(
  "hours minutes seconds nanos",
  "a time of day",
  (hours: number, minutes: number, seconds: number, nanos: number) => {
    const units = areInts(hours, minutes, seconds, nanos) ? nanosecondsOfDay(hours, minutes, seconds, nanos) : undefined
    return units === undefined ? undefined : new TimeValue("time", units, 9)
  },
  (value) => timeAs(value, "time", 9)?.parts
)

const textDecimal = message(
  "value",
  "a decimal",
  (text: string) => decimalOf(text === "" ? 0 : text),
  (value) => {
    const number = decimalOf(value)
    return number && { value: number.text }
  }
)

const confluentDecimal = message(
  "value precision scale",
  "a decimal",
  (value: unknown, _: unknown, scale: number) =>
    areInts(scale) ? ofBytes((bytes) => Decimal.ofBytes(bytes, scale))(value) : undefined,
  (value) => {
    const number = decimalOf(value)
    return number && { value: number.toBytes(), precision: number.precision, scale: number.scale }
  }
)

const wrapper = message(
  "value",
  "a value",
  (value: unknown) => value,
  (value) => (value === null ? undefined : { value })
)

const valueKinds = ["null_value", "number_value", "string_value", "bool_value", "struct_value", "list_value"]

/** Marks a member of a map or a list as a meaning, so that `isBase` is not asked about it. */
const asMeaning = (value: unknown): LogicalValue => new LogicalValue("", meaningOf(value ?? null), undefined)

const mapValues = (map: Fields, change: (value: unknown) => unknown): Fields =>
  Object.fromEntries(Object.entries(map).flatMap(([key, item]) => (item === undefined ? [] : [[key, change(item)]])))

const isBaseValue = (value: unknown): boolean => {
  if (value instanceof LogicalValue) return value.name === "google.protobuf.Value"
  const names = isFields(value) ? Object.keys(value) : []
  return names.length > 0 && names.every((name) => valueKinds.includes(name))
}

const jsonValue = {
  ...message(
    valueKinds.join(" "),
    "a JSON value",
    (_: unknown, ...kinds: Array<unknown>) => meaningOf(kinds.find((kind) => kind !== null) ?? null),
    (given) => {
      const value = given instanceof TimeValue ? given.text : given
      if (value === null) return { null_value: "NULL_VALUE" }
      if (isExactNumber(value)) return { number_value: value }
      if (typeof value === "string") return { string_value: value }
      if (typeof value === "boolean") return { bool_value: value }
      if (Array.isArray(value)) return { list_value: value }
      return isFields(value) ? { struct_value: asMeaning(value) } : undefined
    }
  ),
  isBase: isBaseValue
}

const struct = {
  ...message(
    "fields",
    "a map",
    (fields: unknown) => (isFields(fields) ? mapValues(fields, meaningOf) : undefined),
    (value) => (isFields(value) && !(value instanceof TimeValue) ? { fields: mapValues(value, asMeaning) } : undefined)
  ),
  isBase: ({ fields, ...others }: Fields) =>
    Object.keys(others).length === 0 && isFields(fields) && Object.values(fields).every(isBaseValue)
}

const list = message(
  "values",
  "an array",
  (values: unknown) => (Array.isArray(values) ? values.map(meaningOf) : undefined),
  (value) => (Array.isArray(value) ? { values: value.map(asMeaning) } : undefined)
)

const messagesByName = new Map<string, Conversion & { readonly names: string }>([
  ["google.protobuf.Timestamp", { ...timestamp, plainUnitNs: 1e6 }],
  ["google.protobuf.Duration", { ...protobufDuration, plainUnitNs: Number.NaN }],
  ["google.protobuf.Struct", struct],
  ["google.protobuf.Value", jsonValue],
  ["google.protobuf.ListValue", list],
  ..."Double Float Int32 Int64 UInt32 UInt64 Bool String Bytes"
    .split(" ")
    .map((type) => [`google.protobuf.${type}Value`, wrapper] as const),
  ["google.type.Date", { ...date, plainUnitNs: Number.NaN }],
  ["google.type.TimeOfDay", { ...timeOfDay, plainUnitNs: Number.NaN }],
  ["google.type.Decimal", textDecimal],
  ["confluent.type.Decimal", confluentDecimal]
])

/** `size` is that of an Avro `fixed`. */
export const avroConversionOf = (type: LogicalType, size?: number): Conversion | undefined =>
  type.name === "decimal" ? decimal(type, size) : avroByName.get(type.name)

/** A user's message may have the name of a well-known one and other fields. It then has no conversion. */
export const messageConversionOf = (name: string, fields: ReadonlyArray<{ readonly name: string }>): Conversion | undefined => {
  const known = messagesByName.get(name)
  return known !== undefined && known.names === fields.map((field) => field.name).join(" ") ? known : undefined
}
