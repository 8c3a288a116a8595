/**
 * Spans by `OtlpTracer`, as JSON over HTTP. `Collector` sends them, because Effect's exporter has no time limit for a request, does not
 * report the spans that a failed request loses, and then stops for a minute.
 *
 * The variables of OpenTelemetry that have no configuration key are read here.
 */
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import { readVariable } from "@effectmq/runtime/readVariable"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as FiberSet from "effect/FiberSet"
import * as OtlpResource from "effect/observability/OtlpResource"
import * as OtlpTracer from "effect/observability/OtlpTracer"
import type { Scope } from "effect/Scope"
import type { Attributes, SpansService } from "./Spans.js"
import { Collector, type SpanCounters } from "./Collector.js"
import { errorType, startWith } from "./startWith.js"

export interface SpanExporterOptions {
  readonly url: () => string | undefined
  /** Headers hold secrets: only the collector that was named at the start gets them. */
  readonly firstUrl: string | undefined
  readonly resource: Attributes
  readonly counters: SpanCounters
}

const spansPerRequestMax = 512
const shutdownMsMax = 1000

/** The first of the variables that is set and not empty. */
const variable = (...names: ReadonlyArray<string>): Effect.Effect<string | undefined> =>
  Effect.map(Effect.forEach(names, readVariable), (values) => values.find(Boolean))

const percentDecoded = (text: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

/** `name=value,name=value` */
const pairsOf = (text = ""): Record<string, string> =>
  Object.fromEntries(
    text.split(",").flatMap((pair) => {
      const at = pair.indexOf("=")
      return at < 1 ? [] : [[pair.slice(0, at).trim(), percentDecoded(pair.slice(at + 1).trim())]]
    })
  )

/** One invalid header would make every request fail. */
const validHeaders = (headers: Record<string, string>): Record<string, string> =>
  Object.fromEntries(Object.entries(headers).filter(([name, value]) => /^[\w.-]+$/.test(name) && /^[ -~]*$/.test(value)))

const millisecondsOf = (text: string | undefined, fallback: number): number =>
  /^[1-9]\d{0,8}$/.test(text ?? "") ? Number(text) : fallback

const statusCode = { unset: 0, error: 2 } as const

/** `OtlpTracer` would add an exception with a stack trace to a failed span, and marks every other as OK. So the status follows `error.type`. */
const withStatus = (span: OtlpTracer.OtlpSpan) => {
  const error = span.attributes.find(({ key }) => key === errorType)
  const status = error === undefined ? { code: statusCode.unset } : { code: statusCode.error, message: error.value.stringValue }
  return { ...span, status }
}

export const make = ({
  firstUrl,
  counters,
  resource,
  url
}: SpanExporterOptions): Effect.Effect<SpansService["start"], never, Scope> =>
  Effect.gen(function* () {
    const requests = yield* FiberSet.make()
    const run = yield* FiberSet.runtime(requests)<never>()
    const headers = validHeaders(pairsOf(yield* variable("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS")))
    const collector = new Collector({
      url,
      headers: (now) => (firstUrl !== undefined && new URL(now).origin === new URL(firstUrl).origin ? headers : {}),
      timeoutMs: millisecondsOf(yield* variable("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT"), 10_000),
      counters,
      warn: (problem) =>
        void run(Effect.annotateLogs(Effect.logWarning("dropping spans: the collector does not accept them"), { problem }))
    })
    const { "service.name": name = "effectmq", ...attributes }: Attributes = {
      ...resource,
      ...pairsOf(yield* variable("OTEL_RESOURCE_ATTRIBUTES"))
    }
    const { "service.version": version, ...others } = attributes
    const serviceName = (yield* variable("OTEL_SERVICE_NAME")) ?? String(name)
    const described = OtlpResource.make({ serviceName, serviceVersion: version?.toString(), attributes: others })

    const ended: Array<OtlpTracer.OtlpSpan> = []
    const flush = () => {
      if (ended.length === 0) return
      const spans = ended.splice(0).map(withStatus)
      const data = { resourceSpans: [{ resource: described, scopeSpans: [{ scope: { name: serviceName }, spans }] }] }
      run(Effect.promise((stopped) => collector.send(Buffer.from(JSON.stringify(data)), spans.length, stopped)))
    }
    const onEnd = (span: OtlpTracer.OtlpSpan) => {
      if (ended.push(span) === spansPerRequestMax) flush()
    }
    const intervalMs = millisecondsOf(yield* variable("OTEL_BSP_SCHEDULE_DELAY"), 1000)
    yield* Effect.sync(flush).pipe(repeatEvery(intervalMs), Effect.forkScoped)
    const lastRequests = Effect.interruptible(Effect.timeoutOption(FiberSet.awaitEmpty(requests), shutdownMsMax))
    yield* Effect.addFinalizer(() => Effect.andThen(Effect.sync(flush), lastRequests))

    const startSpan = startWith(OtlpTracer.makeWith({ onEnd }), () => Exit.void)
    const start: SpansService["start"] = (name, options) => {
      if (collector.hasRoom()) return startSpan(name, options)
      collector.drop(1)
      return undefined
    }
    return start
  })
