/**
 * Carries the current span to the consumer in the header `traceparent` of W3C Trace Context.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Tracer from "effect/Tracer"

const format = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/

/** Empty outside a span, and in a span that is not recorded and therefore has no ids. */
export const traceHeaders: Effect.Effect<{ readonly traceparent?: string }> = Effect.map(Effect.context<never>(), (context) => {
  const span = Context.getOrUndefined(context, Tracer.ParentSpan)
  if (span === undefined) return {}
  const traceparent = `00-${span.traceId}-${span.spanId}-${span.sampled ? "01" : "00"}`
  return format.test(traceparent) ? { traceparent } : {}
})

export const parentOf = (traceparent: unknown): Tracer.ExternalSpan | undefined => {
  const found = typeof traceparent === "string" ? format.exec(traceparent) : null
  if (found === null) return undefined
  return Tracer.externalSpan({ traceId: found[1], spanId: found[2], sampled: (Number.parseInt(found[3], 16) & 1) === 1 })
}

/** A span costs about as much as a delivery, so only messages that carry a trace get one. */
export const inSpanOf = <A, E, R>(traceparent: unknown, name: string, effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> => {
  const parent = parentOf(traceparent)
  return parent === undefined ? effect : Effect.withSpan(effect, name, { parent, kind: "consumer", captureStackTrace: false })
}
