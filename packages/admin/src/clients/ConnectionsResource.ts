/**
 * `/connections`: the clients that are connected now, of the protocols that list theirs.
 */
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import {
  CloseConnectionBody,
  closeReasonBytesMax,
  type ConnectionProtocol,
  type ConnectionSummary
} from "@effectmq/schemas/admin/Connections"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import * as Effect from "effect/Effect"
import { ServerSettings } from "../ServerSettings.js"
import { audited, badRequest, body, done, knownTenant, notFound, ok, tenant } from "../http/AdminRequest.js"
import { ServedProtocols } from "../Protocol.js"
import { firstOf } from "../http/NamePages.js"
import { handle } from "../http/handle.js"

export interface Connected {
  readonly id: string
  readonly protocol: ConnectionProtocol
  readonly client: ConnectedClient
}

/** Those of one tenant on this node. */
export const connectedTo = (tenantId: string) =>
  Effect.gen(function* () {
    const served = yield* ServedProtocols
    const nodeId = (yield* ServerSettings).atStart.settings["node.id"]
    return function* (): Iterable<Connected> {
      for (const [protocol, admin] of served) {
        for (const client of admin.clients?.(tenantId) ?? []) yield { id: `${protocol}-${nodeId}-${client.id}`, protocol, client }
      }
    }
  })

const summaryOf = ({ client, id, protocol }: Connected): ConnectionSummary => ({
  id,
  protocol,
  clientId: client.clientId,
  user: client.user ?? null,
  address: client.address,
  sinceMs: client.sinceMs
})

const listConnections = handle(coreRoutes, "GET /connections", function* (request) {
  const { contains = "", limit, protocol, tenant: tenantId } = yield* request.query()
  yield* knownTenant(tenantId)
  // Another node may serve what this one does not.
  const served = [...(yield* ServedProtocols)].flatMap(([name, { clients }]) => (clients === undefined ? [] : [name]))
  const known = new Set<string>([...listenerProtocols, ...served])
  if (protocol !== undefined && !known.has(protocol) && !(yield* ServedProtocols).has(protocol)) {
    const names = [...known].filter((name) => name !== "mqtt").join(", ")
    return yield* badRequest(`protocol: expected one of ${names}; MQTT clients are listed under /sessions`)
  }
  const connected = yield* connectedTo(tenantId)
  const sought = contains.toLowerCase()
  const isWanted = (one: Connected) =>
    (protocol === undefined || one.protocol === protocol) && one.client.clientId.toLowerCase().includes(sought)
  const { items, more } = yield* firstOf(connected(), isWanted, limit)
  return ok({ connections: items.map(summaryOf), more })
})

/** The reason in the request's body. */
export const closeReason = Effect.map(
  body(CloseConnectionBody),
  ({ reason = "" }) =>
    reason.slice(0, new TextEncoder().encodeInto(reason, new Uint8Array(closeReasonBytesMax)).read) || undefined
)

export const closeConnection = (tenantId: string, client: ConnectedClient, reason: string | undefined) =>
  Effect.suspend(() => {
    client.end(reason)
    return Effect.as(audited(tenantId, "connection-end", client.clientId, reason), done)
  })

const endConnection = handle(coreRoutes, "DELETE /connections/:id", function* (request) {
  const tenantId = yield* tenant
  const [id, reason] = [request.params.id, yield* closeReason]
  const connected = yield* connectedTo(tenantId)
  for (const one of connected()) {
    if (one.id === id) return yield* closeConnection(tenantId, one.client, reason)
  }
  return yield* Effect.fail(notFound(`there is no connection ${id}`))
})

export const handlers = [listConnections, endConnection]
