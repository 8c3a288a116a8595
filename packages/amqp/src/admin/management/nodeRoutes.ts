/** `/api/overview`, `/api/nodes`, `/api/feature-flags`, and the lists of what RabbitMQ has and this broker has not. */
import { badRequest, done, notFound, ok } from "@effectmq/admin/http/AdminRequest"
import type { AmqpChurn, AmqpNodeSummary } from "@effectmq/schemas/admin/AmqpCluster"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { memoryByPart } from "@effectmq/schemas/admin/Memory"
import type { BrokerSummary, Status } from "@effectmq/schemas/admin/Status"
import { rabbitProfile } from "@effectmq/schemas/RabbitProfile"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import { exchangeTypes } from "../../exchanges/Exchange.js"
import { rabbitNodeName } from "../../server/rabbitNodeName.js"
import { connectedTo } from "./connectionRoutes.js"
import { exchangesOf } from "./exchangeRoutes.js"
import { isCounted, queueStats, queueSums, queueTotals } from "./queueRoutes.js"
import { type Answer, collected, type Host, type ViewRequest, type ViewRoutes, withRates } from "./ViewRequest.js"

const renamed = <A extends Parameters<typeof rabbitNodeName>[0]>(nodes: ReadonlyArray<A>): ReadonlyArray<A> =>
  nodes.map((node) => ({ ...node, name: rabbitNodeName(node) }))

export const status = ({ call }: ViewRequest) => call<Status>("GET", "/status")
export const cluster = ({ call }: ViewRequest) =>
  Effect.map(call<ClusterStatus>("GET", "/cluster"), (found): ClusterStatus => ({ ...found, nodes: renamed(found.nodes) }))
export const brokers = ({ call }: ViewRequest) => Effect.map(call<ReadonlyArray<BrokerSummary>>("GET", "/brokers"), renamed)
export const amqpNodes = ({ call }: ViewRequest) => call<ReadonlyArray<AmqpNodeSummary>>("GET", "/amqp-nodes")

/** Those that block publishers, as RabbitMQ's do. */
export const memoryAlarm = "memory-high"
export const isDiskAlarm = (name: string): boolean => name === "storage-takes-no-writes" || name === "storage-reserve-reached"

const protocolByListener: Readonly<Record<string, string>> = {
  "amqp.tcp": "amqp",
  "amqp.tls": "amqp/ssl",
  "amqp.http": "http",
  "amqp.https": "https",
  "amqp.prometheus": "http/prometheus",
  "mqtt.tcp": "mqtt",
  "mqtt.tls": "mqtt/ssl",
  "mqtt.ws": "http/web-mqtt",
  "mqtt.wss": "https/web-mqtt",
  "cluster.rpc": "clustering"
}

export const listenersOf = ({ listeners, nodeId, nodeName }: Status) =>
  listeners.map(({ host, name, port }) => ({
    node: rabbitNodeName({ name: nodeName, nodeId }),
    protocol: protocolByListener[name] ?? name,
    ip_address: host,
    port,
    tls: /\.(tls|https|wss|quic)$/.test(name)
  }))

const shownExchangeTypes = exchangeTypes.map((name) => ({ name, description: `${name} exchange`, enabled: true }))

/** Tools ask for the overview before anything else, so it only lacks its totals while the node of a virtual host is lost. */
const ofAllHosts = <A>(request: ViewRequest, read: (host: Host) => Answer<A>): Answer<ReadonlyArray<A> | undefined> =>
  Effect.catchIf(
    request.ofHosts((host) => Effect.map(read(host), (one) => [one])),
    (error) => error.status === 503,
    () => Effect.succeed(undefined)
  )

/** Sums over these nodes. `keys` maps RabbitMQ's names to ours. */
const countersOf = (nodes: ReadonlyArray<AmqpNodeSummary>, keys: Readonly<Record<string, keyof AmqpChurn>>) => {
  const sum = (of: "totals" | "rates", key: keyof AmqpChurn) => nodes.reduce((all, node) => all + node[of][key], 0)
  return withRates(Object.entries(keys).map(([name, key]) => [name, sum("totals", key), sum("rates", key)]))
}

const churnKeys = {
  connection_created: "connectionsOpened",
  connection_closed: "connectionsClosed",
  channel_created: "channelsOpened",
  channel_closed: "channelsClosed",
  queue_declared: "queuesDeclared",
  queue_created: "queuesCreated",
  queue_deleted: "queuesDeleted"
} as const

const publishKeys = {
  confirm: "confirmed",
  drop_unroutable: "unroutableDropped",
  return_unroutable: "unroutableReturned"
} as const

/** A caller who is limited to some virtual hosts gets their totals, and nothing about nodes but the name of this one. */
const overview = (request: ViewRequest) =>
  Effect.gen(function* () {
    const { clusterName, node } = yield* request.overview
    const sums = yield* ofAllHosts(request, queueSums)
    const queues = sums?.flatMap(({ parts }) => parts)
    const exchanges = yield* ofAllHosts(request, (host) => Effect.flatMap(exchangesOf(host), collected))
    const connections = yield* request.ofHosts(connectedTo)
    const nodes = request.seesCluster ? yield* amqpNodes(request) : undefined
    return {
      management_version: request.settings["amqp.version"],
      rabbitmq_version: request.settings["amqp.version"],
      product_name: "EffectMQ",
      product_version: version,
      cluster_name: clusterName,
      cluster_tags: {},
      node_tags: {},
      rates_mode: "basic",
      disable_stats: false,
      enable_queue_totals: false,
      is_op_policy_updating_enabled: true,
      default_queue_type: "classic",
      statistics_db_event_queue: 0,
      exchange_types: shownExchangeTypes,
      node,
      listeners: nodes && listenersOf(yield* status(request)),
      contexts: nodes && [],
      churn_rates: nodes && countersOf(nodes, churnKeys),
      message_stats: { ...(queues && queueStats(queues)), ...(nodes && countersOf(nodes, publishKeys)) },
      queue_totals: queues === undefined ? {} : queueTotals(queues),
      object_totals: {
        channels: connections.reduce((all, { channels }) => all + channels.length, 0),
        connections: connections.length,
        consumers: queues?.every(isCounted) ? queues.reduce((all, { consumers = 0 }) => all + consumers, 0) : undefined,
        exchanges: exchanges?.reduce((all, { length }) => all + length, 0),
        queues: sums?.reduce((all, { count }) => all + count, 0)
      }
    }
  })

const nodes = (request: ViewRequest) =>
  Effect.map(Effect.all([cluster(request), brokers(request), amqpNodes(request)]), ([{ nodes }, answering, ofAmqp]) =>
    nodes.map(({ name, nodeId, report }) => {
      const broker = answering.find((one) => one.nodeId === nodeId)
      const amqp = ofAmqp.find((one) => one.nodeId === nodeId)
      return {
        name,
        type: "disc",
        running: report !== undefined || broker !== undefined,
        partitions: [],
        rabbitmq_version: request.settings["amqp.version"],
        rates_mode: "basic",
        exchange_types: shownExchangeTypes,
        uptime: broker?.uptimeMs,
        mem_used: broker?.residentMemoryBytes,
        mem_limit: amqp?.memoryAlarmBytes,
        mem_calculation_strategy: "rss",
        mem_alarm: broker?.alarms.includes(memoryAlarm),
        disk_free: amqp?.diskFreeBytes,
        disk_free_alarm: broker?.alarms.some(isDiskAlarm),
        sockets_used: amqp?.connections,
        sockets_total: amqp?.connectionsMax,
        ...(amqp && countersOf([amqp], churnKeys))
      }
    })
  )

/** The parts have the names of RabbitMQ's closest categories. */
const nodeMemory = (request: ViewRequest) =>
  Effect.gen(function* () {
    const node = (yield* cluster(request)).nodes.find(({ name }) => name === request.part("name"))
    if (node === undefined) return yield* notFound("no such node")
    const isOfNode = ({ nodeId }: { readonly nodeId: number }) => nodeId === node.nodeId
    const rss = (yield* brokers(request)).find(isOfNode)?.residentMemoryBytes
    if (rss === undefined) return { memory: "not_available" }
    const parts = (yield* amqpNodes(request)).find(isOfNode)?.memoryByPart ?? memoryByPart(() => 0)
    const partsBytes = Object.values(parts).reduce((sum, bytes) => sum + bytes, 0)
    return {
      memory: {
        connection_other: parts.connections,
        plugins: parts.sessions,
        queue_procs: parts.queues,
        binary: parts.partitions,
        other_ets: parts.caches,
        metadata_store: parts.metadata,
        other_system: Math.max(0, rss - partsBytes),
        strategy: "rss",
        total: { erlang: rss, rss, allocated: rss }
      }
    }
  })

const featureFlags = Object.entries(rabbitProfile.featureFlags)
  .flatMap(([stability, names]) => names.map((name) => ({ name, desc: "", doc_url: "", state: "enabled", stability })))
  .sort((left, right) => (left.name < right.name ? -1 : 1))

const none = (request: ViewRequest) => Effect.as(request.tenants, [])

export const nodeRoutes: ViewRoutes = {
  "GET /overview": overview,
  "GET /version": (request) => Effect.succeed(ok(request.settings["amqp.version"])),
  "GET /nodes": nodes,
  "GET /nodes/:name": (request) =>
    Effect.flatMap(nodes(request), (all) =>
      Effect.mapError(Effect.fromNullishOr(all.find(({ name }) => name === request.part("name"))), () => notFound("no such node"))
    ),
  "GET /nodes/:name/memory": nodeMemory,

  "GET /feature-flags": () => Effect.succeed(featureFlags),
  "PUT /feature-flags/:name/enable": (request) =>
    Effect.andThen(
      request.asAdministrator,
      featureFlags.some(({ name }) => name === request.part("name"))
        ? Effect.succeed(done)
        : badRequest("unsupported feature flag")
    ),
  "GET /deprecated-features": none,
  "GET /deprecated-features/used": none,
  "GET /extensions": none,
  "GET /federation-links": none,
  "GET /federation-links/:vhost": none
}
