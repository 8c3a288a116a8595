/**
 * The ways to read the bytes of a key or a value. Numbers are big-endian, as Kafka's serializers write them.
 */
import { numberTextOf, type RecordFormat } from "@effectmq/schemas/admin/recordFormats"
import { payloadText, utf8Of, visibleLines } from "../text.js"

export type Format = RecordFormat

export const bytesOf = (base64: string): Uint8Array => Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))

export const hexOf = (bytes: Uint8Array, separator = " "): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(separator)

/** The bytes as text, or undefined if they are binary. If they were cut, they may end within a character. */
export const textOf = (bytes: Uint8Array, isCut = false): string | undefined => {
  if (bytes.some((byte) => byte < 9)) return undefined
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isCut })
  } catch {
    return undefined
  }
}

export interface Shown {
  readonly text: string
  /** Says how the bytes were read, unless they are plain text. */
  readonly note?: string
}

/** `isCut`: the bytes are only the beginning. */
export const shownAs = (format: Format, bytes: Uint8Array, isCut = false): Shown => {
  if (bytes.length === 0) return { text: "", note: "empty" }
  if (format === "text")
    return { text: visibleLines(new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes, { stream: isCut })) }
  const number = isCut ? undefined : numberTextOf(bytes, format)
  if (number !== undefined && (format === "integer" || format === "float")) return { text: number }
  const text = format === "auto" ? textOf(bytes, isCut) : undefined
  if (text === undefined) return { text: hexOf(bytes), note: number === undefined ? "hex" : `hex, as an integer ${number}` }
  const shown = isCut || text.startsWith("\ufeff") ? visibleLines(text) : payloadText(bytes, bytes.length, bytes.length)
  return /^ | $/.test(shown) ? { text: `"${shown}"`, note: "quoted to show its spaces" } : { text: shown }
}

const numberBytes = (text: string, format: Format): ReadonlyArray<Uint8Array> => {
  if (format === "float") {
    if (text.trim() === "" || Number.isNaN(Number(text))) return []
    const view = new DataView(new ArrayBuffer(12))
    view.setFloat64(0, Number(text))
    view.setFloat32(8, Number(text))
    return [new Uint8Array(view.buffer, 0, 8), new Uint8Array(view.buffer, 8)]
  }
  if (!/^-?\d{1,19}$/.test(text)) return []
  const view = new DataView(new ArrayBuffer(8))
  view.setBigInt64(0, BigInt(text))
  const sizes = [8, 4, 2].filter((size) => BigInt.asIntN(8 * size, BigInt(text)) === BigInt(text))
  return sizes.map((size) => new Uint8Array(view.buffer, 8 - size))
}

/** The query that finds the keys which the format shows as this text. */
export const keyQuery = (text: string, format: Format): { readonly key?: string; readonly keyHex?: string } => {
  if (text === "") return {}
  const hex = text.replaceAll(" ", "")
  // Without spaces, `auto` would take the text 1234 for two bytes.
  const isHex =
    format === "hex"
      ? /^([0-9a-f]{2})+$/i.test(hex)
      : format === "auto" && /^[0-9a-f]{2}( [0-9a-f]{2})*$/i.test(text) && textOf(bytesOfHex(hex)) === undefined
  const numbers = format === "text" || format === "hex" ? [] : numberBytes(text, format)
  const keys = [...(isHex ? [hex] : []), ...numbers.map((bytes) => hexOf(bytes, ""))]
  return { ...((keys.length === 0 || format === "auto") && { key: text }), ...(keys.length > 0 && { keyHex: keys.join() }) }
}

const bytesOfHex = (hex: string): Uint8Array => Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))

/** A key as the admin API gives it: in Base64 where its text does not show its bytes. */
export const bytesOfPart = (text: string, base64: string | undefined): Uint8Array =>
  base64 === undefined ? utf8Of(text) : bytesOf(base64)
