/**
 * Publishes and receives raw messages of the default tenant in the process of a broker, without a listener or a login. See docs/how-to/embedding.md.
 */
import { Messaging } from "@effectmq/messaging/Messaging"
import { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { PublishFailed } from "@effectmq/registry/TypedTopic"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import * as Stream from "effect/Stream"
import type { PublishOptions, ReceivedMessage, SubscribeOptions } from "./BrokerTypes.js"
import { LocalSubscription, refusalOf, type SubscriptionFailed } from "./embedded/LocalSubscription.js"
import { publishLocally } from "./embedded/publishLocally.js"

export { SubscriptionFailed } from "./embedded/LocalSubscription.js"

/** Publishes to an MQTT topic, and so also to `amq.topic` and to bound Kafka topics. Interceptors see the message, but rights do not apply. */
export const publish = (
  topic: string,
  payload: string | Uint8Array,
  options: PublishOptions = {}
): Effect.Effect<void, PublishFailed, BrokerPublisher> =>
  Effect.flatMap(BrokerPublisher, (publisher) =>
    awaitCallback<void, PublishFailed>((resume) =>
      publishLocally(publisher, topic, payload, options, (error) =>
        resume(error === undefined ? Effect.void : Effect.fail(error))
      )
    )
  )

/**
 * Subscribes to an MQTT filter until the scope closes. The stream has the retained messages, and then all that are published after this
 * effect. It can be run once. In a cluster it has the messages of all nodes, and fails if its shard group leaves this node.
 */
export const subscribe = (
  filter: string,
  options: SubscribeOptions = {}
): Effect.Effect<Stream.Stream<ReceivedMessage, SubscriptionFailed>, SubscriptionFailed | StorageError, Messaging | Scope> =>
  Effect.gen(function* () {
    yield* refusalOf(filter, options) ?? Effect.void
    const messaging = yield* Messaging
    const space = yield* messaging.space(defaultTenant)
    const run = Effect.runForkWith(yield* Effect.context<never>())
    const subscription = yield* Effect.acquireRelease(
      Effect.sync(() => new LocalSubscription(space, filter, options, (text) => run(Effect.logWarning(text)))),
      (open) => Effect.sync(() => open.close())
    )
    // The shard group may have left while its space was being opened.
    if (!messaging.spaces().includes(space)) subscription.interrupt(Number.POSITIVE_INFINITY)
    yield* Effect.promise(() => subscription.routed())
    return Stream.fromAsyncIterable(subscription, (error) => error as SubscriptionFailed)
  })
