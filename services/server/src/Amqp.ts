/**
 * AMQP as the settings say, and where it listens told to the node.
 */
import * as AmqpServer from "@effectmq/amqp/AmqpServer"
import * as MetadataDefinitions from "@effectmq/amqp/MetadataDefinitions"
import * as Queues from "@effectmq/amqp/Queues"
import type { ListenerLimits } from "@effectmq/network/ListenOptions"
import * as Machine from "./Machine.js"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { amqpLimits, amqpListeners } from "./AmqpListeners.js"
import { amqpOptions } from "./AmqpSettings.js"
import { NodeState } from "@effectmq/admin/NodeState"

/** What may change while the node runs is given as `live`, the listeners are as at start. */
export const layer = (live: Live<Settings>, atStart: Resolved) =>
  Layer.unwrapEffect(
    Effect.gen(function* () {
      const state = yield* NodeState
      const listeners = yield* amqpListeners(atStart, (yield* Authenticator).open())
      const server = AmqpServer.layer({ amqp: live.map(amqpOptions), listeners: listeners.map(({ options }) => options) })
      const limits = live.map(amqpLimits)
      const told = Layer.scopedDiscard(
        Effect.gen(function* () {
          const running = yield* AmqpServer.AmqpServer
          for (const { host, kind, port } of running.listeners) {
            if (host !== "::1") state.listeners.push({ name: `amqp.${kind}`, host, port })
          }
          state.certificates?.push(...running.listeners.map((listener) => listener.reloadCertificates))
          const configure = (now: ListenerLimits) => {
            for (const listener of running.listeners) listener.configure(now)
          }
          const stop = limits.onChange(configure)
          yield* Effect.addFinalizer(() => Effect.sync(stop))
          configure(limits.current)
        })
      )
      return told.pipe(
        Layer.provideMerge(server),
        Layer.provide(
          Layer.mergeAll(
            Machine.network,
            MetadataDefinitions.layer,
            Queues.layer({ durability: live.map((now) => now["amqp.queues.durability"]) })
          )
        )
      )
    })
  )
