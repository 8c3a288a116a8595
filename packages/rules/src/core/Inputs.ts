/**
 * Messages, records and events as a rule sees them, under EMQX's names. A field is computed when it is asked for.
 */
import { isUtf8 } from "node:buffer"
import type { Message } from "@effectmq/messaging/messages/Message"
import { headerBytes, headersOfProperties } from "@effectmq/messaging/messages/MessageHeaders"
import { headerName, userHeaderFromStored } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { chainHeader } from "./Chain.js"
import type { Input } from "./Frame.js"
import { type Fields, fail, getField, isMap, parseJson, setField, textOrBytes } from "./Values.js"

const messageFields =
  "event topic payload qos flags clientid username peerhost timestamp publish_received_at headers pub_props key partition offset exchange routing_key"
const eventFields =
  "ipaddress sockport protocol proto_name proto_ver keepalive clean_start expiry_interval connected_at disconnected_at reason subopts ts name message details activate_at deactivate_at activated"
const messageFieldNames = messageFields.split(" ")

export const fieldNames: ReadonlySet<string> = new Set([...messageFieldNames, ...eventFields.split(" ")])

/** Only a rule whose sources are all events may name these. */
export const eventOnlyNames: ReadonlySet<string> = new Set(
  "node from_clientid from_username reason_code peername sockname conn_props is_superuser is_anonymous action result authz_source".split(
    " "
  )
)

/** The largest payload that is parsed. */
const jsonBytesMax = 4 * 1024 * 1024

const propertyByHeader = new Map<string, string>([
  [headerName.contentType, "Content-Type"],
  [headerName.replyTo, "Response-Topic"],
  [headerName.correlationId, "Correlation-Data"]
])

export abstract class PayloadInput implements Input {
  private parsed: unknown = undefined
  private whole: unknown = undefined
  private kept: Map<string, unknown> | undefined = undefined

  abstract get payload(): Buffer | undefined
  abstract get headers(): ReadonlyArray<RecordHeader>
  /** The fields that do not follow from payload and headers. */
  protected abstract own(name: string): unknown

  header(name: string): string | undefined {
    const value = this.headers.find((header) => header.name === name)?.value
    return value === undefined ? undefined : headerBytes(value).toString()
  }

  field(name: string): unknown {
    switch (name) {
      case "event":
        return "message.publish"
      case "payload":
        return (this.whole ??= this.payload && textOrBytes(this.payload))
      case "publish_received_at":
        return this.own("timestamp")
      case "headers":
        return this.once(name, () =>
          this.named((stored) =>
            propertyByHeader.has(stored) || stored === headerName.messageId ? stored : userHeaderFromStored(stored)
          )
        )
      case "pub_props":
        return this.once(name, () => ({
          ...this.named((stored) => propertyByHeader.get(stored)),
          "User-Property": this.named(userHeaderFromStored)
        }))
      default:
        return this.own(name)
    }
  }

  json(): unknown {
    if (this.parsed !== undefined) return this.parsed
    const text = this.jsonText()
    if (text !== undefined) this.parsed = parseJson(text, "the payload")
    return this.parsed
  }

  all(): Fields {
    const fields: Fields = {}
    for (const name of messageFieldNames) {
      const value = this.field(name)
      if (value !== undefined) fields[name] = value
    }
    return fields
  }

  /** For a field whose cost grows with the message: FOREACH may ask for it with each element. */
  protected once(name: string, compute: () => unknown): unknown {
    const kept = (this.kept ??= new Map())
    if (!kept.has(name)) kept.set(name, compute())
    return kept.get(name)
  }

  protected jsonText(): string | undefined {
    const { payload } = this
    return payload && this.checked(payload, 0, payload.length)
  }

  protected checked(bytes: Buffer, start: number, end: number): string {
    if (end - start > jsonBytesMax) fail(`the payload has more than ${jsonBytesMax} bytes`)
    // Node has a shorter way for the default encoding.
    const text = bytes.toString(undefined, start, end)
    return text.includes("\ufffd") && !isUtf8(bytes.subarray(start, end))
      ? fail("the payload is not JSON: it is not UTF-8")
      : text
  }

  private named(nameOf: (stored: string) => string | undefined): Fields {
    const fields: Fields = {}
    for (const { name: stored, value } of this.headers) {
      const name = stored === chainHeader ? undefined : nameOf(stored)
      if (name !== undefined) setField(fields, name, value === undefined ? null : textOrBytes(headerBytes(value)))
    }
    return fields
  }
}

export interface Clients {
  readonly clientOf:
    | ((clientId: string) => { readonly user: string | undefined; readonly address: string } | undefined)
    | undefined
}

/** A message of the shared topics. */
export class MessageInput extends PayloadInput {
  constructor(
    readonly message: Message,
    private readonly clients: Clients
  ) {
    super()
  }

  get payload(): Buffer {
    return this.message.payload
  }

  get headers(): ReadonlyArray<RecordHeader> {
    const { properties } = this.message
    return properties === undefined ? [] : headersOfProperties(properties)
  }

  protected override jsonText(): string {
    const { bytes, payloadEnd, payloadStart } = this.message
    return this.checked(bytes, payloadStart, payloadEnd)
  }

  protected own(name: string): unknown {
    const { publishedAtMs, publisher, qos, retain, topic } = this.message
    switch (name) {
      case "topic":
        return topic
      case "qos":
        return qos
      case "flags":
        return { retain }
      case "timestamp":
        return publishedAtMs
      case "clientid":
        // Other protocols have names that no client can have.
        return publisher === "" || publisher.startsWith("\u0000") ? undefined : publisher
      case "username":
        return this.clients.clientOf?.(publisher)?.user
      case "peerhost":
        return this.clients.clientOf?.(publisher)?.address
      default:
        return undefined
    }
  }
}

/** A record of a topic, a message of a queue, or a sample. */
export class StoredInput extends PayloadInput {
  constructor(
    readonly payload: Buffer | undefined,
    readonly headers: ReadonlyArray<RecordHeader>,
    private readonly fields: Fields
  ) {
    super()
  }

  protected own(name: string): unknown {
    const value = getField(this.fields, name)
    if (value !== undefined) return Buffer.isBuffer(value) ? this.once(name, () => textOrBytes(value)) : value
    if (name === "qos") return this.once(name, () => (this.header(headerName.qos) === "0" ? 0 : 1))
    if (name === "flags") return this.once(name, () => ({ retain: this.header(headerName.retain) === "1" }))
    return name === "clientid" ? this.once(name, () => this.header(headerName.publisher)) : undefined
  }
}

/** `report`: what the broker publishes of the event below `$SYS`. */
export const eventInput = (event: string, report: unknown, nowMs: number, node?: string): Input => {
  if (!isMap(report)) return fail("an event must be a JSON object")
  const { ipaddress: peerhost, subopts } = report
  const fields: Fields = {
    event,
    ...(node !== undefined && { node }),
    timestamp: nowMs,
    peerhost,
    qos: getField(subopts, "qos"),
    ...report
  }
  return { field: (name) => getField(fields, name), json: () => undefined, all: () => fields }
}

/** What has become of a message: the fields of the event take the place of the message's own. */
export const outcomeInput = (message: PayloadInput, fields: Fields): Input => ({
  get headers() {
    return message.headers
  },
  field: (name) => (Object.hasOwn(fields, name) ? fields[name] : message.field(name)),
  json: () => message.json(),
  all: () => Object.fromEntries(Object.entries({ ...message.all(), ...fields }).filter(([, value]) => value !== undefined))
})
