/**
 * Sends batches of spans to the collector.
 *
 * Invariants
 * - At most `requestsMax` batches are under way. A batch beyond that is dropped.
 * - A batch is retried as OTLP/HTTP specifies: after a lost connection or the status 429, 502, 503 or 504, with exponential backoff and not
 *   before `Retry-After`. It is dropped after any other status, or when `timeoutMs` would pass. A partial success is never retried.
 * - No client waits for the collector. After a batch has failed, no span is started for a moment, so a collector that is down costs little.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { setTimeout as delay } from "node:timers/promises"
import { isSuccess, type OpenAnswer } from "@effectmq/runtime/http/HttpMessages"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"
import type { Counter } from "../Meters.js"

const requestsMax = 8
const restMs = 1000
const restMsMax = 60_000
const firstPauseMs = 250
const warningEveryMs = 60_000
const answerBytesMax = 64 * 1024
const retryable: ReadonlySet<number> = new Set([429, 502, 503, 504])

export interface SpanCounters {
  readonly exported: Counter
  readonly dropped: Counter
}

export interface CollectorOptions {
  readonly url: () => string | undefined
  /** Of a request to that URL. */
  readonly headers: (url: string) => Readonly<Record<string, string>>
  readonly timeoutMs: number
  readonly counters: SpanCounters
  readonly warn: (problem: string) => void
}

const problemOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

interface Failure {
  readonly problem: string
  /** The least pause before a retry; undefined if the request must not be retried. */
  readonly pauseMs: number | undefined
}

/** The `partialSuccess` of an `ExportTraceServiceResponse`. JSON has its 64-bit count as text or as a number. */
const rejectionOf = async (answer: OpenAnswer): Promise<{ readonly count: number; readonly reason: string }> => {
  try {
    const { errorMessage = "", rejectedSpans } = JSON.parse(String(await answer.read(answerBytesMax))).partialSuccess
    return { count: Math.max(0, Math.trunc(Number(rejectedSpans)) || 0), reason: String(errorMessage).slice(0, 300) }
  } catch {
    return { count: 0, reason: "" }
  }
}

export class Collector {
  private readonly dropped: Counter
  private readonly exported: Counter
  private underWay = 0
  private restsUntilMs = Number.NEGATIVE_INFINITY
  private warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(private readonly options: CollectorOptions) {
    this.exported = options.counters.exported
    this.dropped = options.counters.dropped
  }

  hasRoom(): boolean {
    return this.underWay < requestsMax && performance.now() > this.restsUntilMs
  }

  /** Counts spans that are lost, and warns of them once a minute. */
  drop(spanCount: number, problem = "it does not keep up"): void {
    this.dropped.value += spanCount
    const nowMs = performance.now()
    if (nowMs - this.warnedAtMs < warningEveryMs) return
    this.warnedAtMs = nowMs
    this.options.warn(problem)
  }

  /** Never rejects. */
  async send(body: Uint8Array, spanCount: number, stopped: AbortSignal): Promise<void> {
    const url = this.options.url()
    if (url === undefined) return void (this.dropped.value += spanCount)
    if (this.underWay >= requestsMax) return this.drop(spanCount)
    this.underWay++
    const untilMs = performance.now() + this.options.timeoutMs
    const abort = new AbortController()
    const { signal } = abort
    const timer = setTimeout(() => abort.abort(new Error("it did not answer in time")), this.options.timeoutMs)
    stopped.addEventListener("abort", () => abort.abort(new Error("the node stops")))
    for (let retries = 0; ; retries++) {
      const failure = await this.post(url, body, spanCount, signal)
      if (failure === undefined) break
      const askedMs = failure.pauseMs ?? 0
      const pauseMs = Math.max(askedMs, backoffMs({ firstMs: firstPauseMs, jitter: [0.75, 1.25] }, retries, Math.random()))
      if (failure.pauseMs === undefined || signal.aborted || performance.now() + pauseMs >= untilMs) {
        this.restsUntilMs = performance.now() + Math.min(restMsMax, Math.max(restMs, askedMs))
        this.drop(spanCount, failure.problem)
        break
      }
      await delay(pauseMs, undefined, { signal }).catch(() => undefined)
    }
    clearTimeout(timer)
    this.underWay--
  }

  private async post(url: string, body: Uint8Array, spanCount: number, signal: AbortSignal): Promise<Failure | undefined> {
    try {
      const headers = { ...this.options.headers(url), "content-type": "application/json" }
      const response = await OutgoingHttp.shared.open({ url, method: "POST", headers, body, signal, isRepeatable: false })
      const { count, reason } = await rejectionOf(response)
      if (!isSuccess(response)) {
        const pauseMs = retryable.has(response.status) ? retryAfterMs(response.headers, Date.now()) : undefined
        return { problem: `it answered ${response.status}`, pauseMs }
      }
      const rejected = Math.min(count, spanCount)
      this.exported.value += spanCount - rejected
      if (rejected > 0) this.drop(rejected, `it rejected ${rejected} of ${spanCount} spans: ${reason}`)
      return undefined
    } catch (error) {
      return { problem: problemOf(error), pauseMs: 0 }
    }
  }
}
