/**
 * AMQP's properties as headers of the vocabulary in `@effectmq/schemas/record/Headers`, and back, for `amq.topic` and for streams.
 */
import { headerBytes, headerText } from "@effectmq/messaging/messages/MessageHeaders"
import { headerName, userHeaderFromStored, userHeaderToStored } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import type { Properties } from "../codec/ContentHeader.js"
import { type Field, long, text } from "../codec/FieldTable.js"

const propertyByHeader = new Map<string, "contentType" | "correlationId" | "messageId" | "replyTo">([
  [headerName.contentType, "contentType"],
  [headerName.replyTo, "replyTo"],
  [headerName.correlationId, "correlationId"],
  [headerName.messageId, "messageId"]
])

export const mqttOriginPrefix = "x-opt-mqtt-"

/** Who published a message to an MQTT topic, and when it arrived. Only the broker sets these. In AMQP 1.0 they are annotations. */
export const mqttOriginHeader = {
  clientId: `${mqttOriginPrefix}client-id`,
  receivedAtMs: `${mqttOriginPrefix}received-ms`
} as const

export interface MqttOrigin {
  readonly publisher: string
  readonly publishedAtMs: number
}

const shortTextMax = 255
/** A content header cannot be split, and clients drop the connection at a frame above `frame_max`, 128 KiB by default. */
const tableBytesMax = 126 * 1024
/** The lengths of name and value, and the type. */
const fieldBytes = 6
/** Both headers of an `MqttOrigin`, without the client id. */
const originBytes = 2 * fieldBytes + mqttOriginHeader.clientId.length + mqttOriginHeader.receivedAtMs.length + 4

const jsonOf = (field: Field): string => {
  switch (field.type) {
    case "F":
      return `{${Array.from(field.value, ([name, one]) => `${JSON.stringify(name)}:${jsonOf(one)}`).join(",")}}`
    case "A":
      return `[${field.value.map(jsonOf).join(",")}]`
    case "x":
    case "S-bytes":
      return `"${field.value.toString("base64")}"`
    case "D":
      return String(Number(`${field.value.unscaled}e-${field.value.scale}`))
    default:
      return typeof field.value === "bigint" ? String(field.value) : JSON.stringify(field.value ?? null)
  }
}

const headerValue = (field: Field): RecordHeader["value"] => {
  if (field.type === "x" || field.type === "S-bytes" || field.type === "V") return field.value
  return typeof field.value === "object" ? jsonOf(field) : String(field.value)
}

export const toHeaders = (properties: Properties): Array<RecordHeader> => {
  const headers: Array<RecordHeader> = []
  for (const [name, property] of propertyByHeader) {
    // A responder sends a binary id back in the header that it came in.
    const binary = properties.headers?.get(`x-${name}`)
    const value = properties.bytesByName?.[property] ?? properties[property] ?? (binary?.type === "x" ? binary.value : undefined)
    if (value !== undefined) headers.push({ name, value })
  }
  for (const [name, field] of properties.headers ?? [])
    headers.push({ name: userHeaderToStored(name), value: headerValue(field) })
  return headers
}

/** A property that is no short string becomes the binary header `x-<name>`. */
export const fromHeaders = (headers: ReadonlyArray<RecordHeader>, origin?: MqttOrigin): Properties => {
  const properties: { -readonly [K in keyof Properties]: Properties[K] } = {}
  const fields = new Map<string, Field>()
  let roomBytes = tableBytesMax
  if (origin !== undefined) {
    fields.set(mqttOriginHeader.clientId, text(origin.publisher))
    fields.set(mqttOriginHeader.receivedAtMs, long(Math.floor(origin.publishedAtMs)))
    roomBytes -= originBytes + Buffer.byteLength(origin.publisher)
  }
  for (const { name, value = "" } of headers) {
    const property = propertyByHeader.get(name)
    const asText = headerText(value, property === undefined ? tableBytesMax : shortTextMax)
    if (property !== undefined && asText !== undefined) {
      properties[property] = asText
      continue
    }
    const fieldName = property === undefined ? userHeaderFromStored(name) : `x-${name}`
    if (fieldName === undefined || Buffer.byteLength(fieldName) > shortTextMax) continue
    if (fieldName === mqttOriginHeader.clientId || fieldName === mqttOriginHeader.receivedAtMs) continue
    const sizeBytes = fieldBytes + Buffer.byteLength(fieldName) + Buffer.byteLength(value)
    if (sizeBytes > roomBytes) continue
    roomBytes -= sizeBytes
    fields.set(fieldName, asText === undefined ? { type: "x", value: headerBytes(value) } : text(asText))
  }
  if (fields.size > 0) properties.headers = fields
  return properties
}
