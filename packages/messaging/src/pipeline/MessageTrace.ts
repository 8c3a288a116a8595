/**
 * The spans of a sampled message, named as OpenTelemetry's conventions for messaging have it. docs/how-to/tracing.md lists them.
 *
 * The trace context travels in the message's header `traceparent`, so it passes logs, nodes and protocols as any header does.
 */
import { parseTraceparent, type SpanContext, traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import { type Attributes, type Span, type SpansService, spanTimeMs } from "@effectmq/metrics/tracing/Spans"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { MessageSource } from "../Interceptor.js"
import { Message } from "../messages/Message.js"
import type { Acknowledger } from "../routing/Publish.js"

/** A client, and the topic, exchange or queue that it uses. */
export type Endpoint = Pick<MessageSource, "tenant" | "protocol" | "destination" | "clientId">

const attributesOf = ({ clientId, destination, protocol, tenant }: Endpoint, name: string, type: string): Attributes => ({
  "messaging.system": protocol === "amqp" ? "rabbitmq" : protocol,
  "messaging.operation.name": name,
  "messaging.operation.type": type,
  "messaging.destination.name": destinationName(destination),
  "messaging.client.id": clientId || undefined,
  "effectmq.tenant": tenant
})

const destinationName = (destination: string): string => destination || "amq.default"

const spanName = (name: string, { destination }: Endpoint): string => `${name} ${destinationName(destination)}`

export const traceParentOf = ({ properties }: Message): SpanContext | undefined =>
  parseTraceparent(properties?.userProperties?.find(([name]) => name === traceparentName)?.[1])

/** undefined where it has none. */
export const withoutTraceParent = (message: Message): Message | undefined => {
  const { expiresAtMs, origin, payload, properties, publishedAtMs, publisher, qos, retain, topic } = message
  const userProperties = properties?.userProperties?.filter(([name]) => name !== traceparentName)
  if (userProperties?.length === properties?.userProperties?.length) return undefined
  const rest = { ...properties, userProperties }
  return new Message(topic, payload, 0, payload.length, qos, retain, rest, publishedAtMs, expiresAtMs, publisher, origin)
}

/** From the broker's receipt of a message until it is taken over. */
export class PublishTrace {
  private appendMs = 0
  private commit: Span | undefined = undefined
  private isOver = false

  private constructor(
    private readonly spans: SpansService,
    readonly span: Span
  ) {}

  static start(spans: SpansService, source: MessageSource, parent: SpanContext | undefined, more: Attributes = {}) {
    const attributes = { ...attributesOf(source, "publish", "process"), "effectmq.cause": source.cause, ...more }
    const span = spans.start(spanName("publish", source), { kind: "consumer", parent, attributes })
    return span && new PublishTrace(spans, span)
  }

  /** It is about to be routed. */
  routing(): void {
    this.appendMs = spanTimeMs()
  }

  /** It was routed. If it is not taken over yet, storage has it. */
  routed(): void {
    if (this.isOver) return
    const { span: parent, spans } = this
    spans.start("append", { kind: "internal", parent, startMs: this.appendMs })?.end()
    this.commit = spans.start("commit", { kind: "internal", parent })
  }

  /** It was taken over, or refused. The first call counts. */
  end(error?: string, attributes?: Attributes): void {
    if (this.isOver) return
    this.isOver = true
    this.commit?.end(error)
    this.span.end(error, attributes)
  }

  /** Routes a message of the shared topics by `route`, which is to tell the acknowledger that it is given. */
  around<A>({ qos }: Message, inner: Acknowledger | undefined, route: (acknowledger: Acknowledger | undefined) => A): A {
    const acknowledged = (token: number, error: StorageError | undefined, matched: number, source: number, offset: number) => {
      this.end(error?.reason, { "effectmq.matched": matched })
      inner?.acknowledged(token, error, matched, source, offset)
    }
    const later = inner?.deliverLater?.bind(inner)
    const whenOriginDurable = inner?.whenOriginDurable?.bind(inner)
    const traced: Acknowledger = {
      publishedWill: inner?.publishedWill,
      acknowledged,
      refused: (...refusal) => inner?.refused?.(...refusal),
      storedInPart: (token) => inner?.storedInPart?.(token),
      wouldOvertake: (token) => inner?.wouldOvertake?.(token) === true,
      ...(whenOriginDurable && { whenOriginDurable }),
      ...(later && { deliverLater: later })
    }
    this.routing()
    const result = route(qos === 0 ? inner : traced)
    // Nobody waits for QoS 0.
    if (qos === 0) this.end()
    else this.routed()
    return result
  }
}

/** One delivery of a sampled message, until it is settled. */
export class DeliveryTrace {
  private readonly deliveredMs = spanTimeMs()

  private constructor(
    private readonly spans: SpansService,
    private readonly span: SpanContext,
    private readonly to: Endpoint
  ) {}

  /** undefined where the message is not sampled. */
  static start(spans: SpansService, parent: SpanContext | undefined, to: Endpoint, more: Attributes = {}) {
    if (parent?.sampled !== true) return undefined
    const attributes = { ...attributesOf(to, "deliver", "send"), ...more }
    const span = spans.start(spanName("deliver", to), { kind: "producer", parent, attributes })
    span?.end()
    return span && new DeliveryTrace(spans, { traceId: span.traceId, spanId: span.spanId, sampled: true }, to)
  }

  /** The span lasts from the delivery until now. */
  settled(how: "ack" | "nack", more: Attributes = {}): void {
    const { deliveredMs: startMs, span: parent, to } = this
    const attributes = { ...attributesOf(to, how, "settle"), ...more }
    this.spans.start(spanName(how, to), { kind: "client", parent, attributes, startMs })?.end()
  }
}
