/**
 * `/connections`: the clients that are connected now, of the protocols that list theirs.
 */
import type { ConnectedClient } from "@effectmq/network/ConnectedClient"
import type { ConnectionProtocol, ConnectionSummary } from "@effectmq/schemas/admin/Connections"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Effect from "effect/Effect"
import { ServerSettings } from "./ServerSettings.js"
import { audited, badRequest, done, knownTenant, notFound, ok, pathPart, query, tenant } from "./AdminRequest.js"
import { ServedProtocols } from "./Protocol.js"
import { firstOf } from "./NamePages.js"
import { ConnectionsQuery } from "./Queries.js"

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

const listConnections = Effect.gen(function* () {
  const { contains = "", limit, protocol, tenant: tenantId } = yield* query(ConnectionsQuery)
  yield* knownTenant(tenantId)
  // Another node may serve what this one does not.
  const known = new Set<string>([...listenerProtocols, ...(yield* ServedProtocols).keys()])
  if (protocol !== undefined && !known.has(protocol))
    return yield* badRequest(`protocol: expected one of ${[...known].join(", ")}`)
  const connected = yield* connectedTo(tenantId)
  const sought = contains.toLowerCase()
  const isWanted = (one: Connected) =>
    (protocol === undefined || one.protocol === protocol) && one.client.clientId.toLowerCase().includes(sought)
  const { items, more } = yield* firstOf(connected(), isWanted, limit)
  return ok({ connections: items.map(summaryOf), more })
})

const endConnection = Effect.gen(function* () {
  const tenantId = yield* tenant
  const id = yield* pathPart("id")
  const connected = yield* connectedTo(tenantId)
  for (const one of connected()) {
    if (one.id !== id) continue
    one.client.end()
    yield* audited(tenantId, "connection-end", one.client.clientId)
    return done
  }
  return yield* Effect.fail(notFound(`there is no connection ${id}`))
})

export const router = HttpRouter.empty.pipe(
  HttpRouter.get("/connections", listConnections),
  HttpRouter.del("/connections/:id", endConnection)
)
