/**
 * Starts two protocols, one after the other, so that the node joins its cluster only when both have their subscriptions again. Other nodes
 * send what it has missed as soon as it joins, and forget the filters that it does not name then.
 */
import { Messaging } from "@effectmq/messaging/Messaging"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"

/** `first` is the one that joins, when its sessions are restored. */
export const joinedTogether = <A, E, R, A2, E2, R2>(first: Layer.Layer<A, E, R>, second: Layer.Layer<A2, E2, R2>) =>
  Layer.scopedContext(
    Effect.gen(function* () {
      const messaging = yield* Messaging
      const { join } = messaging
      const startSecond = yield* Effect.cached(Effect.provide(Layer.build(second), yield* Effect.context<R2 | Scope>()))
      // A failure of the second is reported below.
      const later = join === undefined ? messaging : { ...messaging, join: Effect.ignore(Effect.zipRight(startSecond, join)) }
      const started = yield* Effect.provideService(Layer.build(first), Messaging, later)
      return Context.merge(started, yield* startSecond)
    })
  )
