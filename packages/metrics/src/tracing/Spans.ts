/**
 * The port of tracing. Synchronous, because it stands on the way of a message; off unless `OtlpSpans.layer` or `OpenTelemetry.layer` is provided.
 *
 * Sampling is parent-based: what brings a trace context is traced if that says so, and the rest by `sampleRatio`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { SpanContext } from "./core/Traceparent.js"

export type Attributes = Readonly<Record<string, string | number | boolean | undefined>>

export interface SpanOptions {
  readonly kind: "internal" | "server" | "client" | "producer" | "consumer"
  /** Absent: a new trace begins. */
  readonly parent?: SpanContext | undefined
  readonly attributes?: Attributes
  /** By `spanTimeMs`; default: now. */
  readonly startMs?: number
}

export interface Span extends SpanContext {
  /** `error` says why the operation failed. */
  end(error?: string, attributes?: Attributes): void
}

export interface SpansService {
  /** A field, cheap to ask per message. */
  readonly isOn: boolean
  readonly sampleRatio: number
  /** For what was sampled. undefined while tracing is off or the exporter has no room. */
  start(name: string, options: SpanOptions): Span | undefined
}

export class Spans extends Context.Reference("@effectmq/metrics/tracing/Spans", {
  defaultValue: (): SpansService => ({ isOn: false, sampleRatio: 0, start: () => undefined })
}) {}

/** Milliseconds since 1970, with a fraction. */
export const spanTimeMs = (): number => performance.timeOrigin + performance.now()

export const isSampled = (spans: SpansService, parent: SpanContext | undefined): boolean =>
  spans.isOn && (parent?.sampled ?? (spans.sampleRatio > 0 && Math.random() < spans.sampleRatio))

/** The span that `traced` runs an effect in. */
export class CurrentSpan extends Context.Reference("@effectmq/metrics/CurrentSpan", {
  defaultValue: (): SpanContext | undefined => undefined
}) {}

const notSampled: SpanContext = { traceId: "", spanId: "", sampled: false }

const errorOf = (cause: Cause.Cause<unknown>): string => {
  if (Cause.hasInterruptsOnly(cause)) return "interrupted"
  const { _tag, name } = Object(Cause.squash(cause)) as { readonly _tag?: string; readonly name?: string }
  return _tag ?? name ?? "failed"
}

export interface TracedOptions<A, E> extends SpanOptions {
  /** What the span says of the result. By default it fails with the tag of the error. */
  readonly outcome?: (exit: Exit.Exit<A, E>) => { readonly error?: string | undefined; readonly attributes?: Attributes }
}

/** Runs an effect in a span, if it is sampled. Its log lines carry `traceId` and `spanId`. */
export const traced = <A, E, R>(
  effect: Effect.Effect<A, E, R>,
  name: string,
  options: TracedOptions<A, E>
): Effect.Effect<A, E, R> =>
  Effect.contextWith((context: Context.Context<never>) => {
    const spans = Context.get(context, Spans)
    if (!spans.isOn) return effect
    const parent = options.parent ?? Context.get(context, CurrentSpan)
    const span = isSampled(spans, parent) ? spans.start(name, { ...options, parent }) : undefined
    if (span === undefined) return Effect.provideService(effect, CurrentSpan, notSampled)
    const end = (exit: Exit.Exit<A, E>) => {
      const told = options.outcome?.(exit) ?? { error: Exit.isFailure(exit) ? errorOf(exit.cause) : undefined }
      span.end(told.error, told.attributes)
    }
    return effect.pipe(
      Effect.provideService(CurrentSpan, span),
      Effect.annotateLogs({ traceId: span.traceId, spanId: span.spanId }),
      Effect.onExit((exit) => Effect.sync(() => end(exit)))
    )
  })
