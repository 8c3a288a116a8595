/**
 * An AMQP message in the pipeline. Headers that are not changed keep their types.
 */
import { topicOfKey } from "@effectmq/schemas/RoutingKey"
import { isUtf8 } from "node:buffer"
import type { MessageReach } from "@effectmq/messaging/Interceptor"
import { Draft, type HeaderChanges, type Refusal } from "@effectmq/messaging/pipeline/Draft"
import { parseTraceparent, type SpanContext, traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { type AmqpMessage, framedMessage } from "./AmqpMessage.js"
import { type Properties, readProperties, writeProperties } from "../codec/ContentHeader.js"
import { fromHeaders, toHeaders } from "./PropertyHeaders.js"
import { as091, changedLike } from "./Formats.js"

/** What holds for the publisher. */
export interface AmqpGuard {
  /** Where a publish to the topic goes. */
  rewritten(topic: string): string
  mayUseKey(routingKey: string): boolean
  /** Absent: only its own exchange is known. */
  readonly reach?: ((message: AmqpMessage, routingKey: string) => MessageReach) | undefined
  readonly bodyBytesMax: number
}

const keyBytesMax = 255
/** A content header cannot be split. Every client takes frames of 4 KiB, and by default of 128 KiB. */
const tracedPropertiesBytesMax = 3900
const propertiesBytesMax = 127 * 1024

const fieldName = Buffer.from(`${String.fromCharCode(traceparentName.length)}${traceparentName}`)

/** Without decoding the table: behind the name come the type, a length of 4 bytes and the text. */
export const traceParentOf = (given: AmqpMessage): SpanContext | undefined => {
  const message = as091(given)
  if (message.propertiesEnd - message.propertiesStart < fieldName.length) return undefined
  const { properties } = message
  const at = properties.indexOf(fieldName)
  const start = at + fieldName.length + 5
  if (at < 0 || start > properties.length) return undefined
  return parseTraceparent(properties.subarray(start, start + properties.readUInt32BE(start - 4)))
}

const changedProperties = (before: Properties, changes: HeaderChanges): Properties => {
  const properties: Record<string, unknown> = { ...before }
  const fields = new Map(before.headers)
  for (const [name, value] of changes) {
    // Where a header of this name is kept: in a property, or in the table.
    const { headers: inTable, ...inProperty } = fromHeaders([{ name, value: "" }])
    for (const property of Object.keys(inProperty)) properties[property] = undefined
    for (const field of inTable?.keys() ?? [`x-${name}`]) fields.delete(field)
    if (value === undefined) continue
    const { headers, ...others } = fromHeaders([{ name, value }])
    Object.assign(properties, others)
    for (const [field, one] of headers ?? []) fields.set(field, one)
  }
  return { ...properties, headers: fields.size === 0 ? undefined : fields }
}

export class AmqpDraft extends Draft {
  constructor(
    private readonly published: AmqpMessage,
    private readonly guard: AmqpGuard
  ) {
    super()
  }

  private get message(): AmqpMessage {
    return as091(this.published)
  }

  protected readKey(): Buffer {
    return Buffer.from(this.published.routingKey)
  }

  protected readPayload(): Buffer {
    return this.message.body
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    return toHeaders(readProperties(this.message.properties))
  }

  get sourceId(): string | undefined {
    return this.published.sourceId
  }

  private get routingKey(): string {
    return this.newKey?.toString() ?? this.published.routingKey
  }

  get topic(): string {
    return this.guard.rewritten(topicOfKey(this.routingKey))
  }

  override reach(routingKey = this.routingKey): MessageReach {
    const message = this.newHeaders === undefined ? this.message : this.result()
    return this.guard.reach?.(message, routingKey) ?? { exchanges: [message.exchange], topics: [] }
  }

  override traceParent(): SpanContext | undefined {
    return traceParentOf(this.message)
  }

  override hasRoomForTrace(): boolean {
    return this.properties().length <= tracedPropertiesBytesMax
  }

  check(): Refusal | undefined {
    const { guard, newHeaders, newKey, newPayload, routingKey } = this
    if (newKey !== undefined && (newKey.length > keyBytesMax || !isUtf8(newKey))) {
      return { code: "invalid", reason: "the changed routing key is not valid" }
    }
    if (routingKey !== this.published.routingKey && !guard.mayUseKey(routingKey)) {
      return { code: "denied", reason: "the publisher may not use the changed routing key" }
    }
    const addedBytes = [...(newHeaders?.values() ?? [])].reduce((sum, value) => sum + Buffer.byteLength(value ?? ""), 0)
    const isTooLarge =
      (newPayload?.length ?? 0) > guard.bodyBytesMax ||
      (addedBytes > 0 && addedBytes + this.message.properties.length > propertiesBytesMax - 1024)
    return isTooLarge ? { code: "too-large", reason: "the changed message is too large" } : undefined
  }

  /** The same object where nothing has changed. */
  result(): AmqpMessage {
    if (!this.isChanged) return this.published
    const { message } = this
    const view = framedMessage(message.exchange, this.routingKey, this.properties(), this.newPayload ?? message.body, message)
    const changed = changedLike(this.published, view)
    changed.hasDied = message.hasDied
    changed.sourceId = this.sourceId
    return changed
  }

  private properties(): Buffer {
    const { message, newHeaders } = this
    if (newHeaders === undefined) return message.properties
    return writeProperties(changedProperties(readProperties(message.properties), newHeaders))
  }
}

/** A message under one of its keys in CC and BCC. Only a refusal counts: all queues get the same message, so changes are dropped. */
export class CopyDraft extends Draft {
  constructor(
    /** Unchanged, and shared by all copies: its headers are decoded once. */
    private readonly original: AmqpDraft,
    private readonly copyKey: string,
    private readonly guard: AmqpGuard
  ) {
    super()
  }

  protected readKey(): Buffer {
    return Buffer.from(this.copyKey)
  }

  protected readPayload(): Buffer | undefined {
    return this.original.payload
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    return this.original.headers
  }

  get topic(): string {
    return this.guard.rewritten(topicOfKey(this.newKey?.toString() ?? this.copyKey))
  }

  get sourceId(): string | undefined {
    return this.original.sourceId
  }

  override reach(): MessageReach {
    return this.original.reach(this.newKey?.toString() ?? this.copyKey)
  }

  check(): undefined {
    return undefined
  }
}
