/**
 * An OpenTelemetry collector on loopback that keeps what it is sent.
 */
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http"
import { text } from "node:stream/consumers"
import { freePort } from "./BrokerProcess.js"
import { until } from "./Until.js"

type Pairs = ReadonlyArray<{ readonly key: string; readonly value: object }>

interface SentSpan {
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
  readonly status: { readonly code: number }
  readonly attributes: Pairs
}

export interface CollectedSpan extends Omit<SentSpan, "attributes"> {
  /** With those of its resource. */
  readonly attributes: Readonly<Record<string, unknown>>
}

const plain = (pairs: Pairs) => Object.fromEntries(pairs.map(({ key, value }) => [key, Object.values(value)[0]]))

export class MockCollector {
  readonly requests: Array<{ readonly url: string; readonly headers: IncomingHttpHeaders; readonly body: string }> = []
  readonly spans: Array<CollectedSpan> = []
  /** While it is set, requests are kept there and get no answer. */
  unanswered: Array<ServerResponse> | undefined
  private readonly server = createServer(async (request, response) => {
    const body = await text(request).catch(() => undefined)
    if (body === undefined || this.unanswered?.push(response) !== undefined) return
    this.requests.push({ url: request.url ?? "", headers: request.headers, body })
    for (const { resource, scopeSpans } of JSON.parse(body).resourceSpans) {
      for (const span of scopeSpans[0].spans as ReadonlyArray<SentSpan>) {
        this.spans.push({ ...span, attributes: plain([...resource.attributes, ...span.attributes]) })
      }
    }
    response.end("{}")
  })

  private constructor(readonly origin: string) {}

  static async start(): Promise<MockCollector> {
    const port = await freePort()
    const collector = new MockCollector(`http://127.0.0.1:${port}`)
    await new Promise<void>((resolve) => collector.server.listen(port, "127.0.0.1", resolve))
    return collector
  }

  get url(): string {
    return `${this.origin}/v1/traces`
  }

  /** The first of that name, once there is one. */
  async span(name: string, traceId?: string): Promise<CollectedSpan> {
    const find = () => this.spans.find((span) => span.name === name && (traceId ?? span.traceId) === span.traceId)
    await until(
      () => find() !== undefined,
      () => `the span ${name}; there are ${[...new Set(this.spans.map((span) => span.name))]}`
    )
    return find() as CollectedSpan
  }

  /** Each span of a trace with those above it, as `parent > child`, sorted. */
  paths(traceId: string): ReadonlyArray<string> {
    const spans = this.spans.filter((span) => span.traceId === traceId)
    const pathOf = ({ attributes, name, parentSpanId }: CollectedSpan): string => {
      const parent = spans.find(({ spanId }) => spanId === parentSpanId)
      const { "messaging.system": system, "messaging.operation.name": operation } = attributes
      const own = system === undefined ? name : `${system} ${operation}`
      return parent === undefined ? own : `${pathOf(parent)} > ${own}`
    }
    return spans.map(pathOf).sort()
  }

  stop(): void {
    this.server.close()
    this.server.closeAllConnections()
  }
}
