/**
 * `/amqp-overview`: the names of the cluster and of this node. `/amqp-nodes`: each broker's limits and churn. `/amqp-certificates`: when this
 * node's certificates expire. `/amqp-metrics`: this process's metrics under RabbitMQ's names.
 */
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { ok } from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import { ratesOf } from "@effectmq/admin/monitoring/Rates"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { expiryOf } from "@effectmq/network/listeners/tls/TlsCertificates"
import type { AmqpCertificate, AmqpChurn, AmqpNodeSummary, AmqpOverview } from "@effectmq/schemas/admin/AmqpCluster"
import { memoryByPart, memoryGauge } from "@effectmq/schemas/admin/Memory"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { amqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { diskSpace } from "@effectmq/storage/disk/DiskSpace"
import * as Effect from "effect/Effect"
import { AmqpServer } from "../AmqpServer.js"
import type { AmqpCounters } from "../connections/ConnectionContext.js"
import { ownRabbitNodeName } from "../server/rabbitNodeName.js"
import { clusterNameOf } from "../metadata/storedLimits.js"

const settings = Effect.map(ServerSettings, ({ live }) => live.current)

const overview = handle(amqpRoutes, "GET /amqp-overview", function* () {
  const image = (yield* Metadata).image()
  const { external, tenant, user } = yield* AdminCaller
  const hasTags = user !== undefined && tenant === undefined && external === undefined
  const tags = (hasTags ? Definitions.get(image, amqpLabels, defaultTenant, `user/${user}`)?.value.tags : undefined) ?? []
  const node = ownRabbitNodeName(yield* settings)
  return ok({ clusterName: clusterNameOf(image), clusterId: image.cluster?.clusterId ?? "", node, tags } satisfies AmqpOverview)
})

const churnOf = (counters: AmqpCounters): AmqpChurn => ({
  connectionsOpened: counters.connectionsOpened,
  connectionsClosed: counters.connectionsClosed,
  channelsOpened: counters.channelsOpened,
  channelsClosed: counters.channelsOpened - counters.channels,
  queuesDeclared: counters.queuesDeclared,
  queuesCreated: counters.queuesCreated,
  queuesDeleted: counters.queuesDeleted,
  confirmed: counters.confirmedMessages,
  unroutableDropped: counters.unroutable - counters.returned,
  unroutableReturned: counters.returned
})

const ownNode = Effect.gen(function* () {
  const { meters, operatorAccess } = yield* AmqpServer
  const { counters } = operatorAccess.context
  const now = yield* settings
  const totals = churnOf(counters)
  const node: AmqpNodeSummary = {
    nodeId: now["node.id"],
    connections: meters.value("effectmq_connections") ?? counters.connections,
    connectionsMax: now["limits.connectionsMax"],
    memoryAlarmBytes: meters.value("effectmq_memory_alarm_threshold_bytes"),
    memoryByPart: memoryByPart((part) => meters.value(memoryGauge, { part })),
    diskFreeBytes: (yield* diskSpace(now["data.dir"]))?.freeBytes,
    totals,
    rates: ratesOf(counters, totals, performance.now())
  }
  return { node, counters }
})

const certificates = handle(amqpRoutes, "GET /amqp-certificates", function* () {
  const files = Object.entries(yield* settings).filter(([key, file]) => key.endsWith(".tls.certFile") && file !== undefined)
  const read = ([setting, file]: readonly [string, unknown]) =>
    Effect.map(expiryOf(String(file)), (expiresAtMs): AmqpCertificate => ({ setting, expiresAtMs: expiresAtMs ?? null }))
  return ok(yield* Effect.forEach(files, read))
})

const metrics = handle(amqpRoutes, "GET /amqp-metrics", function* (request) {
  const { family = [], form, vhost } = yield* request.query()
  const { rabbitMetrics } = yield* Effect.promise(() => import("../metrics/rabbitMetrics.js"))
  const sources = { ...(yield* ownNode), server: yield* AmqpServer, image: (yield* Metadata).image(), settings: yield* settings }
  const text = yield* rabbitMetrics(sources, {
    form,
    families: [family].flat(),
    vhosts: vhost === undefined ? undefined : [vhost].flat()
  })
  return HttpServerResponse.text(text, { contentType: "text/plain; version=0.0.4; charset=utf-8" })
})

export const handlers = [
  overview,
  handle(amqpRoutes, "GET /amqp-nodes", () => Effect.map(ownNode, ({ node }) => ok([node]))),
  certificates,
  metrics
]
