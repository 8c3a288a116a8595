/**
 * A message as exchanges look at it: its headers and properties are decoded when the first one asks.
 */
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { type Properties, readProperties } from "../codec/ContentHeader.js"
import { emptyTable, type Field, type FieldTable } from "../codec/FieldTable.js"
import type { Routed } from "../exchanges/Matcher.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { as091, withHeaders } from "../messages/Formats.js"

export class RoutedMessage implements Routed {
  private decoded: Properties | undefined = undefined

  constructor(
    readonly message: AmqpMessage,
    readonly routingKey: string
  ) {}

  get properties(): Properties {
    if (this.decoded === undefined) {
      const { properties } = as091(this.message)
      work.units += workUnits.method + (properties.length >> 3)
      this.decoded = readProperties(properties)
    }
    return this.decoded
  }

  headers(): FieldTable {
    return this.properties.headers ?? emptyTable
  }

  property(name: string): string | undefined {
    const { correlationId, messageId, timestamp } = this.properties
    if (name === "correlation_id") return correlationId
    return name === "message_id" ? messageId : timestamp === undefined ? undefined : String(timestamp)
  }

  /** Header `x-delay` in ms; 0: at once. */
  delayMs(): number {
    const field = this.headers().get("x-delay")
    const value = field === undefined ? 0 : Number(field.type === "S" || typeof field.value !== "object" ? field.value : 0)
    return Number.isFinite(value) ? Math.min(Math.max(0, Math.floor(value)), delayMsMax) : 0
  }

  /** Those in CC and BCC. */
  copyKeys(): ReadonlyArray<string> {
    const headers = this.headers()
    return [...keysOf(headers.get("CC")), ...keysOf(headers.get("BCC"))]
  }

  /** More routing keys of the sender, from the headers CC and BCC, and the message as its readers may see it: without BCC. */
  addressed(): { readonly message: AmqpMessage; readonly routingKeys: ReadonlyArray<string> } {
    const { message } = this
    if (!mayHaveCopies(message)) return { message, routingKeys: [] }
    const headers = this.headers()
    const routingKeys = this.copyKeys()
    if (!headers.has("BCC")) return { message, routingKeys }
    return { message: withHeaders(message, new Map([["BCC", undefined]])), routingKeys }
  }
}

/** Most headers have neither CC nor BCC: then nothing is decoded. */
export const mayHaveCopies = (message: AmqpMessage): boolean => {
  const { bytes, propertiesEnd, propertiesStart } = as091(message)
  for (let at = propertiesStart + 2; at < propertiesEnd; at++) {
    if (bytes[at] !== 0x43 || bytes[at - 1] !== 0x43) continue
    if (bytes[at - 2] === 2 || (bytes[at - 2] === 0x42 && bytes[at - 3] === 3)) return true
  }
  return false
}

/** As RabbitMQ's plugin has it. */
const delayMsMax = 2 ** 32 - 1

const keysOf = (field: Field | undefined): ReadonlyArray<string> =>
  field?.type === "A" ? field.value.flatMap((one) => (one.type === "S" ? [one.value] : [])) : []
