/**
 * Sends batches of spans to the collector.
 *
 * Invariants
 * - At most `requestsMax` batches are under way, each for `timeoutMs` at most. A batch beyond that, or one that fails, is dropped.
 * - Nobody waits for the collector. After a failure no span is started for a moment, so that one that is down costs little.
 */
import type { Counter } from "../Meters.js"

const requestsMax = 8
const restMs = 1000
const warningEveryMs = 60_000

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

const problemOf = (error: unknown): string =>
  error instanceof Error ? (error.cause instanceof Error ? error.cause.message : error.message) : String(error)

export class Collector {
  readonly dropped: Counter
  private readonly exported: Counter
  private underWay = 0
  private failedAtMs = Number.NEGATIVE_INFINITY
  private warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(private readonly options: CollectorOptions) {
    this.exported = options.counters.exported
    this.dropped = options.counters.dropped
  }

  hasRoom(): boolean {
    return this.underWay < requestsMax && performance.now() - this.failedAtMs > restMs
  }

  /** Never rejects. */
  async send(body: Uint8Array, spanCount: number, stopped: AbortSignal): Promise<void> {
    const url = this.options.url()
    if (url === undefined || this.underWay >= requestsMax) {
      this.dropped.value += spanCount
      return
    }
    this.underWay++
    const abort = new AbortController()
    const timer = setTimeout(() => abort.abort(new Error("it did not answer in time")), this.options.timeoutMs)
    stopped.addEventListener("abort", () => abort.abort(new Error("the node stops")))
    try {
      const headers = { ...this.options.headers(url), "content-type": "application/json" }
      // A redirect would take the headers, which hold secrets, elsewhere.
      const response = await fetch(url, { method: "POST", headers, body, redirect: "error", signal: abort.signal })
      await response.body?.cancel()
      if (!response.ok) throw new Error(`it answered ${response.status}`)
      this.exported.value += spanCount
    } catch (error) {
      this.failed(spanCount, problemOf(error))
    } finally {
      clearTimeout(timer)
      this.underWay--
    }
  }

  private failed(spanCount: number, problem: string): void {
    this.dropped.value += spanCount
    this.failedAtMs = performance.now()
    if (this.failedAtMs - this.warnedAtMs < warningEveryMs) return
    this.warnedAtMs = this.failedAtMs
    this.options.warn(problem)
  }
}
