/**
 * Options whose value is a duration, a size, a limit or a point in time.
 *
 * A number without a unit has the unit that the option has always had, so scripts keep their meaning.
 */
import * as Flag from "effect/cli/Flag"
import { parseDuration, parseSize } from "@effectmq/schemas/config/Units"
import * as Effect from "effect/Effect"
import * as Flags from "./Flags.js"

/** One kind of value. */
export interface Quantity<A> {
  /** Stands for the value in the help. */
  readonly word: string
  /** Completes "expected ...". */
  readonly expected: string
  /** Undefined if the text is not valid. */
  parse(text: string): A | undefined
}

const bareNumber = (text: string): number | undefined =>
  text.trim() !== "" && Number.isFinite(Number(text)) ? Number(text) : undefined

const whole = (value: number | undefined): number | undefined => (Number.isSafeInteger(value) ? value : undefined)

export const count: Quantity<number> = {
  word: "integer|none",
  expected: "a whole number",
  parse: (text) => whole(bareNumber(text))
}

export const milliseconds: Quantity<number> = {
  word: "duration",
  expected: "a whole number of milliseconds or a duration such as 7d",
  parse: (text) => whole(bareNumber(text) ?? parseDuration(text))
}

export const fractionalSeconds: Quantity<number> = {
  word: "duration",
  expected: "a duration such as 500ms, 90s or 2h, or a number of seconds",
  parse: (text) => bareNumber(text) ?? parseDuration(text, "s")
}

export const seconds: Quantity<number> = {
  word: "duration",
  expected: "a whole number of seconds, or a duration such as 90s, 2h or 7d",
  parse: (text) => whole(fractionalSeconds.parse(text))
}

/** In milliseconds. For options that have never accepted a number without a unit. */
export const period: Quantity<number> = {
  word: "duration",
  expected: "a duration of at least one second, such as 90s, 15m, 2h or 7d",
  parse: (text) => {
    const ms = parseDuration(text) ?? 0
    return ms >= 1000 ? ms : undefined
  }
}

export const bytes: Quantity<number> = {
  word: "size",
  expected: "a whole number of bytes or a size such as 1GiB",
  parse: (text) => whole(bareNumber(text) ?? parseSize(text))
}

/** A node ends a backup that sends nothing for two minutes, and it sends up to 256 KiB at a time. */
const backupRateMin = 10_000

/** The rate of a backup, in bytes. A number without a unit counts megabytes, and has always meant at least one. */
export const megabytes: Quantity<number> = {
  word: "size",
  expected: "a size of at least 10KB, such as 20MiB, or a whole number of megabytes",
  parse: (text) => {
    const given = whole(bareNumber(text))
    const size = given === undefined ? (parseSize(text) ?? 0) : Math.max(1, given) * 1_000_000
    return size >= backupRateMin ? size : undefined
  }
}

/** In milliseconds since 1970. A duration means that long ago. */
export const time: Quantity<number> = {
  word: "time",
  expected: "a time such as 2026-01-31T09:00Z, or a duration such as 2h for that long ago",
  parse: (text) => {
    const agoMs = parseDuration(text)
    const ms = agoMs !== undefined ? Date.now() - agoMs : /^\d{4}-/.test(text) ? Date.parse(text) : Number.NaN
    return Number.isNaN(ms) ? undefined : Math.max(0, ms)
  }
}

/** A limit is not negative. The word `none` gives null, which removes the limit. */
export const limit = ({ expected, parse, word }: Quantity<number>): Quantity<number | null> => ({
  word,
  expected: expected.includes(" or ") ? `${expected.replace(" or ", ", ")}, or none` : `${expected} or none`,
  parse: (text) => (text === "none" ? null : text.startsWith("-") ? undefined : parse(text))
})

export const quantityOption = <A>(name: string, { expected, parse, word }: Quantity<A>, description: string): Flag.Flag<A> =>
  Flags.text(name, description).pipe(
    Flag.withMetavar(word),
    Flag.mapEffect((text) => {
      const value = parse(text)
      return value === undefined ? Flags.refuse(`--${name}: expected ${expected}, got ${text}`) : Effect.succeed(value)
    })
  )
