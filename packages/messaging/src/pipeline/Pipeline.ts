/**
 * The one path of a message into the broker: authorize, limit, intercept, route.
 *
 * A protocol checks rights and limits on the form that it has, gives the message to `pass` as a `Draft`, and routes the result. While
 * `isActive` is false it skips the call, and its bytes move untouched.
 *
 * Invariants
 * - What an interceptor changed is checked again as if its publisher had sent it.
 * - An interceptor that fails lets nothing pass.
 * - A diverted message is acknowledged only once its interceptor has stored it.
 * - Tracing refuses nothing, and never alters a valid `traceparent`.
 */
import { formatTraceparent, type SpanContext, traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import { type Attributes, isSampled, Spans, type SpansService } from "@effectmq/metrics/tracing/Spans"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Interceptor from "../Interceptor.js"
import type { Draft, Refusal } from "./Draft.js"
import { PublishTrace } from "./MessageTrace.js"

type Interceptors = ReadonlyArray<Interceptor.Interceptor>
type Log = (level: "info" | "warning" | "error", message: string, fields: Readonly<Record<string, unknown>>) => void

export interface Passage {
  readonly refusal: Refusal | undefined
  /** Of a sampled message that passed: the protocol ends it. */
  readonly trace: PublishTrace | undefined
}

/** Applies to the messages what an interceptor has decided about them. */
export type Decision = Interceptor.Interceptor["intercept"]

/** An interceptor that may need time, as that of `startBroker` does. A pipeline has one at most, and only on a single node. */
export interface WaitingInterceptor extends Interceptor.Interceptor {
  /** It must not change or keep the messages, and neither throws nor rejects. */
  decide(batch: Interceptor.MessageBatch): Decision | Promise<Decision>
}

const passed: Passage = { refusal: undefined, trace: undefined }
const failed: Refusal = { code: "failed", reason: "an interceptor failed" }

const call = (interceptor: Interceptor.Interceptor, batch: Interceptor.MessageBatch): void => {
  const result: unknown = interceptor.intercept(batch)
  if (result === undefined) return
  if (result instanceof Promise) result.catch(() => undefined)
  if (result instanceof Promise || Effect.isEffect(result)) throw new Error("intercept must be synchronous")
}

const wants = (one: Interceptor.Interceptor, source: Interceptor.MessageSource): boolean =>
  (source.isForwarded !== true || one.guardsDestinations === true) &&
  one.isActive?.() !== false &&
  one.appliesTo?.(source) !== false

/** Bytes that contain the names of a message's headers or user properties. undefined: it has none. */
export type RawHeaders = { includes(text: string): boolean } | undefined

const mayHave = (headers: RawHeaders, wanted: string | undefined): boolean =>
  wanted === undefined || headers?.includes(wanted) === true

const isStopped = ({ refusal }: Draft): boolean => refusal !== undefined
const isRefused = ({ refusal }: Draft): boolean => refusal !== undefined && refusal.divert === undefined

export class Pipeline {
  /** Whether a protocol must call `decide` before it passes the messages of clients. */
  readonly mayWait: boolean
  private forKeys: Pipeline | undefined = undefined

  constructor(
    private readonly interceptors: Interceptors,
    readonly spans: SpansService,
    private readonly log: Log,
    private readonly waiting?: WaitingInterceptor,
    private readonly lines = new ClientLines(() => performance.now())
  ) {
    this.mayWait = waiting !== undefined
  }

  /**
   * Returns the pipeline through which exactly these messages then pass without waiting. Until then, the protocol changes no state for
   * them, and holds back the later input of their connection.
   */
  decide(source: Interceptor.MessageSource, messages: ReadonlyArray<Draft>): Pipeline | Promise<Pipeline> {
    const { interceptors, lines, log, spans, waiting } = this
    if (waiting === undefined) return this
    const applying = (intercept: Decision) => {
      const decided = interceptors.map((one) => (one === waiting ? { name: one.name, intercept } : one))
      return new Pipeline(decided, spans, log, undefined, lines)
    }
    const decision = waiting.decide({ ...source, messages })
    return typeof decision === "function" ? applying(decision) : decision.then(applying)
  }

  get isActive(): boolean {
    const { interceptors } = this
    for (let at = 0; at < interceptors.length; at++) if (Interceptor.isActive(interceptors[at])) return true
    return this.spans.isOn
  }

  /** For a message that has passed, under its further keys: without the interceptors that only look for a header. */
  get forOtherKeys(): Pipeline {
    this.forKeys ??= new Pipeline(
      this.interceptors.filter(({ onlyWithHeader }) => onlyWithHeader === undefined),
      this.spans,
      this.log,
      undefined,
      this.lines
    )
    return this.forKeys
  }

  /** `isActive` for one message, without the interceptors that look for a header that it lacks. */
  isActiveFor(headers: RawHeaders): boolean {
    const { interceptors } = this
    for (let at = 0; at < interceptors.length; at++) {
      const one = interceptors[at]
      if (Interceptor.isActive(one) && mayHave(headers, one.onlyWithHeader)) return true
    }
    return this.spans.isOn
  }

  /** Whether any interceptor wants to see such a batch, or these encoded records. One that cannot say fails in `intercept`. */
  applies(source: Interceptor.MessageSource, records?: Buffer): boolean {
    try {
      return this.interceptors.some(
        (one) => wants(one, source) && (records === undefined || mayHave(records, one.onlyWithHeader))
      )
    } catch {
      return true
    }
  }

  /** The most messages that one call of `intercept` should be given. */
  runLengthMax(source: Interceptor.MessageSource): number {
    try {
      return Math.min(...this.interceptors.map((one) => one.runLengthMax?.(source) ?? Number.POSITIVE_INFINITY))
    } catch (error) {
      if (this.lines.take("runLengthMax", source.destination) > 0)
        this.log("error", "runLengthMax of an interceptor failed", { error: String(error) })
      return 1
    }
  }

  /** For one message. Protocols that have batches take its steps themselves. */
  pass(source: Interceptor.MessageSource, draft: Draft, attributes?: Attributes): Passage {
    const parent = this.spans.isOn ? draft.traceParent() : undefined
    const trace = isSampled(this.spans, parent) ? PublishTrace.start(this.spans, source, parent, attributes) : undefined
    const refusal = this.intercept(source, [draft], trace?.span ?? parent)
    if (refusal !== undefined) {
      trace?.end(refusal.code)
      return { refusal, trace: undefined }
    }
    if (trace !== undefined && parent === undefined) this.inject(draft, trace)
    return trace === undefined ? passed : { refusal, trace }
  }

  /**
   * Answers the first refusal; each draft has its own. One with `divert` is answered only if no draft is refused outright.
   * `context` is for the log.
   */
  intercept(source: Interceptor.MessageSource, drafts: ReadonlyArray<Draft>, context?: SpanContext): Refusal | undefined {
    let now = source
    let passing = drafts
    let interceptor: string | undefined
    try {
      for (const one of this.interceptors) {
        interceptor = one.name
        if (!wants(one, now)) continue
        const { cause, clientId, clientProtocol, destination, isForwarded, protocol, tenant, user } = now
        const batch = {
          tenant,
          protocol,
          cause,
          destination,
          clientId,
          user,
          messages: passing,
          ...(clientProtocol && { clientProtocol })
        }
        call(one, isForwarded === true ? { ...batch, isForwarded } : batch)
        if (passing.some(isStopped)) {
          const refusal = passing.find(isRefused)?.refusal
          if (refusal !== undefined) return this.refused(source, refusal, { interceptor }, context)
          for (const draft of passing) if (draft.refusal !== undefined) this.logFailureOf(draft, source, one.name)
          passing = passing.filter((draft) => !isStopped(draft))
          if (passing.length === 0) break
        }
        // Those that guard the new topic must see the message.
        if (source.protocol === "mqtt" && drafts[0].isChanged) now = { ...source, destination: drafts[0].topic }
      }
    } catch (error) {
      return this.refused(source, failed, { interceptor, error: error instanceof Error ? error.stack : String(error) }, context)
    }
    for (const draft of passing) if (draft.isChanged) draft.refusal = draft.check()
    const refusal = passing.find(isStopped)?.refusal
    if (refusal !== undefined) return this.refused(source, refusal, {}, context)
    return passing === drafts ? undefined : drafts.find(isStopped)?.refusal
  }

  private logFailureOf(draft: Draft, source: Interceptor.MessageSource, interceptor: string): void {
    const { code, divert, reason } = draft.refusal as Required<Refusal>
    const logged = (error: unknown): never => {
      this.refused(source, failed, { interceptor, error: `a diverted message was not stored: ${String(error)}` }, undefined)
      throw error
    }
    draft.refusal = { code, reason, divert: () => Promise.try(divert).catch(logged) }
  }

  /** Gives a message that came without a trace context that of its new trace. */
  inject(draft: Draft, { span }: PublishTrace): void {
    if (!draft.hasRoomForTrace()) return
    draft.change({ headers: { [traceparentName]: formatTraceparent(span), tracestate: undefined } })
  }

  private refused(source: Interceptor.MessageSource, refusal: Refusal, more: object, context: SpanContext | undefined): Refusal {
    const { cause, clientId, destination, isForwarded } = source
    const count = this.lines.take(`${isForwarded === true ? "forwarded" : cause} ${refusal.code}`, clientId || destination)
    if (count === 0) return refusal
    const { code, reason, summary = reason } = refusal
    const fields = { ...source, code, reason: summary, ...more, ...(count > 1 && { count }) }
    const traced = context && { traceId: context.traceId, spanId: context.spanId }
    // The publisher of a forwarded message may have been acknowledged already.
    const level = refusal === failed ? "error" : isForwarded === true ? "warning" : "info"
    this.log(level, "a message is refused in the pipeline", { ...fields, ...traced })
    return refusal
  }
}

/** Provides the waiting interceptor, which runs before all others. */
export class Waiting extends Context.Reference("@effectmq/messaging/Pipeline/Waiting", {
  defaultValue: (): WaitingInterceptor | undefined => undefined
}) {}

/** With the interceptors and the `Spans` that were provided. */
export const makePipeline: Effect.Effect<Pipeline> = Effect.gen(function* () {
  const run = Effect.runForkWith(yield* Effect.context<never>())
  const lineOf = { info: Effect.logInfo, warning: Effect.logWarning, error: Effect.logError }
  const log: Log = (level, message, fields) => void run(Effect.annotateLogs(lineOf[level](message), fields))
  const [waiting, others] = [yield* Waiting, yield* Interceptor.all]
  return new Pipeline(waiting === undefined ? others : [waiting, ...others], yield* Spans, log, waiting)
})
