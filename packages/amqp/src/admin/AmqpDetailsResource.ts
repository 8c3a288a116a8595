/**
 * `/amqp/details`: queues and exchanges with the policies that apply, and rates. `/amqp-connections`: connections, channels and consumers.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import { knownTenant, ok, pathPart, query, tenant } from "@effectmq/admin/AdminRequest"
import { lookThrough, pageOf } from "@effectmq/admin/NamePages"
import { NamesQuery } from "@effectmq/admin/Queries"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import type { AmqpConnectionSummary, AmqpExchangeDetails, AmqpQueueDetails } from "@effectmq/schemas/admin/AmqpDetails"
import * as Effect from "effect/Effect"
import { AmqpServer } from "../AmqpServer.js"
import { tableToJson } from "../codec/JsonTable.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { policyFor } from "../exchanges/Policies.js"
import type { HostedQueue } from "../exchanges/Topology.js"
import type { VirtualHost } from "../exchanges/VirtualHost.js"
import { noFlow, ratesOf } from "../internal/queueRates.js"
import { attempt, hostOf } from "./AmqpHost.js"
import { queueNamed, queueSummary } from "./AmqpResource.js"
import { ownerNodeOf } from "@effectmq/metadata/core/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"

const settings = Effect.map(ServerSettings, ({ atStart }) => atStart.settings)

const appliedIn = ({ policies }: VirtualHost) => {
  const own = policies.filter(({ isOperator }) => isOperator !== true)
  const operators = policies.filter(({ isOperator }) => isOperator === true)
  return (object: Parameters<typeof policyFor>[1]) => {
    const [policy, operatorPolicy] = [policyFor(own, object), policyFor(operators, object)]
    const both = operatorPolicy === undefined ? policy : policyFor(policies, object)
    return {
      policy: policy?.name ?? null,
      operatorPolicy: operatorPolicy?.name ?? null,
      policyDefinition: both === undefined ? {} : tableToJson(both.definition)
    }
  }
}

const queueDetailsIn = (host: VirtualHost) =>
  Effect.zipWith(settings, Metadata, ({ "node.name": node }, metadata) => {
    const image = metadata.image()
    const applied = appliedIn(host)
    const nowMs = performance.now()
    return (hosted: HostedQueue): AmqpQueueDetails => {
      const { definition, queue } = hosted
      const totals = queue.totals?.() ?? noFlow
      return Object.assign(queueSummary(hosted), applied(definition), {
        node: (definition.placement && ownerNodeOf(image, definition.placement.group)?.name) ?? node,
        available: queue.fault === undefined,
        readyBytes: queue.counts().readyBytes,
        totals,
        rates: ratesOf(queue, totals, nowMs)
      })
    }
  })

const exchangeDetailsIn = (host: VirtualHost) => {
  const applied = appliedIn(host)
  return ({ declaration }: Exchange): AmqpExchangeDetails => ({
    ...declaration,
    arguments: tableToJson(declaration.arguments),
    ...applied(declaration)
  })
}

const wishedPage = Effect.gen(function* () {
  const wished = yield* query(NamesQuery)
  return { wished: { ...wished, limit: wished.limit ?? 1000 }, host: yield* hostOf(yield* knownTenant(wished.tenant)) }
})

const listQueues = Effect.gen(function* () {
  const { host, wished } = yield* wishedPage
  const { items } = yield* pageOf(host.topology.queuesByName.values(), ({ definition }) => definition.name, wished)
  return ok(items.map(yield* queueDetailsIn(host)))
})

const showQueue = Effect.gen(function* () {
  const host = yield* hostOf(yield* tenant)
  return ok((yield* queueDetailsIn(host))(yield* queueNamed(host, yield* pathPart("name"))))
})

const listExchanges = Effect.gen(function* () {
  const { host, wished } = yield* wishedPage
  const { items } = yield* pageOf(host.topology.exchangesByName.values(), ({ name }) => name, wished)
  return ok(items.map(exchangeDetailsIn(host)))
})

const showExchange = Effect.gen(function* () {
  const host = yield* hostOf(yield* tenant)
  const name = yield* pathPart("name")
  return ok(exchangeDetailsIn(host)(yield* attempt(() => host.exchangeNamed(name === "amq.default" ? "" : name))))
})

const connectionsPerTurn = 500

const listConnections = Effect.gen(function* () {
  const clients = (yield* AmqpServer).clients?.(yield* tenant) ?? []
  const { "node.id": nodeId, "node.name": node } = yield* settings
  const found: Array<AmqpConnectionSummary> = []
  yield* lookThrough(clients, connectionsPerTurn, (client) => {
    const { address, id, sinceMs, user = null } = client
    const details = client.details?.()
    if (details !== undefined) found.push({ id: `amqp-${nodeId}-${id}`, node, user, address, sinceMs, ...details })
    return true
  })
  return ok(found)
})

export const router = HttpRouter.empty.pipe(
  HttpRouter.get("/amqp/details/queues", listQueues),
  HttpRouter.get("/amqp/details/queues/:name", showQueue),
  HttpRouter.get("/amqp/details/exchanges", listExchanges),
  HttpRouter.get("/amqp/details/exchanges/:name", showExchange),
  HttpRouter.get("/amqp-connections", listConnections)
)
