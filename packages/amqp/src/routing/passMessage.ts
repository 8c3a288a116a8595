/**
 * AMQP's publishes and dead letters through the pipeline, while that is active.
 */
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Refusal } from "@effectmq/messaging/pipeline/Draft"
import type { PublishTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import type { MessageReach, MessageSource } from "@effectmq/messaging/Interceptor"
import type { GatheringPublisher } from "@effectmq/queues/publishing/Gathering"
import type { DeadLetter, Publisher } from "@effectmq/queues/Queue"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { mayHaveCopies, RoutedMessage } from "./RoutedMessage.js"
import type { Router } from "./Router.js"
import type { Topology } from "./Route.js"
import { AmqpDraft, type AmqpGuard, CopyDraft } from "../messages/AmqpDraft.js"
import { as091 } from "../messages/Formats.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

export interface PassedMessage {
  readonly message: AmqpMessage
  readonly refusal: Refusal | undefined
  readonly trace: PublishTrace | undefined
}

export const reachOf = (
  { router, topology }: { readonly router: Router; readonly topology: Topology },
  message: AmqpMessage,
  routingKey: string
): MessageReach => {
  const exchange = topology.exchange(message.exchange)
  if (exchange === undefined) return { exchanges: [], topics: [] }
  const { exchanges = [exchange], hasForeignTopic, queues } = router.route(exchange, message, routingKey)
  const topics = hasForeignTopic === true ? queues.flatMap(({ foreignTopic, ownTopic }) => foreignTopic ?? ownTopic ?? []) : []
  return { exchanges: exchanges.map(({ name }) => name), topics }
}

/** Accepts a diverted message once it is stored. */
export const divert = (store: () => Promise<unknown>, publisher: Publisher | undefined, tag: number): void =>
  void store().then(
    () => publisher?.settled(tag, true),
    () => publisher?.settled(tag, false)
  )

const copyKeysOf = (message: AmqpMessage): ReadonlyArray<string> =>
  mayHaveCopies(message) ? new RoutedMessage(message, message.routingKey).copyKeys() : []

/** Shows the message as it came to the interceptors under each of its other keys. */
const refusalOfCopies = (
  pipeline: Pipeline,
  source: MessageSource,
  message: AmqpMessage,
  keys: ReadonlyArray<string>,
  guard: AmqpGuard
): Refusal | undefined => {
  if (keys.length === 0) return undefined
  const original = new AmqpDraft(message, guard)
  // A byte of headers costs more than one of the body: each look-up walks them all.
  const unitsPerKey = workUnits.method + (message.bodySize >> 10) + (as091(message).properties.length >> 6)
  for (const key of new Set(keys)) {
    if (key === message.routingKey) continue
    work.units += unitsPerKey
    const refusal = pipeline.intercept(source, [new CopyDraft(original, key, guard)])
    if (refusal !== undefined) return refusal
  }
  return undefined
}

/** Calls `Pipeline.decide` with the drafts that `passMessage` will show for the same arguments. */
export const decideMessage = (...[pipeline, message, from, guard, moreKeys]: Parameters<typeof passMessage>) => {
  const draft = new AmqpDraft(message, guard)
  const keys = [...new Set(moreKeys ?? copyKeysOf(message))].filter((key) => key !== message.routingKey)
  const copies = keys.map((key) => new CopyDraft(draft, key, guard))
  return pipeline.decide({ ...from, protocol: "amqp", destination: message.exchange }, [draft, ...copies])
}

/** `moreKeys`: by which it is routed besides its own. Absent: those in CC and BCC, as the interceptors leave them. */
export const passMessage = (
  pipeline: Pipeline,
  message: AmqpMessage,
  from: Omit<MessageSource, "protocol" | "destination">,
  guard: AmqpGuard,
  moreKeys?: ReadonlyArray<string>
): PassedMessage => {
  const draft = new AmqpDraft(message, guard)
  const source: MessageSource = { ...from, protocol: "amqp", destination: message.exchange }
  const { refusal, trace } = pipeline.pass(source, draft, {
    "messaging.rabbitmq.destination.routing_key": message.routingKey,
    "messaging.message.body.size": message.bodySize
  })
  if (refusal !== undefined) return { message, refusal, trace }
  const result = draft.result()
  const { forOtherKeys } = pipeline
  const ofCopy = forOtherKeys.applies(source)
    ? refusalOfCopies(forOtherKeys, source, message, moreKeys ?? copyKeysOf(result), guard)
    : undefined
  if (ofCopy === undefined) return { message: result, refusal, trace }
  trace?.end(ofCopy.code)
  return { message, refusal: ofCopy, trace: undefined }
}

/** Routes a sampled message by `route`, which answers how many took it. */
export const routeTraced = (
  trace: PublishTrace,
  publisher: GatheringPublisher | undefined,
  route: (publisher: GatheringPublisher) => number
): number => {
  trace.routing()
  const count = route({
    settled: (tag, accepted, isByRule) => {
      trace.end(accepted ? undefined : "refused")
      publisher?.settled(tag, accepted, isByRule)
    },
    refusedByRule: () => publisher?.refusedByRule?.()
  })
  if (count === 0) trace.end(undefined, { "effectmq.matched": 0 })
  else trace.routed()
  return count
}

export type RouteDeadLetter = (letter: DeadLetter, publisher: Publisher | undefined, tag: number) => void

/** A letter that is refused fares as one that no queue takes. Rights to a changed key are the router's, as for every dead letter. */
export const passDeadLetter =
  (
    pipeline: Pipeline,
    tenant: string,
    rewritten: AmqpGuard["rewritten"],
    route: RouteDeadLetter,
    reach?: AmqpGuard["reach"],
    gate?: () => Router["gate"]
  ): RouteDeadLetter =>
  (given, publisher, tag) => {
    if (!pipeline.isActive) return route(given, publisher, tag)
    const from = { tenant, cause: "dead-letter", clientId: "", user: undefined } as const
    const guard = { rewritten, reach, mayUseKey: () => true, bodyBytesMax: Math.max(given.message.bodySize, letterBytesMax) }
    const moreKeys = given.routingKeys.slice(1)
    const decided = pipeline.mayWait ? decideMessage(pipeline, given.message, from, guard, moreKeys) : pipeline
    if (decided instanceof Promise) {
      // The letter stays in its queue meanwhile, also if the virtual host stops.
      return void decided.then((late) => {
        if (gate?.().isStopped === false)
          gate().pass(() => passDeadLetter(late, tenant, rewritten, route, reach)(given, publisher, tag))
      })
    }
    const { message, refusal, trace } = passMessage(decided, given.message, from, guard, moreKeys)
    if (refusal?.divert !== undefined) {
      const settled = (_: number, isStored: boolean): void => {
        // Without this, an at-most-once letter would be dropped as one that has no route.
        if (!isStored && given.progress !== undefined) given.progress.hasFailed = true
        publisher?.settled(tag, isStored)
      }
      return divert(refusal.divert, { settled }, tag)
    }
    if (refusal !== undefined) return publisher?.settled(tag, false)
    const letter = { ...given, message, routingKeys: [message.routingKey, ...moreKeys] }
    if (trace === undefined) return route(letter, publisher, tag)
    routeTraced(trace, publisher, (traced) => {
      route(letter, traced, tag)
      return 1
    })
  }

/** Of a body that an interceptor has changed. */
const letterBytesMax = 16 * 1024 * 1024
