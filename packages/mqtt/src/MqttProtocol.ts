/**
 * MQTT's registration with a node: listeners, settings, sessions and admin resources.
 */
import { define } from "@effectmq/admin/Protocol"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { GivenTime } from "@effectmq/runtime/clock/GivenTime"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import { mqttAdmin } from "./admin/mqttAdmin.js"
import { mergedSessions, Sessions, type SessionsService } from "./admin/Sessions.js"
import { furtherListeners } from "./server/FurtherListeners.js"
import { listenerLimits, mqttListeners } from "./server/MqttListeners.js"
import { mqttOptions, sessionStoreOptions } from "./server/MqttSettings.js"
import { redirectableClients } from "./cluster/redirectableClients.js"
import * as MqttServer from "./MqttServer.js"
import * as SessionStore from "./SessionStore.js"

export { mqttOptions }

export const registration = define({
  name: "mqtt",
  title: "MQTT",
  url: (kind, address, settings) =>
    kind === "ws" || kind === "wss"
      ? `${kind}://${address}${settings["mqtt.ws.path"]}`
      : `${kind === "tls" ? "mqtts" : kind === "quic" ? "mqtt-quic" : "mqtt"}://${address}`,
  listeners: (atStart, open) =>
    Result.map(mqttListeners(atStart.settings, open), (named) => [
      ...named.map(({ options }) => options),
      ...furtherListeners(atStart, named)
    ]),
  limits: listenerLimits,
  memoryBytes: (settings) => settings["mqtt.unfinishedPackets.bytesMax"],
  subscriptions: "joins",
  start: (live, listeners) =>
    Effect.gen(function* () {
      const time = yield* GivenTime
      const context = yield* MqttServer.layerStrict({
        ...(time && { time }),
        mqtt: live.map(mqttOptions),
        listeners: listeners.filter((one) => one.kind !== "quic"),
        quicListeners: listeners.filter((one) => one.kind === "quic")
      }).pipe(Layer.provide(SessionStore.layer(live.map(sessionStoreOptions), time)), Layer.build)
      const server = Context.get(context, MqttServer.MqttServer)
      const balancer = (yield* ClusterContext).groups?.balancer
      if (balancer !== undefined && server.listeners.length > 0)
        yield* balancer.registerClients(redirectableClients(server.listeners, () => server.allRegistries(), live))
      const sessions: SessionsService = {
        ofTenant: (tenant) => mergedSessions(server.registries(tenant)),
        recentDisconnect: (tenant, clientId) => server.recentDisconnect(tenant, clientId),
        slowSubscribers: (tenant) => server.slowSubscribers(tenant)
      }
      return { context: Context.add(context, Sessions, sessions), listeners: server.listeners, admin: mqttAdmin(sessions) }
    })
})
