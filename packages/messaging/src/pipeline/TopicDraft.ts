/**
 * A `Message` of the shared topics in the pipeline: an MQTT publish or a will.
 */
import { isUtf8 } from "node:buffer"
import type { SpanContext } from "@effectmq/metrics/tracing/core/Traceparent"
import { headerName, userHeaderFromStored } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import type { PublishVerdict } from "../topics/core/PublishRules.js"
import { Message, type MessageProperties } from "../messages/Message.js"
import { headersOfProperties, headerText, propertiesOfHeaders } from "../messages/MessageHeaders.js"
import { sourceIdOfMessage } from "../messages/sourceIdOfMessage.js"
import { changedHeaders, Draft, type HeaderChanges, type Refusal } from "./Draft.js"
import { traceParentOf } from "./MessageTrace.js"

/** What holds for the publisher. */
export interface TopicGuard {
  judge(topic: string): PublishVerdict
  readonly sizeBytesMax: number
}

const noHeaders: ReadonlyArray<RecordHeader> = []

const propertyByHeader = new Map<string, keyof MessageProperties>([
  [headerName.contentType, "contentType"],
  [headerName.replyTo, "responseTopic"],
  [headerName.correlationId, "correlationData"]
])

const changedProperties = (before: MessageProperties, changes: HeaderChanges, payload: Buffer): MessageProperties => {
  const added = propertiesOfHeaders(changedHeaders([], changes), payload) ?? {}
  const names = [...changes.keys()]
  const userNames = new Set(names.map((name) => (name === headerName.messageId ? name : userHeaderFromStored(name))))
  const userProperties = [
    ...(before.userProperties ?? []).filter(([name]) => !userNames.has(name)),
    ...(added.userProperties ?? [])
  ]
  const isExact = before.originalHeaders === undefined && added.originalHeaders === undefined
  return {
    ...before,
    ...Object.fromEntries(names.flatMap((name) => propertyByHeader.get(name) ?? []).map((property) => [property, undefined])),
    ...added,
    userProperties: userProperties.length === 0 ? undefined : userProperties,
    originalHeaders: isExact ? undefined : changedHeaders(headersOfProperties(before), changes)
  }
}

export class TopicDraft extends Draft {
  /** Where the changed key leads, by the rules. */
  private target: string | undefined = undefined

  constructor(
    private readonly message: Message,
    private readonly guard: TopicGuard
  ) {
    super()
  }

  protected readKey(): Buffer {
    return Buffer.from(this.message.topic)
  }

  protected readPayload(): Buffer {
    return this.message.payload
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    const { properties } = this.message
    return properties === undefined ? noHeaders : headersOfProperties(properties)
  }

  get topic(): string {
    return this.newKey?.toString() ?? this.message.topic
  }

  get qos(): Message["qos"] {
    return this.message.qos
  }

  get retain(): boolean {
    return this.message.retain
  }

  get sourceId(): string | undefined {
    return sourceIdOfMessage(this.message)
  }

  override get isTombstone(): boolean {
    return this.message.retain && this.payload?.length === 0
  }

  override traceParent(): SpanContext | undefined {
    return traceParentOf(this.message)
  }

  check(): Refusal | undefined {
    if (this.topic !== this.message.topic) {
      const verdict = headerText(this.newKey) === undefined ? undefined : this.guard.judge(this.topic)
      if (verdict?.refusal === "denied") return { code: "denied", reason: "the publisher may not publish to the changed topic" }
      if (verdict === undefined || verdict.refusal !== undefined || verdict.dueMs !== undefined) {
        return { code: "invalid", reason: "the changed topic is not valid" }
      }
      this.target = verdict.topic
    }
    const { sizeBytes } = this.result()
    const isTooLarge = sizeBytes > this.guard.sizeBytesMax && sizeBytes > this.message.sizeBytes
    return isTooLarge ? { code: "too-large", reason: "the changed message is too large" } : undefined
  }

  /** The same object where nothing has changed. */
  result(): Message {
    const { message, newHeaders } = this
    if (!this.isChanged) return message
    const payload = this.newPayload ?? message.payload
    let { properties } = message
    if (newHeaders !== undefined) properties = changedProperties(properties ?? {}, newHeaders, payload)
    if (properties?.payloadFormat === 1 && !isUtf8(payload)) properties = { ...properties, payloadFormat: undefined }
    const { expiresAtMs, origin, publishedAtMs, publisher, qos, retain } = message
    const topic = this.target ?? message.topic
    return new Message(topic, payload, 0, payload.length, qos, retain, properties, publishedAtMs, expiresAtMs, publisher, origin)
  }
}
