/**
 * `Spans` for an OpenTelemetry collector. The exporter is loaded when there first is a URL.
 *
 * If the program has provided `Spans` that are on, as `OpenTelemetry.layer` does, those are kept.
 */
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { Meters } from "../Meters.js"
import { type Attributes, Spans, type SpansService } from "./Spans.js"

export interface OtlpSpansOptions {
  /** For instance `http://localhost:4318/v1/traces`; undefined: tracing is off. */
  readonly url: string | undefined
  /** From 0 to 1: the share that is traced of what brings no trace context. */
  readonly sampleRatio: number
}

/** `resource` says who this process is; `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` go over it. */
export const layer = (given: Options<OtlpSpansOptions>, resource: Attributes = {}): Layer.Layer<never, never, Meters> =>
  Layer.effect(
    Spans,
    Effect.gen(function* () {
      const provided = yield* Spans
      if (provided.isOn) return provided
      const live = liveOf(given)
      const firstUrl = live.current.url
      const meters = yield* Meters
      const counters = {
        exported: meters.counter("effectmq_tracing_spans_exported_total", "Spans accepted by the collector"),
        dropped: meters.counter(
          "effectmq_tracing_spans_dropped_total",
          "Spans lost because the collector was slow or down, or rejected them"
        )
      }
      const scope = yield* Effect.scope
      const run = yield* FiberSet.makeRuntime<never>()
      let start: SpansService["start"] | undefined
      const spans = {
        isOn: false,
        sampleRatio: 0,
        start: (...span: Parameters<SpansService["start"]>) => (spans.isOn ? start?.(...span) : undefined)
      }
      const load = yield* Effect.cached(
        Effect.promise(() => import("./SpanExporter.js")).pipe(
          Effect.flatMap(({ make }) => make({ url: () => live.current.url, firstUrl, resource, counters })),
          Scope.provide(scope)
        )
      )
      const follow = Effect.gen(function* () {
        if (live.current.url !== undefined) start = yield* load
        spans.isOn = live.current.url !== undefined
        spans.sampleRatio = live.current.sampleRatio
      })
      const stop = live.onChange(() => void run(follow))
      yield* Effect.addFinalizer(() => Effect.sync(stop))
      yield* follow
      return spans
    })
  )
