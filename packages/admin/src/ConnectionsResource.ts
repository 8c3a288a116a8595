/**
 * `/connections`: the clients of Kafka and AMQP that are connected now.
 */
import { AmqpServer } from "@effectmq/amqp/AmqpServer"
import type { ConnectedClient } from "@effectmq/network/ConnectedClient"
import type { ConnectionProtocol, ConnectionSummary } from "@effectmq/schemas/admin/Connections"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { ServerSettings } from "./ServerSettings.js"
import { audited, done, knownTenant, notFound, ok, pathPart, query, tenant } from "./AdminRequest.js"
import { ConsumerGroups } from "./ConsumerGroups.js"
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
    const kafka = Option.getOrUndefined(yield* Effect.serviceOption(ConsumerGroups))
    const amqp = Option.getOrUndefined(yield* Effect.serviceOption(AmqpServer))
    const nodeId = (yield* ServerSettings).atStart.settings["node.id"]
    const named = function* (protocol: ConnectionProtocol, clients: Iterable<ConnectedClient>): Iterable<Connected> {
      for (const client of clients) yield { id: `${protocol}-${nodeId}-${client.id}`, protocol, client }
    }
    return function* (): Iterable<Connected> {
      yield* named("kafka", kafka?.clients?.(tenantId) ?? [])
      yield* named("amqp", amqp?.clients?.(tenantId) ?? [])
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
