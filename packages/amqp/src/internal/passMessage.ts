/**
 * AMQP's publishes and dead letters through the pipeline, while that is active.
 */
import type { Pipeline } from "@effectmq/messaging/Pipeline"
import type { Refusal } from "@effectmq/messaging/pipeline/Draft"
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import type { MessageSource } from "@effectmq/messaging/Interceptor"
import type { AmqpMessage } from "../AmqpMessage.js"
import type { DeadLetter, Publisher } from "../queue/Queue.js"
import { AmqpDraft, type AmqpGuard } from "./AmqpDraft.js"

export interface PassedMessage {
  readonly message: AmqpMessage
  readonly refusal: Refusal | undefined
  readonly trace: PublishTrace | undefined
}

export const passMessage = (
  pipeline: Pipeline,
  message: AmqpMessage,
  from: Omit<MessageSource, "protocol" | "destination">,
  guard: AmqpGuard
): PassedMessage => {
  const draft = new AmqpDraft(message, guard)
  const { refusal, trace } = pipeline.pass({ ...from, protocol: "amqp", destination: message.exchange }, draft, {
    "messaging.rabbitmq.destination.routing_key": message.routingKey,
    "messaging.message.body.size": message.bodySize
  })
  return { message: refusal === undefined ? draft.result() : message, refusal, trace }
}

/** Routes a sampled message by `route`, which answers how many took it. */
export const routeTraced = (
  trace: PublishTrace,
  publisher: Publisher | undefined,
  route: (publisher: Publisher) => number
): number => {
  trace.routing()
  const count = route({
    settled: (tag, accepted, isByRule) => {
      trace.end(accepted ? undefined : "refused")
      publisher?.settled(tag, accepted, isByRule)
    }
  })
  if (count === 0) trace.end(undefined, { "effectmq.matched": 0 })
  else trace.routed()
  return count
}

export type RouteDeadLetter = (letter: DeadLetter, publisher: Publisher | undefined, tag: number) => void

/** A letter that is refused fares as one that no queue takes. Rights to a changed key are the router's, as for every dead letter. */
export const passDeadLetter =
  (pipeline: Pipeline, tenant: string, rewritten: AmqpGuard["rewritten"], route: RouteDeadLetter): RouteDeadLetter =>
  (given, publisher, tag) => {
    if (!pipeline.isActive) return route(given, publisher, tag)
    const from = { tenant, cause: "dead-letter", clientId: "", user: undefined } as const
    const guard = { rewritten, mayUseKey: () => true, bodyBytesMax: Math.max(given.message.bodySize, letterBytesMax) }
    const { message, refusal, trace } = passMessage(pipeline, given.message, from, guard)
    if (refusal !== undefined) return publisher?.settled(tag, false)
    const letter = { ...given, message, routingKeys: [message.routingKey, ...given.routingKeys.slice(1)] }
    if (trace === undefined) return route(letter, publisher, tag)
    routeTraced(trace, publisher, (traced) => {
      route(letter, traced, tag)
      return 1
    })
  }

/** Of a body that an interceptor has changed. */
const letterBytesMax = 16 * 1024 * 1024
