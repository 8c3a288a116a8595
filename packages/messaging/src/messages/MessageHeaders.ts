/**
 * A message's properties as headers of the vocabulary in `@effectmq/schemas/record/Headers`, and back. Each protocol maps to these
 * headers, never to another protocol. The table is in docs/concepts/between-protocols.md.
 */
import { isUtf8 } from "node:buffer"
import { headerName, userHeaderFromStored, userHeaderToStored } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { hasWildcard } from "../topics/core/TopicFilter.js"
import type { MessageProperties } from "./Message.js"

/** Of a text or of binary data in an MQTT packet [MQTT5 1.5.4, 1.5.6]. */
const valueBytesMax = 65_535
/** User properties that a message is given. */
const userPropertiesMax = 1000
const headersMax = 10_000

const textHeader: RecordHeader = { name: headerName.payloadFormat, value: "1" }

export const headerBytes = (value: RecordHeader["value"] = ""): Buffer =>
  typeof value === "string" ? Buffer.from(value) : Buffer.from(value.buffer, value.byteOffset, value.byteLength)

/** undefined where the value is too long or binary: not UTF-8, or with a null character [MQTT-1.5.4-1], [MQTT-1.5.4-2]. */
export const headerText = (value: RecordHeader["value"] = "", bytesMax = valueBytesMax): string | undefined => {
  // A character has at most three bytes, so the bytes of a short text need not be counted.
  if (value.length * 3 > bytesMax && Buffer.byteLength(value) > bytesMax) return undefined
  const text = typeof value === "string" ? value : (Buffer.isBuffer(value) ? value : headerBytes(value)).toString()
  if (text.includes("\u0000")) return undefined
  // Decoding turns invalid bytes into the replacement character.
  return typeof value !== "string" && text.includes("\ufffd") && !isUtf8(value) ? undefined : text
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** Headers that only the broker may set are ignored. */
export const propertiesOfHeaders = (headers: ReadonlyArray<RecordHeader>, payload: Uint8Array): MessageProperties | undefined => {
  const properties: Mutable<MessageProperties> = {}
  const userProperties: Array<readonly [string, string]> = []
  const carried: Array<RecordHeader> = []
  let isExact = true
  for (const header of headers) {
    if (carried.length === headersMax) break
    const { name, value } = header
    const text = headerText(value)
    if (name === headerName.payloadFormat) {
      if (text !== "1" || !isUtf8(payload)) continue
      properties.payloadFormat = 1
    } else if (name === headerName.correlationId) {
      const bytes = headerBytes(value)
      if (value !== undefined && bytes.length <= valueBytesMax) properties.correlationData = bytes
      else isExact = false
    } else if (name === headerName.contentType) {
      if (text !== undefined) properties.contentType = text
      else isExact = false
    } else if (name === headerName.replyTo) {
      if (text !== undefined && text !== "" && !hasWildcard(text)) properties.responseTopic = text
      else isExact = false
    } else {
      const userName = name === headerName.messageId ? name : userHeaderFromStored(name)
      if (userName === undefined) continue
      const sent = text ?? headerText(headerBytes(value).toString("base64", 0, valueBytesMax))
      const fits = sent !== undefined && headerText(userName) !== undefined && userProperties.length < userPropertiesMax
      if (fits) userProperties.push([userName, sent])
      if (!fits || text === undefined || value === undefined || userName === headerName.messageId) isExact = false
    }
    carried.push(header)
  }
  if (userProperties.length > 0) properties.userProperties = userProperties
  if (!isExact) properties.originalHeaders = carried.map(({ name, value }) => copiedHeader(name, value))
  return carried.length === 0 ? undefined : properties
}

/** A message that waits must not keep the whole batch alive that its headers came in. */
export const copiedHeader = (name: string, value: RecordHeader["value"]): RecordHeader => ({
  name,
  value: typeof value === "object" ? new Uint8Array(value) : value
})

/** The properties exactly as an MQTT client sees them. */
export const mqttHeaders = (properties: MessageProperties): Array<RecordHeader> => {
  const { contentType, correlationData, payloadFormat, responseTopic, userProperties = [] } = properties
  const headers: Array<RecordHeader> = payloadFormat === 1 ? [textHeader] : []
  if (contentType !== undefined) headers.push({ name: headerName.contentType, value: contentType })
  if (responseTopic !== undefined) headers.push({ name: headerName.replyTo, value: responseTopic })
  if (correlationData !== undefined) headers.push({ name: headerName.correlationId, value: correlationData })
  for (const [name, value] of userProperties) headers.push({ name: userHeaderToStored(name), value })
  return headers
}

/** The properties for clients of other protocols than MQTT. */
export const headersOfProperties = (properties: MessageProperties): ReadonlyArray<RecordHeader> => {
  if (properties.originalHeaders !== undefined) return properties.originalHeaders
  const headers = mqttHeaders(properties)
  const id = properties.userProperties?.find(([name]) => name === headerName.messageId)
  if (id !== undefined) headers.push({ name: headerName.messageId, value: id[1] })
  return headers
}
