/**
 * A work queue: offers jobs, runs them, and decides what happens to a job that fails.
 *
 * Invariant: a job that has not succeeded is acknowledged only after the broker has confirmed its copy, as a retry or as a dead letter.
 */
import crypto from "node:crypto"
import * as JsonCodec from "@effectmq/schemas/record/JsonCodec"
import type { Channel, ConsumeMessage } from "amqplib"
import * as Cause from "effect/Cause"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import type { Codec, SchemaError } from "effect/Schema"
import { type ClientError, Refused } from "../ClientError.js"
import type { Job, OfferOptions, WorkOptions, WorkQueue } from "../WorkQueue.js"
import { sleep } from "../runtime/ClientRuntime.js"
import { encodeAll } from "../runtime/encodeAll.js"
import { inSpanOf, traceHeaders } from "../runtime/traceContext.js"
import type { AmqpConnections } from "./AmqpConnections.js"
import { consume, type Outcome } from "./consume.js"
import { type Destination, deadQueueOf, declareQueue, QueueWriter } from "./QueueWriter.js"
import { retryDelay } from "./retryDelay.js"

const attemptHeader = "effectmq-attempt"
const firstFailureHeader = "effectmq-first-failure-ms"
const undecodableHeader = "effectmq-undecodable-since-ms"
const reasonHeader = "effectmq-reason"
/** The broker sets these for one delivery, so a copy must not carry them. */
const deliveryHeader = /^x-(delay|delivery-count|acquired-count|death|(first|last)-death-\w+)$/

const reasonCharactersMax = 2000
/** The range of `x-delay`: about 49 days. */
const delayMsMax = 2 ** 32 - 1
const undecodableDelayMs = 5000
const interruptedDelayMs = 1000
/** The same as the broker's limit for a job whose workers are lost. */
const interruptedAttemptsMax = 20
/** A job whose retry cannot be stored occupies a handler while it waits. */
const heldMsMax = 5000
const defaultRetry = Schedule.max([Schedule.exponential("1 second"), Schedule.recurs(5)])

const numberOf = ({ properties }: ConsumeMessage, header: string): number | undefined => {
  const value: unknown = properties.headers?.[header]
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0 ? value : undefined
}

const jobOf = (message: ConsumeMessage): Job => ({
  id: message.properties.messageId,
  attempt: (numberOf(message, attemptHeader) ?? 1) + (numberOf(message, "x-delivery-count") ?? 0)
})

export const openQueue = <A, I>(
  amqp: AmqpConnections,
  name: string,
  schema: Codec<A, I>
): Effect.Effect<WorkQueue<A>, ClientError> =>
  Effect.gen(function* () {
    if (name === "") return yield* new Refused({ message: "a queue needs a name" })
    const codec = JsonCodec.make(schema)
    const writer = new QueueWriter(amqp, name)
    const declare = (channel: Channel) => declareQueue(amqp, channel, name)
    yield* writer.declare()

    const offerBatch = (iterable: Iterable<A>, { delay = 0 }: OfferOptions = {}) => {
      const values = Array.from(iterable)
      const delayMs = Math.ceil(Duration.toMillis(delay))
      if (delayMs > delayMsMax) return Effect.fail(new Refused({ message: `a delay may be at most ${delayMsMax} ms` }))
      return Effect.flatMap(traceHeaders, (headers) =>
        Effect.flatMap(encodeAll(codec, values), (payloads) => {
          const properties = () => ({ contentType: "application/json", messageId: crypto.randomUUID(), headers })
          return writer.write(
            delayMs,
            payloads.map((payload) => ({ payload, properties: properties() }))
          )
        })
      )
    }

    /** The job itself takes the way of its refused copy: the broker delivers it again, or makes a dead letter of it. */
    const refused = (id: string | undefined, destination: Destination, reason: string): Effect.Effect<Outcome> =>
      Effect.andThen(
        Effect.annotateLogs(Effect.logError("the copy of a failed job is refused"), { queue: name, id, reason }),
        destination === "dead"
          ? Effect.succeed<Outcome>("reject")
          : Effect.as(sleep(Math.min(destination, heldMsMax)), "retry" as const)
      )

    /** Stores a copy of the job with these headers. While the broker does not take it, the job stays in the queue. */
    const move = ({ content, properties }: ConsumeMessage, destination: Destination, changes: Record<string, unknown>) => {
      const headers = { ...properties.headers, ...changes }
      for (const header of Object.keys(headers)) if (deliveryHeader.test(header)) delete headers[header]
      const { contentType, correlationId, messageId, type } = properties
      return writer
        .write(destination, [{ payload: content, properties: { contentType, correlationId, messageId, type, headers } }])
        .pipe(
          Effect.as("ack" as const),
          Effect.catch(
            ({ _tag, message }): Effect.Effect<Outcome> =>
              _tag === "Unavailable" ? Effect.as(Effect.logWarning(message), "requeue") : refused(messageId, destination, message)
          )
        )
    }

    const deadLetter = (message: ConsumeMessage, fullReason: string) => {
      const { attempt, id } = jobOf(message)
      const reason = fullReason.slice(0, reasonCharactersMax)
      return Effect.andThen(
        Effect.annotateLogs(Effect.logWarning("a job becomes a dead letter"), { queue: name, id, attempt, reason }),
        move(message, "dead", { [attemptHeader]: attempt, [reasonHeader]: reason })
      )
    }

    const postpone = (message: ConsumeMessage, error: SchemaError, timeoutMs: number) => {
      const nowMs = Date.now()
      const knownSinceMs = numberOf(message, undecodableHeader)
      const sinceMs = knownSinceMs ?? nowMs
      const leftMs = sinceMs + timeoutMs - nowMs
      if (leftMs <= 0) return deadLetter(message, `the job does not decode: ${error.message}`)
      const { attempt, id } = jobOf(message)
      const warning = Effect.logWarning("a job does not decode, and waits for a worker that can read it")
      return Effect.andThen(
        knownSinceMs === undefined ? Effect.annotateLogs(warning, { queue: name, id, reason: error.message }) : Effect.void,
        move(message, Math.ceil(Math.min(undecodableDelayMs, leftMs)), { [attemptHeader]: attempt, [undecodableHeader]: sinceMs })
      )
    }

    /**
     * As with `Effect.retry`, a defect is not retried. An interruption is not the job's fault: a handler ends with one when a pool or a fiber
     * that it waits for is shut down.
     */
    const failed = <E, R>(message: ConsumeMessage, cause: Cause.Cause<E>, retry: Schedule.Schedule<unknown, E, never, R>) =>
      Effect.gen(function* () {
        const error = Cause.findErrorOption(cause)
        const nowMs = Date.now()
        const attempts = { count: jobOf(message).attempt, firstFailedAtMs: numberOf(message, firstFailureHeader) ?? nowMs, nowMs }
        let delayMs: number | undefined
        if (Option.isSome(error)) delayMs = yield* retryDelay(retry, error.value, attempts)
        else if (Cause.hasInterruptsOnly(cause) && attempts.count < interruptedAttemptsMax) delayMs = interruptedDelayMs
        if (delayMs === undefined) return yield* deadLetter(message, Cause.pretty(cause))
        const changes = { [attemptHeader]: attempts.count + 1, [firstFailureHeader]: attempts.firstFailedAtMs }
        return yield* move(message, Math.min(delayMsMax, Math.ceil(delayMs)), changes)
      })

    const work = <E, R, R2 = never>(
      handler: (value: A, job: Job) => Effect.Effect<unknown, E, R>,
      options: WorkOptions<E, R2> = {}
    ) => {
      const { retry = defaultRetry, undecodableTimeout = "1 hour", ...handlerOptions } = options
      const spanName = `process ${name}`
      const run = (message: ConsumeMessage, value: A) => {
        const handled = Effect.suspend(() => handler(value, jobOf(message)))
        return Effect.matchCauseEffect(inSpanOf(message.properties.headers?.["traceparent"], spanName, handled), {
          onSuccess: () => Effect.succeed("ack" as const),
          onFailure: (cause) => failed<E, R2>(message, cause, retry)
        })
      }
      const handle = (message: ConsumeMessage) =>
        Effect.matchEffect(codec.decode(message.content), {
          onSuccess: (value) => run(message, value),
          onFailure: (error) => postpone(message, error, Duration.toMillis(undecodableTimeout))
        })
      return consume<ClientError, R | R2>(amqp, { ...handlerOptions, queue: name, declare, handle })
    }

    const workDeadLetters: WorkQueue<A>["workDeadLetters"] = (handler, options) => {
      const handle = (message: ConsumeMessage) =>
        Effect.flatMap(Effect.result(codec.decode(message.content)), (value) => {
          const { headers = {}, messageId: id } = message.properties
          const reason = String(
            headers[reasonHeader] ?? headers["x-last-death-reason"] ?? headers["x-first-death-reason"] ?? "unknown"
          )
          const attempt = numberOf(message, attemptHeader) ?? 1
          return Effect.as(handler({ id, attempt, value, payload: message.content, reason }), "ack" as const)
        })
      return consume(amqp, { ...options, queue: deadQueueOf(name), declare, handle })
    }

    return { name, offer: (value, options) => offerBatch([value], options), offerBatch, work, workDeadLetters }
  })
