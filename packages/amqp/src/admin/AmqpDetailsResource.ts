/**
 * `/amqp/details`: queues and exchanges with the policies that apply, and rates. `/amqp-connections`: connections, channels and consumers.
 */
import { closeConnection, closeReason } from "@effectmq/admin/clients/ConnectionsResource"
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { knownTenant, notFound, ok, okList, tenant } from "@effectmq/admin/http/AdminRequest"
import { pageOf } from "@effectmq/admin/http/NamePages"
import { handle } from "@effectmq/admin/http/handle"
import { changesOf, ratesOf, Samples } from "@effectmq/admin/monitoring/Rates"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import type { AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import type {
  AmqpConnectionSummary,
  AmqpExchangeDetails,
  AmqpFlow,
  AmqpQueueDetails,
  AmqpQueueSums
} from "@effectmq/schemas/admin/AmqpDetails"
import { inSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { NamesQuery } from "@effectmq/schemas/admin/Queries"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import * as Effect from "effect/Effect"
import { connectionIdOf } from "../connections/connectionIdOf.js"
import type { AmqpClient } from "../connections/AmqpClient.js"
import { AmqpServer } from "../AmqpServer.js"
import { tableToJson } from "../codec/JsonTable.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { policyFor } from "../topology/Policies.js"
import type { HostedQueue } from "../topology/Topology.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { ownRabbitNodeName, rabbitNodeName } from "../server/rabbitNodeName.js"
import { attempt, hostOf } from "./AmqpHost.js"
import { openQueueNamed, queueSummaryIn } from "./AmqpResource.js"
import { groupOf, ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import { tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import { withName } from "./management/namePattern.js"
import { Metadata } from "@effectmq/metadata/Metadata"
import { awaitCounts } from "./awaitCounts.js"
import { hasCounts } from "../queue/knownCounts.js"

const consumingConnectionsMax = 200

const noFlow: AmqpFlow = { published: 0, delivered: 0, acknowledged: 0, redelivered: 0 }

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

/** A counter that has started again has the rate 0. */
const trendsOf = (hosted: HostedQueue, totals: AmqpFlow, { ready, unacknowledged }: AmqpQueueSummary) => {
  if (ready === undefined || unacknowledged === undefined) return { rates: noFlow, growth: undefined }
  const { acknowledged, delivered, published, redelivered } = totals
  const figures = { published, delivered, acknowledged, redelivered, ready, unacknowledged }
  const changes = (hosted.samples ??= new Samples()).changesOf(figures, performance.now())
  return {
    rates: {
      published: Math.max(0, changes.published),
      delivered: Math.max(0, changes.delivered),
      acknowledged: Math.max(0, changes.acknowledged),
      redelivered: Math.max(0, changes.redelivered)
    },
    growth: { ready: changes.ready, unacknowledged: changes.unacknowledged }
  }
}

const queueDetailsIn = (host: VirtualHost) =>
  Effect.zipWith(settings, Metadata, (current, metadata) => {
    const [root, node] = [current["amqp.tenant"], ownRabbitNodeName(current)]
    const tenantId = tenantOfHost(host.name, root)
    const image = metadata.image()
    const applied = appliedIn(host)
    return (hosted: HostedQueue): AmqpQueueDetails => {
      const { definition, queue } = hosted
      const replicas = groupOf(image, definition.placement?.group ?? hostGroupOf(image, tenantId))?.replicas ?? []
      const stores = replicas.flatMap((nodeId) => image.nodesById.get(String(nodeId)) ?? [])
      const namesOf = (some: typeof stores) => (stores.length === 0 ? [node] : some.map(rabbitNodeName))
      const owner = definition.placement && ownerNodeOf(image, definition.placement.group)
      const totals: AmqpFlow = queue.totals?.() ?? noFlow
      const summary = queueSummaryIn(host, hosted)
      const available = summary.ready !== undefined
      const { growth, rates } = trendsOf(hosted, totals, summary)
      return Object.assign(summary, applied(definition), {
        node: owner === undefined ? node : rabbitNodeName(owner),
        available,
        readyBytes: available ? queue.counts().readyBytes : undefined,
        deliveryLimit: queue.kind === "quorum" ? (queue.settings.deliveryLimit ?? null) : undefined,
        members: namesOf(stores),
        online: namesOf(stores.filter(({ fencedAtMs }) => fencedAtMs === undefined)),
        topic: queue.foreignTopic ?? queue.ownTopic,
        totals,
        rates,
        growth
      })
    }
  })

const exchangeDetailsIn = (host: VirtualHost) => {
  const applied = appliedIn(host)
  return ({ declaration: { id: _, ...declaration } }: Exchange): AmqpExchangeDetails => ({
    ...declaration,
    arguments: tableToJson(declaration.arguments),
    ...applied(declaration)
  })
}

const wishedPage = Effect.fnUntraced(function* (wished: typeof NamesQuery.Type) {
  return { wished: { ...wished, limit: wished.limit ?? 1000 }, host: yield* hostOf(yield* knownTenant(wished.tenant)) }
})

const listQueues = handle(amqpRoutes, "GET /amqp/details/queues", function* (request) {
  const { host, wished } = yield* wishedPage(yield* request.query())
  const { queuesByName } = host.topology
  const { items } = yield* pageOf(queuesByName.values(), ({ definition }) => definition.name, wished)
  yield* awaitCounts(items)
  const detailsOf = yield* queueDetailsIn(host)
  return yield* okList(items, detailsOf)
})

/** The rates are those of the sums, so a deleted queue lowers them for a few seconds. */
const sumsOf = (host: VirtualHost): Effect.Effect<AmqpQueueSums> =>
  Effect.suspend(() => {
    const totals = { ...noFlow }
    const counts = { ready: 0, unacknowledged: 0, consumers: 0 }
    let areKnown = !host.isRestoring
    const adding = visitInSteps("amqp.details-api", host.topology.queuesByName.values(), ({ queue }) => {
      const [flow, { consumers, ready, unacknowledged }] = [queue.totals?.() ?? noFlow, queue.counts()]
      areKnown &&= hasCounts(queue)
      totals.published += flow.published
      totals.delivered += flow.delivered
      totals.acknowledged += flow.acknowledged
      totals.redelivered += flow.redelivered
      counts.ready += ready
      counts.unacknowledged += unacknowledged
      counts.consumers += consumers
    })
    return Effect.map(adding, () => {
      if (!areKnown) return { totals, rates: noFlow }
      const [{ ready, unacknowledged }, nowMs] = [counts, performance.now()]
      const growth = changesOf(host.topology, { ready, unacknowledged }, nowMs)
      return { ...counts, totals, rates: ratesOf(host, totals, nowMs), growth }
    })
  })

/** Only the names of the other queues are looked at. */
const queueRange = handle(amqpRoutes, "GET /amqp/details/queue-range", function* (request) {
  const { limit, name = "", regex = false, reverse = false, skip, sums, tenant: tenantId } = yield* request.query()
  const host = yield* hostOf(yield* knownTenant(tenantId))
  const { queuesByName } = host.topology
  const all = [...queuesByName.keys()]
  const found = yield* withName(all, (one) => one, name, regex)
  const [from, to] = reverse ? [Math.max(0, found.length - skip - limit), found.length - skip] : [skip, skip + limit]
  const names = from >= Math.min(to, found.length) ? [] : (yield* pageOf(found, (one) => one, { limit: to })).items.slice(from)
  const [shown, detailsOf] = [names.flatMap((one) => queuesByName.get(one) ?? []), yield* queueDetailsIn(host)]
  yield* awaitCounts(shown)
  const queues: Array<AmqpQueueDetails> = []
  yield* inSteps("amqp.details-api", function* () {
    for (const hosted of shown) yield queues.push(detailsOf(hosted))
  })
  const range = { total: all.length, matching: found.length, queues: reverse ? queues.reverse() : queues }
  return ok(sums === true ? { ...range, sums: yield* sumsOf(host) } : range)
})

const showQueue = handle(amqpRoutes, "GET /amqp/details/queues/:name", function* (request) {
  const host = yield* hostOf(yield* tenant)
  const hosted = yield* openQueueNamed(host, request.params.name)
  return ok((yield* queueDetailsIn(host))(hosted))
})

const listExchanges = handle(amqpRoutes, "GET /amqp/details/exchanges", function* (request) {
  const { host, wished } = yield* wishedPage(yield* request.query())
  const { items } = yield* pageOf(host.topology.exchangesByName.values(), ({ name }) => name, wished)
  return yield* okList(items, exchangeDetailsIn(host))
})

const showExchange = handle(amqpRoutes, "GET /amqp/details/exchanges/:name", function* (request) {
  const host = yield* hostOf(yield* tenant)
  const { name } = request.params
  return ok(exchangeDetailsIn(host)(yield* attempt(() => host.exchangeNamed(name === "amq.default" ? "" : name))))
})

const weightOf = ({ channels }: AmqpConnectionSummary): number =>
  channels.reduce((sum, { consumers }) => sum + 1 + consumers.length, 1)

/** A caller without a role sees only the connections of its own user. */
const visibleClients = (tenantId: string) =>
  Effect.zipWith(AmqpServer, AdminCaller, function* (server, { tag, user }) {
    for (const client of server.clients(tenantId)) {
      if (tag === undefined || (client.user === user && client.external === undefined)) yield client
    }
  })

const listConnections = handle(amqpRoutes, "GET /amqp-connections", function* (request) {
  const wished = yield* request.query()
  const clients = yield* visibleClients(yield* knownTenant(wished.tenant))
  const [nodeId, node] = [(yield* settings)["node.id"], ownRabbitNodeName(yield* settings)]
  const found: Array<AmqpConnectionSummary> = []
  /** Returns whether the list has room for more. */
  const add = (client: AmqpClient): boolean => {
    const { address, sinceMs, user = null } = client
    const id = connectionIdOf(nodeId, client, client.formerId)
    const details = (wished.id ?? id) === id ? client.details() : undefined
    if (details === undefined) return true
    const trafficRates = details.traffic && client.identity && ratesOf(client.identity, details.traffic, performance.now())
    const connection = { id, clientId: client.clientId, node, user, address, sinceMs, trafficRates, ...details }
    if (wished.queue === undefined) return found.push(connection) > 0
    const channels = details.channels
      .map((channel) => ({ ...channel, consumers: channel.consumers.filter(({ queue }) => queue === wished.queue) }))
      .filter(({ consumers }) => consumers.length > 0)
    return channels.length === 0 || found.push({ ...connection, channels }) < consumingConnectionsMax
  }
  yield* inSteps("amqp.details-api", function* () {
    for (const client of clients) {
      if (!add(client)) return
      yield
    }
  })
  return yield* okList(found, undefined, weightOf)
})

const endConnection = handle(amqpRoutes, "DELETE /amqp-connections/:id", function* (request) {
  const [tenantId, id, reason] = [yield* tenant, request.params.id, yield* closeReason]
  const { "node.id": nodeId } = yield* settings
  for (const client of yield* visibleClients(tenantId)) {
    if (connectionIdOf(nodeId, client, client.formerId) === id) return yield* closeConnection(tenantId, client, reason)
  }
  return yield* notFound(`there is no connection ${id}`)
})

export const handlers = [listQueues, queueRange, showQueue, listExchanges, showExchange, listConnections, endConnection]
