/**
 * Gives the broker's spans to the OpenTelemetry SDK of the program. Only this module needs the package `@opentelemetry/api`.
 */
import * as OtelTracer from "@effect/opentelemetry/OtelTracer"
import { type TracerProvider, trace } from "@opentelemetry/api"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import { startWith } from "./tracing/startWith.js"
import { Spans } from "./tracing/Spans.js"

export interface OpenTelemetryOptions {
  /** Default: the provider that is registered globally. */
  readonly tracerProvider?: TracerProvider
  /** The share of the messages and admin calls without a `traceparent` that are offered to the SDK's sampler, from 0 to 1. Default: 0. */
  readonly sampleRatio?: number
}

/** Provide it to the broker. It takes the place of the built-in exporter, so the settings `tracing.*` have no effect. */
export const layer = ({ sampleRatio = 0, tracerProvider }: OpenTelemetryOptions = {}): Layer.Layer<never> =>
  Layer.effect(
    Spans,
    Effect.gen(function* () {
      if (!(sampleRatio >= 0 && sampleRatio <= 1))
        return yield* Effect.die(new RangeError(`sampleRatio must be from 0 to 1, not ${sampleRatio}`))
      const ofSdk = (tracerProvider ?? trace.getTracerProvider()).getTracer("effectmq")
      const tracer = yield* Effect.provideService(OtelTracer.make, OtelTracer.OtelTracer, ofSdk)
      return { isOn: true, sampleRatio, start: startWith(tracer, Exit.fail) }
    })
  )
