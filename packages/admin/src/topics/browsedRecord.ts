/**
 * How the record browser shows a record, and whether a search finds it.
 */
import { isUtf8 } from "node:buffer"
import type { BrowseQuery } from "@effectmq/schemas/admin/Queries"
import { type BrowsedRecord, type DecodedValue, shownBytesMax } from "@effectmq/schemas/admin/Records"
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

/** Needs no decoded value, so that a search by key does not decode the values of other keys. */
export const keyMatcherOf = ({ key: text, keyHex }: Wanted): ((record: TopicRecord, decodedKey: Decoded["key"]) => boolean) => {
  if (text === undefined && keyHex === undefined) return () => true
  const keys = keyHex?.split(",").map((hex) => Buffer.from(hex, "hex")) ?? []
  if (text !== undefined) keys.push(Buffer.from(text))
  const asJson = text === undefined ? [] : [text, JSON.stringify(text)]
  return ({ key }, decodedKey) => keys.some((one) => key?.equals(one)) || asJson.some((json) => json === decodedKey?.json)
}

export const textMatcherOf = ({ contains = "" }: Wanted): ((record: TopicRecord, decoded: Decoded) => boolean) => {
  if (contains === "") return () => true
  const has = finds(contains)
  return ({ headers, key, value }, decoded) =>
    has(key?.toString() ?? "") ||
    has(value?.toString() ?? "") ||
    shownHeaders(headers.slice(0, headersSearchedMax)).some((header) => has(`${header.name}: ${header.value}`)) ||
    has(decoded.key?.json ?? "") ||
    has(decoded.value?.json ?? "")
}
