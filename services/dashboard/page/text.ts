/**
 * Texts of others as people may safely read them, and figures as people read them. What comes from clients is shown and never obeyed.
 */
import { indentJson } from "@effectmq/schemas/json/ExactJson"
import { formatSize } from "@effectmq/schemas/config/Units"

const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`

/** Control characters, marks that turn the direction of writing, and characters that nobody sees. */
const unseen = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g

/** Of one line. */
export const visible = (text: string): string => text.replace(unseen, escaped)

/** The same, with its lines and tabs. */
export const visibleLines = (text: string): string =>
  text.replace(unseen, (character) => (character === "\n" || character === "\t" ? character : escaped(character)))

const shortMax = 120

/** As much of a name as fits into a row or a sentence: clients may have names of 64 KiB. */
export const short = (text: string): string => {
  const shown = visible(text.slice(0, 2 * shortMax))
  return shown.length > shortMax || text.length > 2 * shortMax ? `${shown.slice(0, shortMax)}…` : shown
}

const listedMax = 10

/** The first few of many names, each shortened. */
export const shortList = (names: ReadonlyArray<string>): string =>
  names.slice(0, listedMax).map(short).join(", ") + (names.length > listedMax ? ", …" : "")

export const bytes = formatSize

export const number = (value: number | undefined): string => value?.toLocaleString("en") ?? "–"

export const date = (ms: number | null | undefined): string =>
  ms === null || ms === undefined || ms === 0 ? "–" : new Date(ms).toLocaleString()

export const duration = (seconds: number): string =>
  seconds >= 86_400
    ? `${Math.floor(seconds / 86_400)} d ${Math.floor((seconds % 86_400) / 3600)} h`
    : seconds >= 3600
      ? `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`
      : seconds >= 60
        ? `${Math.floor(seconds / 60)} min ${Math.floor(seconds % 60)} s`
        : `${Math.floor(seconds)} s`

/** How long ago something was. */
export const ago = (ms: number, nowMs = Date.now()): string => {
  const seconds = Math.max(0, (nowMs - ms) / 1000)
  if (seconds < 60) return "just now"
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ago`
  return seconds < 86_400 ? `${Math.floor(seconds / 3600)} h ago` : `${Math.floor(seconds / 86_400)} d ago`
}

/** A time that passes. */
export const milliseconds = (ms: number): string =>
  ms >= 10_000
    ? duration(ms / 1000)
    : ms >= 1000
      ? `${(ms / 1000).toFixed(1)} s`
      : `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`

/** Something that comes at a pace: few are told more exactly. */
export const rate = (perSecond: number): string =>
  number(perSecond < 10 ? Math.round(perSecond * 10) / 10 : Math.round(perSecond))

const payloadBytesShownMax = 4096

/** A payload: JSON set out in lines, text as it is, anything else as hexadecimal bytes. `sizeBytes`: before it was cut. */
export const payloadText = (given: string | Uint8Array | null, sizeBytes?: number, shownMax = payloadBytesShownMax): string => {
  if (given === null) return "(no value)"
  const whole = typeof given === "string" ? Uint8Array.from(atob(given), (character) => character.charCodeAt(0)) : given
  const cutAt = (bytesMax: number) => (whole.length > bytesMax ? `\n… ${sizeBytes ?? whole.length} bytes in total` : "")
  const cut = cutAt(shownMax)
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(whole.subarray(0, shownMax), { stream: cut !== "" })
    if (cut === "" && /^\s*[[{]/.test(text)) {
      try {
        JSON.parse(text)
        return visibleLines(indentJson(text))
      } catch {
        // Text that only begins like JSON.
      }
    }
    return visibleLines(text) + cut
  } catch {
    return [...whole.subarray(0, shownMax / 4)].map((byte) => byte.toString(16).padStart(2, "0")).join(" ") + cutAt(shownMax / 4)
  }
}

export const utf8Of = (text: string): Uint8Array => new TextEncoder().encode(text)

export const base64Of = (text: string): string => btoa(Array.from(utf8Of(text), (byte) => String.fromCharCode(byte)).join(""))

export const count = (value: number, noun: string): string => `${number(value)} ${noun}${value === 1 ? "" : "s"}`

/** In local time, with milliseconds. A producer may set a timestamp that is no date. */
export const instant = (ms: number): string =>
  Math.abs(ms) > 8e15
    ? String(ms)
    : `${new Date(ms).toLocaleString("sv")}.${String(new Date(ms).getMilliseconds()).padStart(3, "0")}`

/** Reads a local time such as `2026-01-31 12:00`. It is undefined for other text, and for a day that its month does not have. */
export const timeMsOf = (text: string): number | undefined => {
  const day = /^(\d{4}-\d\d-\d\d)[ T]\d\d:\d\d/.exec(text)?.[1]
  const timeMs = Date.parse(text.replace(" ", "T"))
  return day !== undefined && timeMs >= 0 && new Date(day).toISOString().startsWith(day) ? timeMs : undefined
}

const lineMax = 100

/** What fits into one line of a text that may have many. */
export const lineOf = (text: string): string => {
  const line = text.replace(/\s*\n\s*/g, " ")
  return line.length > lineMax ? `${line.slice(0, lineMax)}…` : line
}

/** Rows as text for a spreadsheet, which must take text for text: `=1+1` is no formula. */
export const csvOf = (rows: ReadonlyArray<ReadonlyArray<unknown>>): string => {
  const cell = (value: unknown) => {
    const text = String(value ?? "")
    // Behind spaces too: some programs pass over them.
    const safe = typeof value === "string" && /^[\s\u0000]*[=+\-@\t\r\uff0b\uff0d\uff1d\uff20]/.test(text) ? `'${text}` : text
    return `"${safe.replace(/"/g, '""')}"`
  }
  return rows.map((row) => `${row.map(cell).join(",")}\r\n`).join("")
}
