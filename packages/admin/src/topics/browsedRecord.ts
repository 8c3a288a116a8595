/**
 * How the record browser shows a record, and whether a search finds it.
 */
import { isUtf8 } from "node:buffer"
import type { BrowseQuery } from "@effectmq/schemas/admin/Queries"
import { type BrowsedRecord, type DecodedValue, shownBytesMax } from "@effectmq/schemas/admin/Records"
import { numberTextOf, type RecordFormat } from "@effectmq/schemas/admin/recordFormats"
import type { TopicRecord } from "@effectmq/topics/TopicReader"
import { finds } from "../http/NamePages.js"
import { shownHeaders } from "./TopicShards.js"

export interface Decoded {
  readonly key: DecodedValue | undefined
  readonly value: DecodedValue | undefined
}

const headersShownMax = 32
/** Further headers of a record are neither shown nor searched. */
const headersSearchedMax = 1000

/** Small integers are valid UTF-8, but they have control characters that text does not have. */
const isBinary = (bytes: Buffer): boolean => !isUtf8(bytes) || bytes.some((byte) => byte < 9)

export const viewOf = (record: TopicRecord, decoded: Decoded, isWhole: boolean): BrowsedRecord => {
  const { headers, key, offset, partition, timestampMs, value } = record
  let isCut = false
  /** The length that is shown of a part. */
  const lengthOf = ({ length }: { readonly length: number }, max = shownBytesMax): number => {
    if (isWhole || length <= max) return length
    isCut = true
    return max
  }
  const cut = (text: string, max?: number) => text.slice(0, lengthOf(text, max))
  const base64Of = (bytes: Buffer, max?: number) => bytes.toString("base64", 0, lengthOf(bytes, max))
  const shown = (one: DecodedValue) => ({ ...one, json: one.json && cut(one.json) })
  const headerBytesMax = shownBytesMax / headersShownMax
  const named = headers
    .slice(0, lengthOf(headers, headersSearchedMax))
    .flatMap((header) => shownHeaders([header]).map((text) => ({ ...text, bytes: header.value })))
  const isKeyCut = key && lengthOf(key) < key.length
  const view: BrowsedRecord = {
    partition,
    offset,
    timestampMs,
    key: key?.toString("utf8", 0, lengthOf(key)) ?? null,
    ...(key && (isKeyCut || isBinary(key)) && { keyBase64: base64Of(key) }),
    ...(key && isKeyCut && { keyBytes: key.length }),
    ...(decoded.key?.json !== undefined && { decodedKey: shown(decoded.key) }),
    headers: named.slice(0, lengthOf(named, headersShownMax)).map(({ bytes, name, value }) => ({
      name: cut(name, headerBytesMax),
      value: cut(value, headerBytesMax),
      ...(bytes && isBinary(bytes) && { valueBase64: base64Of(bytes, headerBytesMax) })
    })),
    valueBase64: value ? base64Of(value) : null,
    valueBytes: value?.length ?? 0,
    ...(decoded.value && { decoded: shown(decoded.value) })
  }
  return isCut ? { ...view, isCut } : view
}

type Wanted = typeof BrowseQuery.Type

/** The dashboard lays JSON out in lines, and joins lines for a summary. This removes all the spaces that either may add or drop. */
const withoutLayout = (text: string): string => text.replace(/\s+/g, " ").replace(/ ?([{}[\]:,]) ?/g, "$1")

/** The dashboard shows invisible characters as escapes. */
const unescaped = (text: string): string =>
  text.replace(/\\u([0-9a-f]{4})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)))

/** Needs no decoded value, so that a search by key does not decode the values of other keys. */
export const keyMatcherOf = ({ key: text, keyHex }: Wanted): ((record: TopicRecord, decodedKey: Decoded["key"]) => boolean) => {
  if (text === undefined && keyHex === undefined) return () => true
  const keys = keyHex?.split(",").map((hex) => Buffer.from(hex, "hex")) ?? []
  if (text !== undefined) keys.push(Buffer.from(text))
  const asJson = text === undefined ? [] : [text, JSON.stringify(text)]
  const compact = text !== undefined && /^[[{]/.test(text) ? withoutLayout(text) : undefined
  const isSameJson = (json: string | undefined) => json !== undefined && withoutLayout(json).trim() === compact
  return ({ key }, decodedKey) =>
    keys.some((one) => key?.equals(one)) ||
    asJson.some((json) => json === decodedKey?.json) ||
    (compact !== undefined && (isSameJson(key?.toString()) || isSameJson(decodedKey?.json)))
}

/** Finds a text as it is stored, and as the dashboard shows it. */
const findsShown = (sought: string): ((text: string) => boolean) => {
  const spellings = [...new Set([sought, unescaped(sought)])]
  const plain = spellings.map(finds)
  // A space at an end may separate words, so it counts unless it is layout.
  const loose = /\s/.test(sought) && sought.trim() !== "" ? spellings.map(withoutLayout).map(finds) : []
  return (text) => {
    if (plain.some((has) => has(text))) return true
    const compact = loose.length === 0 ? "" : withoutLayout(text)
    return loose.some((has) => has(compact))
  }
}

/** Finds bytes that are shown in hexadecimal or as a number. */
const findsInBytes = (sought: string): ((bytes: Buffer | undefined, format?: RecordFormat) => boolean) => {
  const hex = sought.replace(/\s/g, "").replace(/^0x/i, "")
  const soughtBytes = /^([0-9a-f]{2})+$/i.test(hex) ? Buffer.from(hex, "hex") : undefined
  return (bytes, format = "auto") => {
    if (!bytes || format === "text") return false
    const number = numberTextOf(bytes, format)
    const isInHex =
      soughtBytes !== undefined && (number === undefined || format === "auto" || format === "hex") && bytes.includes(soughtBytes)
    return (isInHex || number?.includes(sought) === true) && (format !== "auto" || isBinary(bytes))
  }
}

export const textMatcherOf = ({
  contains = "",
  keysAs,
  valuesAs
}: Wanted): ((record: TopicRecord, decoded: Decoded) => boolean) => {
  if (contains === "") return () => true
  const [has, hasBytes] = [findsShown(contains), findsInBytes(contains)]
  // With the format `auto`, a decoded part is shown in place of its bytes.
  const isIn = (bytes: Buffer | undefined, json: string | undefined, format: RecordFormat = "auto") =>
    has(bytes?.toString() ?? "") || has(json ?? "") || ((json === undefined || format !== "auto") && hasBytes(bytes, format))
  const isInHeader = (header: TopicRecord["headers"][number]) =>
    shownHeaders([header]).some(({ name, value }) => has(`${name}: ${value}`) || hasBytes(header.value))
  return ({ headers, key, value }, decoded) =>
    isIn(key, decoded.key?.json, keysAs) ||
    isIn(value, decoded.value?.json, valuesAs) ||
    headers.slice(0, headersSearchedMax).some(isInHeader)
}
