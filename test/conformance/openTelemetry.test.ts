/**
 * A program with an OpenTelemetry SDK gets the spans of a broker that it composes, as in docs/how-to/tracing.md.
 */
import * as OpenTelemetry from "@effectmq/metrics/OpenTelemetry"
import * as OtlpSpans from "@effectmq/metrics/tracing/OtlpSpans"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { traced } from "@effectmq/metrics/tracing/Spans"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import * as Presets from "@effectmq/server/Presets"
import { SpanKind, SpanStatusCode, trace } from "@opentelemetry/api"
import {
  AlwaysOffSampler,
  InMemorySpanExporter,
  type Sampler,
  SimpleSpanProcessor,
  TracerProvider
} from "@opentelemetry/sdk-trace"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { connectAsync, type IPublishPacket } from "mqtt"
import { expect, it, onTestFinished } from "vitest"

const makeSdk = (options: { readonly sampler?: Sampler } = {}) => {
  const exporter = new InMemorySpanExporter()
  const tracerProvider = new TracerProvider({ ...options, spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  return { tracerProvider, spans: () => exporter.getFinishedSpans() }
}

/** Returns a function that publishes a message, and resolves with the `traceparent` that a persistent subscriber receives. */
const startBroker = async (tracing: Layer.Layer<never>) => {
  const runtime = Presets.protocols(Mqtt.registration).pipe(
    Layer.provide([Presets.passwords(() => true), Presets.allowAll, Presets.minimal]),
    Layer.provideMerge(Presets.inMemory({ "mqtt.tcp.host": "127.0.0.1", "mqtt.tcp.port": 0 })),
    Layer.provide(tracing),
    ManagedRuntime.make
  )
  onTestFinished(() => runtime.dispose())
  const listener = (await runtime.runPromise(Presets.listeners)).find(({ name }) => name === "mqtt.tcp")
  const session = { clientId: "c", clean: false, properties: { sessionExpiryInterval: 60 } }
  const options = { ...session, username: "u", password: "p", protocolVersion: 5, reconnectPeriod: 0 } as const
  const client = await connectAsync(`mqtt://127.0.0.1:${listener?.port}`, options)
  onTestFinished(() => client.endAsync(true))
  await client.subscribeAsync("orders", { qos: 1 })
  return async (traceparent?: string) => {
    const received = new Promise<IPublishPacket>((resolve) =>
      client.once("message", (_topic, _payload, packet) => resolve(packet))
    )
    await client.publishAsync("orders", "a", { qos: 1, ...(traceparent && { properties: { userProperties: { traceparent } } }) })
    return (await received).properties?.userProperties?.["traceparent"]
  }
}

it("the spans of a message continue the publisher's trace", async () => {
  const { spans, tracerProvider } = makeSdk()
  const publish = await startBroker(OpenTelemetry.layer({ tracerProvider }))
  expect(await publish()).toBeUndefined()
  const sending = tracerProvider.getTracer("program").startSpan("send")
  const { spanId, traceId } = sending.spanContext()
  await publish(`00-${traceId}-${spanId}-01`)
  sending.end()
  const nameOf = (id: string | undefined) => spans().find((span) => span.spanContext().spanId === id)?.name
  const tree = () => Object.fromEntries(spans().map((span) => [span.name, [span.kind, nameOf(span.parentSpanContext?.spanId)]]))
  await expect.poll(tree, { timeout: 20_000 }).toEqual({
    send: [SpanKind.INTERNAL, undefined],
    "publish orders": [SpanKind.CONSUMER, "send"],
    append: [SpanKind.INTERNAL, "publish orders"],
    commit: [SpanKind.INTERNAL, "publish orders"],
    "deliver orders": [SpanKind.PRODUCER, "send"],
    "ack orders": [SpanKind.CLIENT, "deliver orders"]
  })
  expect(new Set(spans().map((span) => span.spanContext().traceId))).toEqual(new Set([traceId]))
  expect(spans().find(({ name }) => name === "publish orders")).toMatchObject({
    attributes: { "messaging.system": "mqtt" },
    instrumentationScope: { name: "effectmq" }
  })
})

it("the global provider is the default, and a sampled message carries the SDK's ids", async () => {
  const { spans, tracerProvider } = makeSdk()
  trace.setGlobalTracerProvider(tracerProvider)
  onTestFinished(() => trace.disable())
  const traceparent = await (await startBroker(OpenTelemetry.layer({ sampleRatio: 1 })))()
  const published = () =>
    spans()
      .find(({ name }) => name === "publish orders")
      ?.spanContext()
  await expect.poll(published, { timeout: 20_000 }).toBeDefined()
  expect(traceparent).toBe(`00-${published()?.traceId}-${published()?.spanId}-01`)
})

it("a message that the SDK's sampler drops gets no traceparent", async () => {
  const { spans, tracerProvider } = makeSdk({ sampler: new AlwaysOffSampler() })
  const publish = await startBroker(OpenTelemetry.layer({ tracerProvider, sampleRatio: 1 }))
  expect([await publish(), spans()]).toEqual([undefined, []])
})

it("the server's own exporter gives way to the SDK, and a failure sets the span's status", async () => {
  const { spans, tracerProvider } = makeSdk()
  const ofServer = Layer.provide(OtlpSpans.layer({ url: undefined, sampleRatio: 0 }), PrometheusMeters.layerMemory)
  await traced(Effect.fail({ _tag: "Conflict" }), "metadata PutUser", { kind: "client" }).pipe(
    Effect.provide(ofServer),
    Effect.provide(OpenTelemetry.layer({ tracerProvider, sampleRatio: 1 })),
    Effect.runPromiseExit
  )
  expect(spans()).toMatchObject([
    { attributes: { "error.type": "Conflict" }, status: { code: SpanStatusCode.ERROR, message: "Conflict" } }
  ])
})

it("a sampleRatio outside its range is refused", async () => {
  await expect(Effect.runPromise(Effect.provide(Effect.void, OpenTelemetry.layer({ sampleRatio: 2 })))).rejects.toThrow(
    "from 0 to 1"
  )
})
