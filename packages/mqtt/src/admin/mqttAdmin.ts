/**
 * MQTT's part in the admin API.
 */
import { wrapHandlers } from "@effectmq/admin/http/dispatch"
import { by, byClientId } from "@effectmq/admin/http/ListOrder"
import { lookThrough } from "@effectmq/admin/http/NamePages"
import type { ProtocolAdmin } from "@effectmq/admin/Protocol"
import type * as Sessions from "@effectmq/schemas/admin/Sessions"
import type * as SlowSubscribers from "@effectmq/schemas/admin/SlowSubscribers"
import { mqttRoutes } from "@effectmq/schemas/admin/routes/mqttRoutes"
import * as Effect from "effect/Effect"
import { type SessionsService, Sessions as SessionsTag } from "./Sessions.js"
import * as SessionsResource from "./SessionsResource.js"
import { shutOutSessions } from "./shutOutSessions.js"
import * as WaitingResource from "./WaitingResource.js"

const byTraffic = by<Sessions.SessionSummary>(({ traffic }) => -(traffic?.messagesIn ?? 0) - (traffic?.messagesOut ?? 0))

/** Sessions looked at in one turn. After a restart, each may have to be rebuilt first. */
const turnMax = 4000

export const mqttAdmin = (sessions: SessionsService): ProtocolAdmin => {
  const all = (tenant: string) => sessions.ofTenant(tenant)?.values() ?? []
  const queued = (tenant: string, add: (clientId: string, messages: number) => void) =>
    lookThrough(all(tenant), turnMax, ({ clientId, outbound }) => {
      add(clientId, outbound.queuedCount)
      return true
    })
  return {
    resources: {
      routes: mqttRoutes,
      handlers: wrapHandlers(
        [...SessionsResource.handlers, ...WaitingResource.handlers],
        Effect.provideService(SessionsTag, sessions)
      ),
      lists: {
        sessions: {
          isOfGroups: true,
          order: (asked) =>
            asked.has("order") ? byTraffic : asked.has("contains") || asked.has("after") ? byClientId : undefined
        },
        disconnects: { isOfGroups: true, order: () => by<Sessions.Disconnect>(({ atMs }) => -atMs), limit: 1 },
        subscriptions: { isOfGroups: true },
        "slow-subscribers": {
          order: () => by<SlowSubscribers.SlowSubscriberSummary>(({ latencyMs }) => -latencyMs),
          limit: Number.POSITIVE_INFINITY
        }
      }
    },
    shutOut: (tenant, trial) => shutOutSessions(all(tenant), trial),
    backlog: (tenant, add) => queued(tenant, (clientId, messages) => add("session", clientId, messages)),
    // Packets, so that the broker's own `$SYS` messages do not count.
    meters: {
      messagesIn: 'effectmq_mqtt_packets_received_total{type="publish"}',
      messagesOut: 'effectmq_mqtt_packets_sent_total{type="publish"}'
    },
    waiting: (_, tenants) =>
      Effect.gen(function* () {
        let waiting = 0
        for (const tenant of tenants) {
          const total = sessions.ofTenant(tenant)?.queuedCount
          if (total !== undefined) waiting += total
          else yield* queued(tenant, (_, messages) => void (waiting += messages))
        }
        return waiting
      }),
    persistentSessions: (tenant) => sessions.ofTenant(tenant)?.persistentCount ?? 0,
    clearTenant: (tenant) => {
      const own = sessions.ofTenant(tenant)
      own?.deleteAll()
    }
  }
}
