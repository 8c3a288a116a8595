/**
 * Request and reply over a queue and AMQP's direct reply-to.
 *
 * A request is the JSON of its `Schema`. A reply is `{"_tag": "Success", "value"}`, `{"_tag": "Failure", "error"}` or
 * `{"_tag": "Defect", "message"}`, with the request's correlation id.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as JsonCodec from "@effectmq/schemas/record/JsonCodec"
import type { Channel, ConfirmChannel, ConsumeMessage, Options } from "amqplib"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { type ClientError, Refused, RequestFailed, Unavailable } from "../ClientError.js"
import type { Endpoint, EndpointSchemas } from "../Endpoint.js"
import { timerMsOf } from "../runtime/ClientRuntime.js"
import { Reopening } from "../runtime/Reopening.js"
import { inSpanOf, traceHeaders } from "../runtime/traceContext.js"
import { type AmqpConnections, classifyAmqp, onChannelEnd } from "./AmqpConnections.js"
import { consume } from "./consume.js"

const replyTo = "amq.rabbitmq.reply-to"
const contentType = "application/json"

/** A channel, and the calls that wait for their replies on it. */
class Caller {
  private readonly waiting = new Map<string, (result: Effect.Effect<Buffer, ClientError>) => void>()
  private calls = 0

  constructor(
    private readonly channel: ConfirmChannel,
    private readonly queue: string
  ) {}

  received({ content, properties }: ConsumeMessage): void {
    this.waiting.get(properties.correlationId)?.(Effect.succeed(content))
  }

  failAll(reason: Error): void {
    for (const answer of this.waiting.values()) answer(Effect.fail(classifyAmqp(reason)))
  }

  call(payload: Buffer, headers: Options.Publish["headers"], timeoutMs: number): Effect.Effect<Buffer, ClientError> {
    return awaitCallback((resume) => {
      const correlationId = String(++this.calls)
      const forget = () => {
        clearTimeout(timer)
        this.waiting.delete(correlationId)
      }
      const answer = (result: Effect.Effect<Buffer, ClientError>) => {
        forget()
        resume(result)
      }
      const fail = (cause: unknown) => answer(Effect.fail(classifyAmqp(cause)))
      const timer = setTimeout(() => fail(new Unavailable({ message: `${this.queue} has not replied in time` })), timeoutMs)
      this.waiting.set(correlationId, answer)
      try {
        const options = { contentType, correlationId, replyTo, headers, expiration: timeoutMs, mandatory: true }
        this.channel.sendToQueue(this.queue, payload, options, (error) => error && fail(error))
      } catch (error) {
        fail(error)
      }
      return Effect.sync(forget)
    })
  }

  close(): Promise<void> {
    return this.channel.close()
  }
}

export const openEndpoint = <Request, RequestJson, Success, SuccessJson, Failure, FailureJson>(
  amqp: AmqpConnections,
  name: string,
  schemas: EndpointSchemas<Request, RequestJson, Success, SuccessJson, Failure, FailureJson>
): Effect.Effect<Endpoint<Request, Success, Failure>, ClientError> =>
  Effect.gen(function* () {
    if (name === "") return yield* new Refused({ message: "an endpoint needs a name" })
    const { runtime } = amqp
    const requests = JsonCodec.make(schemas.request)
    const replies = JsonCodec.make(
      Schema.Union([
        Schema.TaggedStruct("Success", { value: schemas.success }),
        Schema.TaggedStruct("Failure", {
          error: schemas.failure ?? (Schema.Never as unknown as Schema.Codec<Failure, FailureJson>)
        }),
        Schema.TaggedStruct("Defect", { message: Schema.String })
      ])
    )
    const declare = (channel: Channel) => channel.assertQueue(name, { arguments: { "x-queue-type": "classic" } })

    const open = async (discard: () => void) => {
      const channel = await amqp.channel()
      const caller = new Caller(channel, name)
      onChannelEnd(channel, (reason) => {
        discard()
        caller.failAll(reason)
      })
      // The queue was deleted. The next channel declares it again.
      channel.on("return", discard)
      await declare(channel)
      await channel.consume(replyTo, (message) => (message === null ? discard() : caller.received(message)), { noAck: true })
      return caller
    }
    const callers = new Reopening(open, (caller) => caller.close())
    const connected = (timeoutMs: number) => runtime.retrying(`reach ${name}`, classifyAmqp, () => callers.get(), timeoutMs)
    yield* connected(runtime.timeoutMs)

    const call: Endpoint<Request, Success, Failure>["call"] = (request, { timeout = runtime.timeoutMs } = {}) =>
      Effect.gen(function* () {
        const payload = yield* requests.encode(request)
        const deadlineMs = Date.now() + timerMsOf(timeout)
        const caller = yield* connected(timerMsOf(timeout))
        const answer = yield* caller.call(payload, yield* traceHeaders, Math.max(1, deadlineMs - Date.now()))
        const reply = yield* replies.decode(answer)
        if (reply._tag === "Success") return reply.value
        return yield* Effect.fail(reply._tag === "Failure" ? reply.error : new RequestFailed({ message: reply.message }))
      })

    const serve: Endpoint<Request, Success, Failure>["serve"] = (handler, options) => {
      const spanName = `serve ${name}`
      const defect = (message: string) => Effect.orDie(replies.encode({ _tag: "Defect", message }))
      const replyOf = ({ content, properties }: ConsumeMessage) =>
        Effect.matchEffect(requests.decode(content), {
          onFailure: (error) => defect(`${name} cannot decode the request: ${error.message}`),
          onSuccess: (request) =>
            Effect.matchEffect(inSpanOf(properties.headers?.["traceparent"], spanName, handler(request)), {
              onSuccess: (value) => replies.encode({ _tag: "Success", value }),
              onFailure: (error) => replies.encode({ _tag: "Failure", error })
            })
        }).pipe(
          // The cause stays in the server's log: it may hold details that callers should not see.
          Effect.catchCause((cause) =>
            Effect.andThen(Effect.logError(`the handler of ${name} has died`, cause), defect(`the handler of ${name} has died`))
          )
        )
      const handle = (message: ConsumeMessage, channel: Channel) =>
        Effect.flatMap(replyOf(message), (reply) => {
          const { correlationId, replyTo: address } = message.properties
          const sent = Effect.try(
            () => address === undefined || channel.sendToQueue(address, reply, { contentType, correlationId })
          )
          return Effect.match(sent, { onSuccess: () => "ack" as const, onFailure: () => "requeue" as const })
        })
      return consume(amqp, { ...options, queue: name, declare, handle })
    }

    return { name, call, serve }
  })
