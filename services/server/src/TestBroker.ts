/**
 * A broker inside a test's own process: in memory, on a port that is free, gone without a trace.
 *
 * `startTestBroker()` is for plain JavaScript and any test runner, `TestBroker.layer()` for Effect. See docs/how-to/testing.md.
 */
import * as Client from "@effectmq/client/Client"
import type { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { InvalidRewriteRule } from "@effectmq/messaging/topics/core/TopicRewrite"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { makeTestBroker } from "./testing/makeTestBroker.js"
import { registerLocally } from "./embedded/registerLocally.js"
import type { TestBrokerOptions, TestBrokerService } from "./TestBrokerService.js"

export { startTestBroker } from "./Testing.js"
export type { PublishedMessage, RunningTestBroker, TestBrokerOptions, TestBrokerService } from "./TestBrokerService.js"

export class TestBroker extends Context.Service<TestBroker, TestBrokerService>()("@effectmq/server/TestBroker") {}

/** The broker, a `Client` that is connected to it, and the services that `TypedTopic` and `SchemaRegistry` need. */
export type TestBrokerServices = TestBroker | Client.Client | BrokerPublisher | Metadata | Controller | ShardEngines

/** In practice only a port that is taken makes it fail. */
export type TestBrokerError = ListenError | StorageError | InvalidRewriteRule

/** It serves Kafka and AMQP unless the options turn them off. The `Client` logs in as the first of `users`. */
export const layer = (options: TestBrokerOptions = {}): Layer.Layer<TestBrokerServices, TestBrokerError> =>
  Layer.effectContext(
    Effect.gen(function* () {
      const made = makeTestBroker({ kafka: true, amqp: true, ...options }, { initialRebalanceDelayMs: 0 })
      const { context, service } = yield* made
      const [user] = Object.entries(options.users ?? {})
      const client = yield* Client.make({
        ...(service.kafka !== "" && { kafka: service.kafka }),
        ...(service.amqpUrl !== "" && { amqp: new URL(service.amqpUrl).host }),
        ...(user && { login: { username: user[0], password: user[1] } }),
        registry: yield* Effect.provide(registerLocally(defaultTenant), context)
      })
      return context.pipe(Context.add(TestBroker, service), Context.add(Client.Client, client))
    })
  )
