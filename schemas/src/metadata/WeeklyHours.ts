/**
 * Reads, checks and describes a `Validity`.
 *
 * Hours are local time, so they follow daylight saving. A span whose end is not after its start goes on into the next day.
 */
import type { Validity } from "./Validity.js"

const days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
const dayMinutes = 24 * 60
const weekMinutes = 7 * dayMinutes
const textLengthMax = 256

/** In minutes from Monday 00:00. */
export interface WeeklySpan {
  readonly start: number
  readonly length: number
}

const minutesOf = (time: string): number => {
  const [hours = 0, minutes = 0] = time.split(":").map(Number)
  return minutes < 60 ? hours * 60 + minutes : Number.NaN
}

/** undefined if the text is not a list of `DAY[-DAY] HH:MM-HH:MM`. */
export const parseHours = (text: string): ReadonlyArray<WeeklySpan> | undefined => {
  if (text.length > textLengthMax) return undefined
  const spans: Array<WeeklySpan> = []
  for (const part of text.toLowerCase().split(",")) {
    const [, firstDay = "", lastDay = firstDay, from = "", until = ""] =
      /^([a-z]{3})(?:-([a-z]{3}))? +(\d\d?:\d\d)-(\d\d?:\d\d)$/.exec(part.trim()) ?? []
    const [first, last, start, end] = [days.indexOf(firstDay), days.indexOf(lastDay), minutesOf(from), minutesOf(until)]
    if (first < 0 || last < 0 || !(start < dayMinutes && end <= dayMinutes)) return undefined
    const length = end > start ? end - start : end + dayMinutes - start
    for (let day = 0; day <= (last - first + 7) % 7; day++) spans.push({ start: (first + day) * dayMinutes + start, length })
  }
  return spans
}

export const spansHold = (spans: ReadonlyArray<WeeklySpan>, minuteOfWeek: number): boolean =>
  spans.some(({ length, start }) => (minuteOfWeek - start + 2 * weekMinutes) % weekMinutes < length)

/** Gives the local minute of the week at a time; undefined if the zone is not known. */
export const weekClock = (timeZone: string): ((atMs: number) => number) | undefined => {
  try {
    const format = new Intl.DateTimeFormat("en-US", {
      timeZone,
      weekday: "short",
      hour: "2-digit",
      minute: "2-digit",
      hourCycle: "h23"
    })
    return (atMs) => {
      const parts = Object.fromEntries(format.formatToParts(atMs).map(({ type, value }) => [type, value]))
      return days.indexOf(String(parts["weekday"]).toLowerCase()) * dayMinutes + minutesOf(`${parts["hour"]}:${parts["minute"]}`)
    }
  } catch {
    return undefined
  }
}

/** The field that is wrong and what was expected there; undefined if all are right. */
export const validityProblem = ({
  fromMs = 0,
  hours,
  timeZone,
  untilMs
}: Validity): readonly [keyof Validity, string] | undefined => {
  if (untilMs !== undefined && untilMs <= fromMs) return ["untilMs", "an end after the start"]
  if (hours !== undefined && parseHours(hours) === undefined)
    return ["hours", "hours such as Mon-Fri 08:00-18:00, Sat 10:00-12:00"]
  if (timeZone === undefined) return undefined
  if (hours === undefined) return ["timeZone", "hours that it applies to"]
  return weekClock(timeZone) === undefined ? ["timeZone", "a time zone such as Europe/Berlin"] : undefined
}

const timeText = (ms: number): string => `${new Date(ms).toISOString().slice(0, -5)}Z`

export const validityText = ({ fromMs, hours, timeZone = "UTC", untilMs }: Validity = {}): string =>
  [
    ...(fromMs === undefined ? [] : [`from ${timeText(fromMs)}`]),
    ...(untilMs === undefined ? [] : [`until ${timeText(untilMs)}`]),
    ...(hours === undefined ? [] : [`${hours} ${timeZone}`])
  ].join(" ") || "always"
