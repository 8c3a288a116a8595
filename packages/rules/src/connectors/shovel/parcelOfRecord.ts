/** Turns a record of a stored topic into the AMQP message that a shovel sends. */
import { headerBytes, headerText } from "@effectmq/messaging/messages/MessageHeaders"
import type { QueueDelivery } from "@effectmq/messaging/publisher/BrokerPublisher"
import { keyOfTopic } from "@effectmq/schemas/RoutingKey"
import { headerName, userHeaderFromStored } from "@effectmq/schemas/record/Headers"
import type { LogRecord } from "../../Connector.js"

export type Parcel = Omit<QueueDelivery, "acknowledge">

export const propertyByHeader: ReadonlyMap<string, string> = new Map([
  [headerName.contentType, "contentType"],
  [headerName.correlationId, "correlationId"],
  [headerName.messageId, "messageId"],
  [headerName.replyTo, "replyTo"]
])
const propertyBytesMax = 255
const empty = Buffer.alloc(0)

const fieldOf = (value: string | Uint8Array | undefined) =>
  value === undefined ? null : (headerText(value) ?? headerBytes(value))

/** Undefined for the broker's internal headers. `CC` and `BCC` would choose further queues, so they are renamed. */
const fieldNameOf = (stored: string): string | undefined => {
  if (propertyByHeader.has(stored)) return `x-${stored}`
  return userHeaderFromStored(stored)?.replace(/^B?CC$/, "x-$&") ?? (stored.startsWith("emq-") ? undefined : stored)
}

/** With `isKeyed`, the record's key is the routing key. Otherwise its MQTT topic is. */
export const parcelOfRecord = ({ address, headers, key, timestampMs, topic, value }: LogRecord, isKeyed: boolean): Parcel => {
  const properties: Record<string, unknown> = { deliveryMode: 2, timestamp: Math.max(0, Math.floor(timestampMs / 1000)) }
  const valuesByName = new Map<string, Array<unknown>>()
  for (const header of headers) {
    const property = propertyByHeader.get(header.name)
    const text = property === undefined || header.value === undefined ? undefined : headerText(header.value, propertyBytesMax)
    if (property !== undefined && text !== undefined && properties[property] === undefined) {
      properties[property] = text
      continue
    }
    const [name, field] = [fieldNameOf(header.name), fieldOf(header.value)]
    if (name !== undefined && valuesByName.get(name)?.push(field) === undefined) valuesByName.set(name, [field])
  }
  // A routing key cannot hold every key, and a queue's name replaces it.
  if (key !== undefined && address === undefined) valuesByName.set("x-record-key", [fieldOf(key)])
  if (value === undefined) valuesByName.set("x-record-tombstone", [true])
  // A table has each name once, so the values of a repeated header become an array.
  const table = Object.fromEntries(Array.from(valuesByName, ([name, values]) => [name, values.length === 1 ? values[0] : values]))
  const routingKey = keyOfTopic((isKeyed ? headerText(key) : undefined) || topic)
  const content = { payload: value ?? empty, headers, isDurable: true, amqp: { ...properties, headers: table } }
  return { exchange: "", routingKey, ...address, content }
}
