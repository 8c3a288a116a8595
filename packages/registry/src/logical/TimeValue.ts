/**
 * A date, a time of day, a timestamp or a duration of a schema. It counts the units of its type, in the proleptic Gregorian calendar.
 */

export type TimeKind = "date" | "time" | "timestamp" | "local-timestamp" | "duration"

const secondNs = 1_000_000_000n
const daySeconds = 86_400
const dayNs = BigInt(daySeconds) * secondNs
const dayMs = 1000 * daySeconds
/** The calendar repeats every 400 years. Shifting by such cycles reaches the years that `Date` cannot hold. */
const cycleDays = 146_097

const floorOf = (value: bigint, divisor: bigint): bigint => value / divisor - (value % divisor < 0n ? 1n : 0n)
const unitNsOf = (kind: TimeKind, scale: number): bigint => (kind === "date" ? dayNs : 10n ** BigInt(9 - scale))
const padded = (value: number | bigint, length: number): string => String(value).padStart(length, "0")

/** Returns the days since 1970, or undefined if the calendar has no such day. */
export const daysOf = (year: number, month: number, day: number): number | undefined => {
  const cycles = Math.floor((year - 2000) / 400)
  const date = new Date(Date.UTC(year - 400 * cycles, month - 1, day))
  return date.getUTCMonth() === month - 1 && date.getUTCDate() === day ? date.getTime() / dayMs + cycles * cycleDays : undefined
}

/** Returns the nanoseconds since midnight, or undefined if a day has no such time. */
export const nanosecondsOfDay = (hours: number, minutes: number, seconds: number, nanos: number): bigint | undefined =>
  Math.min(hours, minutes, seconds, nanos) >= 0 && hours < 24 && minutes < 60 && seconds < 60 && nanos < 1e9
    ? BigInt(3600 * hours + 60 * minutes + seconds) * secondNs + BigInt(nanos)
    : undefined

const dateSyntax = /^(\d{4}|[+-]\d{6,9})-(\d\d)-(\d\d)(?:[T ]([\d:.]{8,18})(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)?)?$/i
const clockSyntax = /^(\d\d):(\d\d):(\d\d)(?:\.(\d{1,9}))?$/
const durationSyntax = /^(-?)(\d{1,19})(?:\.(\d{1,9}))?s$/

const clockOf = (text: string): bigint | undefined => {
  const [, hours, minutes, seconds, fraction = ""] = clockSyntax.exec(text) ?? []
  return nanosecondsOfDay(Number(hours), Number(minutes), Number(seconds), Number(fraction.padEnd(9, "0")))
}

export class TimeValue {
  /** `units` counts days in a date, and otherwise 10^-scale seconds. Dates and timestamps count from 1970. */
  constructor(
    readonly kind: TimeKind,
    readonly units: bigint,
    readonly scale: number
  ) {}

  /** Reads the forms that `text` writes, and timestamps with any UTC offset. Returns undefined for other text. */
  static parse(text: string): TimeValue | undefined {
    const [, minus, seconds, fraction = ""] = durationSyntax.exec(text) ?? []
    if (seconds !== undefined) return new TimeValue("duration", BigInt(minus + seconds + fraction.padEnd(9, "0")), 9)
    const [, year, month, day, clock, zone] = dateSyntax.exec(text) ?? []
    const time = clockOf(year === undefined ? text : (clock ?? "00:00:00"))
    if (time === undefined) return undefined
    if (year === undefined) return new TimeValue("time", time, 9)
    const days = daysOf(Number(year), Number(month), Number(day))
    if (days === undefined) return undefined
    if (clock === undefined) return new TimeValue("date", BigInt(days), 0)
    const offset = zone?.length === 6 ? (clockOf(`${zone.slice(1)}:00`) ?? 0n) * (zone[0] === "-" ? -1n : 1n) : 0n
    return new TimeValue(zone === undefined ? "local-timestamp" : "timestamp", BigInt(days) * dayNs + time - offset, 9)
  }

  get unitNs(): bigint {
    return unitNsOf(this.kind, this.scale)
  }

  get nanoseconds(): bigint {
    return this.units * this.unitNs
  }

  /** Dates and both kinds of timestamps can be compared and converted. A value without a time zone then counts as UTC. */
  get isInstant(): boolean {
    return this.kind !== "time" && this.kind !== "duration"
  }

  isComparableTo(other: TimeValue): boolean {
    return this.kind === other.kind || (this.isInstant && other.isInstant)
  }

  /** Returns undefined if the other type cannot hold this value exactly. */
  as(kind: TimeKind, scale: number): TimeValue | undefined {
    const [{ nanoseconds }, unitNs] = [this, unitNsOf(kind, scale)]
    const converted = new TimeValue(kind, nanoseconds / unitNs, scale)
    return this.isComparableTo(converted) && nanoseconds % unitNs === 0n ? converted : undefined
  }

  /** The fields of the calendar and the clock. The year before 1 is 0. */
  get parts() {
    const days = floorOf(this.nanoseconds, dayNs)
    const ofDay = this.nanoseconds - days * dayNs
    const cycles = Math.floor(Number(days) / cycleDays)
    const date = new Date((Number(days) - cycles * cycleDays) * dayMs + 1000 * Number(ofDay / secondNs))
    return {
      year: date.getUTCFullYear() + 400 * cycles,
      month: date.getUTCMonth() + 1,
      day: date.getUTCDate(),
      hours: date.getUTCHours(),
      minutes: date.getUTCMinutes(),
      seconds: date.getUTCSeconds(),
      nanos: Number(ofDay % secondNs)
    }
  }

  /** ISO 8601, with as many digits as the type has, so that the texts of one type sort in order. A duration is in seconds: `1.500s`. */
  get text(): string {
    if (this.kind === "duration") {
      const size = this.units < 0n ? -this.nanoseconds : this.nanoseconds
      const fraction = `.${padded(size % secondNs, 9)}`.replace(/\.?(000)+$/, "")
      return `${this.units < 0n ? "-" : ""}${size / secondNs}${fraction}s`
    }
    const { day, hours, minutes, month, nanos, seconds, year } = this.parts
    const yearText = year >= 0 && year <= 9999 ? padded(year, 4) : `${year < 0 ? "-" : "+"}${padded(Math.abs(year), 6)}`
    const date = `${yearText}-${padded(month, 2)}-${padded(day, 2)}`
    if (this.kind === "date") return date
    const clock = `${padded(hours, 2)}:${padded(minutes, 2)}:${padded(seconds, 2)}.${padded(nanos, 9).slice(0, this.scale)}`
    return this.kind === "time" ? clock : `${date}T${clock}${this.kind === "timestamp" ? "Z" : ""}`
  }

  toString(): string {
    return this.text
  }
}
