/**
 * MQTT as the settings say: its listeners, its sessions for the admin API, and where it listens told to the node.
 */
import { mergedSessions } from "@effectmq/admin/Sessions"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as MqttServer from "@effectmq/mqtt/MqttServer"
import * as SessionStore from "@effectmq/mqtt/SessionStore"
import type { ListenerLimits } from "@effectmq/network/ListenOptions"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Sessions } from "@effectmq/admin/Sessions"
import { furtherListeners } from "./FurtherListeners.js"
import { listenerLimits, mqttListeners } from "./MqttListeners.js"
import { mqttOptions, sessionStoreOptions } from "./MqttSettings.js"
import { NodeState } from "@effectmq/admin/NodeState"
import * as OtherProcesses from "./OtherProcesses.js"

/** What the admin API sees of it. */
const sessions = Layer.effect(
  Sessions,
  Effect.map(MqttServer.MqttServer, (server) => ({
    ofTenant: (tenant) => mergedSessions(server.registries?.(tenant) ?? []),
    slowSubscribers: (tenant) => server.slowSubscribers(tenant)
  }))
)

/** What may change while the node runs is given as `live`, the listeners are as at start. */
export const layer = (live: Live<Settings>, atStart: Resolved) =>
  Layer.unwrapEffect(
    Effect.gen(function* () {
      const settings = live.current
      const state = yield* NodeState
      const authenticator = yield* Authenticator
      const open = authenticator.open()
      const listeners = yield* mqttListeners(settings, open)
      state.authentication = () => (authenticator.open() ? "open" : settings["auth.allowAnonymous"] ? "anonymous" : "users")
      const opened = [...listeners.map(({ options }) => options), ...furtherListeners(atStart, listeners)]
      const server = MqttServer.layer({ mqtt: live.map(mqttOptions), listeners: opened })
      const limits = live.map(listenerLimits)
      const told = Layer.scopedDiscard(
        Effect.gen(function* () {
          const running = yield* MqttServer.MqttServer
          for (const { host, kind, port } of running.listeners) {
            // Beside the one of IPv4 it tells nobody anything new.
            const name = `mqtt.${kind}`
            const isKnown = state.listeners.some((other) => other.name === name && other.port === port)
            if (!isKnown) state.listeners.push({ name, host, port })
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
      return Layer.merge(sessions, told).pipe(
        Layer.provide(server),
        Layer.provide(SessionStore.layer(live.map(sessionStoreOptions))),
        Layer.provide(OtherProcesses.layerNetwork)
      )
    })
  )
