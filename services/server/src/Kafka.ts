/**
 * Kafka as the settings say, and where it listens told to the node.
 */
import * as KafkaServer from "@effectmq/kafka/KafkaServer"
import type { ListenerLimits } from "@effectmq/network/ListenOptions"
import * as Machine from "./Machine.js"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ConsumerGroups } from "@effectmq/admin/ConsumerGroups"
import { kafkaLimits, kafkaListeners } from "./KafkaListeners.js"
import { kafkaOptions } from "./KafkaSettings.js"
import { NodeState } from "@effectmq/admin/NodeState"

/** What may change while the node runs is given as `live`, the listeners are as at start. */
export const layer = (live: Live<Settings>, atStart: Resolved) =>
  Layer.unwrapEffect(
    Effect.gen(function* () {
      const state = yield* NodeState
      const listeners = yield* kafkaListeners(atStart, (yield* Authenticator).open())
      const server = KafkaServer.layer({ kafka: live.map(kafkaOptions), listeners: listeners.map(({ options }) => options) })
      const groups = Layer.effect(ConsumerGroups, KafkaServer.KafkaServer)
      const limits = live.map(kafkaLimits)
      const told = Layer.scopedDiscard(
        Effect.gen(function* () {
          const running = yield* KafkaServer.KafkaServer
          for (const { host, kind, port } of running.listeners) {
            if (host !== "::1") state.listeners.push({ name: `kafka.${kind}`, host, port })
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
      return Layer.merge(groups, told).pipe(Layer.provide(server), Layer.provide(Machine.network))
    })
  )
