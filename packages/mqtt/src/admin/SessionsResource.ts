/**
 * `/sessions`, `/disconnects`, `/subscriptions` and `/slow-subscribers`: MQTT sessions, connected or not, what they subscribe to, what is on
 * its way to them, and what went wrong.
 */
import { checkConsent, lossBeyond } from "@effectmq/admin/callers/checkConsent"
import type { CountedLossQuery } from "@effectmq/schemas/admin/Queries"
import { handle } from "@effectmq/admin/http/handle"
import type { InflightMessage, SessionSummary, SessionView, SubscriptionSummary } from "@effectmq/schemas/admin/Sessions"
import { mqttRoutes } from "@effectmq/schemas/admin/routes/mqttRoutes"
import { RecentErrors } from "@effectmq/security/RecentErrors"
import * as Effect from "effect/Effect"
import {
  AdminError,
  audited,
  done,
  knownTenant,
  notFound,
  ok,
  tenant,
  tenantCreatedAtMs
} from "@effectmq/admin/http/AdminRequest"
import { finds, firstOf, isPaged, pageOf } from "@effectmq/admin/http/NamePages"
import { ratesOf } from "@effectmq/admin/monitoring/Rates"
import { UnloadedMessage } from "../sessions/core/outbound/UnloadedMessage.js"
import type { InflightFacts, SessionFacts, SubscriptionFacts, TenantSessions } from "./Sessions.js"
import { Sessions } from "./Sessions.js"

/** Of one session's messages in flight. */
const inflightShownMax = 100

const versionNames: Readonly<Record<number, string>> = { 3: "3.1", 4: "3.1.1", 5: "5.0" }

const none: TenantSessions = {
  persistentCount: 0,
  get: () => undefined,
  values: () => new Map<string, SessionFacts>().values(),
  kick: () => false,
  clear: () => undefined,
  waitingFor: () => undefined,
  lastDisconnectOf: () => undefined,
  delete: () => false,
  deleteAll: () => {}
}

export const sessionsOf = (tenantId: string) =>
  Effect.andThen(
    knownTenant(tenantId),
    Effect.map(Sessions, (sessions) => sessions.ofTenant(tenantId) ?? none)
  )

const trafficOf = ({ client }: SessionFacts) => {
  if (client?.messagesIn === undefined) return {}
  const { bytesIn = 0, bytesOut = 0, messagesIn, messagesOut = 0 } = client
  const traffic = { messagesIn, bytesIn, messagesOut, bytesOut }
  return { traffic, rates: ratesOf(client, traffic, performance.now()) }
}

/** Sorts before those of clients with fewer messages. */
const trafficRank = ({ client }: SessionFacts): string =>
  String(Number.MAX_SAFE_INTEGER - (client?.messagesIn ?? 0) - (client?.messagesOut ?? 0))

const summaryOf = (tenantId: string, session: SessionFacts): SessionSummary => {
  const connected = session.client !== undefined
  return {
    tenant: tenantId,
    clientId: session.clientId,
    user: session.user ?? null,
    connected,
    address: connected ? session.address : null,
    protocolVersion: versionNames[session.version] ?? String(session.version),
    expirySeconds: session.expirySeconds,
    subscriptions: session.subscriptionCount,
    inflight: session.outbound.inflightCount,
    queued: session.outbound.queuedCount,
    dropped: session.droppedCount ?? 0,
    refused: session.refusedCount ?? 0,
    ...trafficOf(session),
    sinceMs: (connected ? session.connectedAtMs : session.disconnectedAtMs) || null
  }
}

const subscriptionOf = (clientId: string, filter: string, { subscription }: SubscriptionFacts): SubscriptionSummary => ({
  clientId,
  filter,
  qos: subscription.qos,
  noLocal: subscription.noLocal,
  retainAsPublished: subscription.retainAsPublished,
  subscriptionId: subscription.subscriptionId ?? null
})

const subscriptionsOf = (session: SessionFacts): ReadonlyArray<SubscriptionSummary> =>
  [...session.subscriptions].map(([filter, facts]) => subscriptionOf(session.clientId, filter, facts))

const stateOf = ({ state }: InflightFacts): InflightMessage["state"] =>
  state === "sent" ? "sent" : state === "releasing" || state === "released" ? "received" : "unsent"

const payloadBytesOf = ({ message }: InflightFacts): number => {
  if (message === undefined) return 0
  return message instanceof UnloadedMessage ? message.payloadBytes : message.payloadEnd - message.payloadStart
}

const inflightOf = (session: SessionFacts): ReadonlyArray<InflightMessage> =>
  session.outbound
    .inOrder()
    .slice(0, inflightShownMax)
    .map((delivery) => {
      const { dup, message, packetId, qos } = delivery
      return {
        packetId,
        qos,
        topic: message?.topic ?? null,
        payloadBytes: payloadBytesOf(delivery),
        state: stateOf(delivery),
        duplicate: dup,
        publishedAtMs: message?.publishedAtMs ?? null
      }
    })

const listSessions = handle(mqttRoutes, "GET /sessions", function* (request) {
  const wished = yield* request.query()
  const { connected, limit, prefix } = wished
  const sessions = (yield* sessionsOf(wished.tenant)).values()
  const isWanted = ({ client, clientId }: SessionFacts) =>
    clientId.startsWith(prefix) && (connected === undefined || (connected === "true") === (client !== undefined))
  const has = finds(wished.contains ?? "")
  const isBusy = (session: SessionFacts) => session.client !== undefined && has(session.clientId) && isWanted(session)
  const { items, more } =
    wished.order === "traffic"
      ? yield* pageOf(sessions, trafficRank, { limit }, isBusy)
      : isPaged(wished)
        ? yield* pageOf(sessions, ({ clientId }) => clientId, wished, isWanted)
        : yield* firstOf(sessions, isWanted, limit)
  return ok({ sessions: items.map((session) => summaryOf(wished.tenant, session)), more })
})

const unknown = (clientId: string) => notFound(`there is no session of ${clientId}`)

const showSession = handle(mqttRoutes, "GET /sessions/:clientId", function* (request) {
  const tenantId = yield* tenant
  const { clientId } = request.params
  const sessions = yield* sessionsOf(tenantId)
  const session = sessions.get(clientId)
  if (session === undefined) return yield* Effect.fail(unknown(clientId))
  const view: SessionView = {
    ...summaryOf(tenantId, session),
    lastDisconnect: sessions.lastDisconnectOf(clientId),
    subscriptionList: subscriptionsOf(session),
    inflightList: inflightOf(session),
    errors: (yield* RecentErrors).of(tenantId, clientId)
  }
  return ok(view)
})

const listDisconnects = handle(mqttRoutes, "GET /disconnects", function* (request) {
  const { clientId, tenant: tenantId } = yield* request.query()
  const ofSession = (yield* sessionsOf(tenantId)).lastDisconnectOf(clientId)
  const recent = (yield* Sessions).recentDisconnect(tenantId, clientId)
  // An older one is of a deleted tenant with the same name.
  const sinceMs = ofSession?.atMs ?? (yield* tenantCreatedAtMs(tenantId))
  const last = recent !== undefined && recent.atMs >= sinceMs ? recent : ofSession
  return ok({ disconnects: last === undefined ? [] : [last] })
})

const kickSession = handle(mqttRoutes, "POST /sessions/:clientId/kick", function* (request) {
  const tenantId = yield* tenant
  const sessions = yield* sessionsOf(tenantId)
  const { clientId } = request.params
  if (sessions.get(clientId) === undefined) return yield* Effect.fail(unknown(clientId))
  if (!sessions.kick(clientId)) {
    return yield* Effect.fail(new AdminError({ status: 409, error: "NotConnected", message: `${clientId} is not connected` }))
  }
  yield* audited(tenantId, "session-kick", clientId)
  return done
})

/** An unknown session is left to the caller, whose 404 passes the request on to the other nodes. */
const checkCount = (query: typeof CountedLossQuery.Type, session: SessionFacts | undefined) => {
  if (session === undefined) return Effect.void
  const count = session.outbound.queuedCount + session.outbound.inflightCount
  return checkConsent(query, Effect.succeed(lossBeyond(query.confirmed, count, `The session of ${session.clientId}`, "message")))
}

const clearSession = handle(mqttRoutes, "POST /sessions/:clientId/clear", function* (request) {
  const query = yield* request.query()
  const tenantId = yield* knownTenant(query.tenant)
  const sessions = yield* sessionsOf(tenantId)
  const { clientId } = request.params
  yield* checkCount(query, sessions.get(clientId))
  const messages = sessions.clear(clientId)
  if (messages === undefined) return yield* Effect.fail(unknown(clientId))
  yield* audited(tenantId, "session-clear", clientId, `${messages} messages`)
  return ok({ messages })
})

const deleteSession = handle(mqttRoutes, "DELETE /sessions/:clientId", function* (request) {
  const query = yield* request.query()
  const tenantId = yield* knownTenant(query.tenant)
  const sessions = yield* sessionsOf(tenantId)
  const { clientId } = request.params
  yield* checkCount(query, sessions.get(clientId))
  if (!sessions.delete(clientId)) return yield* Effect.fail(unknown(clientId))
  yield* audited(tenantId, "session-delete", clientId)
  return done
})

const listSubscriptions = handle(mqttRoutes, "GET /subscriptions", function* (request) {
  const wished = yield* request.query()
  const sessions = yield* sessionsOf(wished.tenant)
  const among = function* () {
    if (wished.clientId === undefined) yield* sessions.values()
    else {
      const session = sessions.get(wished.clientId)
      if (session !== undefined) yield session
    }
  }
  const all = function* () {
    for (const { clientId, subscriptions } of among()) {
      for (const [filter, facts] of subscriptions) yield { clientId, filter, facts }
    }
  }
  const has = finds(wished.contains ?? "")
  const isWanted = ({ clientId, filter }: { readonly clientId: string; readonly filter: string }) =>
    (wished.filter === undefined || wished.filter === filter) && (has(filter) || has(clientId))
  const { items, more } = yield* firstOf(all(), isWanted, wished.limit)
  return ok({ subscriptions: items.map(({ clientId, facts, filter }) => subscriptionOf(clientId, filter, facts)), more })
})

const listSlowSubscribers = handle(mqttRoutes, "GET /slow-subscribers", function* () {
  return ok((yield* Sessions).slowSubscribers(yield* tenant))
})

export const handlers = [
  listSessions,
  showSession,
  listDisconnects,
  kickSession,
  clearSession,
  deleteSession,
  listSubscriptions,
  listSlowSubscribers
]
