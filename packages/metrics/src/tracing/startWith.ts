/**
 * Connects the port `Spans` to a tracer of Effect, for both the built-in exporter and a program's SDK.
 */
import * as Context from "effect/Context"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Tracer from "effect/Tracer"
import { type Attributes, type SpansService, spanTimeMs } from "./Spans.js"

/** Of names and attributes, many of which clients choose. */
const textLengthMax = 256

export const errorType = "error.type"

const nanosecondsOf = (timeMs: number): bigint => BigInt(Math.round(timeMs * 1000)) * 1000n

const setAll = (span: Tracer.Span, attributes: Attributes = {}): void => {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) span.attribute(name, typeof value === "string" ? value.slice(0, textLengthMax) : value)
  }
}

/** Starts the broker's spans in a tracer of Effect. `exitOf` turns the error of a failed span into the exit that the tracer gets. */
export const startWith =
  (tracer: Tracer.Tracer, exitOf: (error: string) => Exit.Exit<unknown, unknown>): SpansService["start"] =>
  (name, { attributes, kind, parent, startMs = spanTimeMs() }) => {
    const span = tracer.span({
      name: name.slice(0, textLengthMax),
      parent: Option.map(Option.fromUndefinedOr(parent), ({ spanId, traceId }) => Tracer.externalSpan({ spanId, traceId })),
      annotations: Context.empty(),
      links: [],
      startTime: nanosecondsOf(startMs),
      kind,
      root: parent === undefined,
      sampled: true
    })
    // The tracer has a sampler of its own, which has dropped the span.
    if (!span.sampled) return undefined
    setAll(span, attributes)
    return {
      traceId: span.traceId,
      spanId: span.spanId,
      sampled: true,
      end: (error, more) => {
        setAll(span, { ...more, [errorType]: error })
        span.end(nanosecondsOf(spanTimeMs()), error === undefined ? Exit.void : exitOf(error.slice(0, textLengthMax)))
      }
    }
  }
