/**
 * A record that another protocol has put into a bound topic, as an MQTT message. Its headers are the vocabulary of
 * `@effectmq/schemas/record/Headers`.
 */
import { headerName } from "@effectmq/schemas/record/Headers"
import type { ReadHeader, RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { Message } from "../messages/Message.js"
import { headerText, propertiesOfHeaders } from "../messages/MessageHeaders.js"

/** The record's key as text; undefined where it is null or no text. */
export const streamKeyOf = ({ key }: Pick<RecordCursor, "key">): string | undefined => headerText(key) || undefined

export const expiryOf = (headers: ReadonlyArray<ReadHeader>): number => {
  const value = headers.find(({ name }) => name === headerName.expiry)?.value
  const expiresAtMs = value === undefined ? 0 : Number(value.toString("latin1"))
  return Number.isSafeInteger(expiresAtMs) && expiresAtMs > 0 ? expiresAtMs : 0
}

/** QoS 1, never retained; a record without a value has an empty payload. `nowMs`: when it came to the broker. */
export const streamMessage = (record: RecordCursor, topic: string, nowMs: number): Message => {
  const { bytes, valueStart, valueEnd } = record
  const end = Math.max(valueStart, valueEnd)
  const headers = record.headers()
  const properties = headers.length === 0 ? undefined : propertiesOfHeaders(headers, bytes.subarray(valueStart, end))
  return new Message(topic, bytes, valueStart, end, 1, false, properties, nowMs, expiryOf(headers), "", undefined)
}
