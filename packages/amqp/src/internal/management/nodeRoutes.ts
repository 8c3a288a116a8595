/** `/api/overview`, `/api/nodes`, health checks, and the lists of what RabbitMQ has and this broker has not. */
import * as HttpServerResponse from "@effect/platform/HttpServerResponse"
import { badRequest, notFound } from "@effectmq/admin/AdminRequest"
import type { AmqpFlow, AmqpQueueDetails } from "@effectmq/schemas/admin/AmqpDetails"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import type { BrokerSummary, Status } from "@effectmq/schemas/admin/Status"
import * as Effect from "effect/Effect"
import { connectedTo } from "./connectionRoutes.js"
import { exchangesOf } from "./exchangeRoutes.js"
import { queueTotals } from "./hostRoutes.js"
import { messageStats, queuesPath } from "./queueRoutes.js"
import type { Answer, Host, ViewRequest, ViewRoutes } from "./ViewRequest.js"

const status = ({ call }: ViewRequest) => call<Status>("GET", "/status")
const cluster = ({ call }: ViewRequest) => call<ClusterStatus>("GET", "/cluster")
const brokers = ({ call }: ViewRequest) => call<ReadonlyArray<BrokerSummary>>("GET", "/brokers")

/** Those that block publishers, as RabbitMQ's do. */
const [memoryAlarm, diskAlarm] = ["memory-high", "storage-takes-no-writes"]

const protocolByListener: Readonly<Record<string, string>> = {
  "amqp.tcp": "amqp",
  "amqp.tls": "amqp/ssl",
  "amqp.http": "http",
  "amqp.https": "https",
  "mqtt.tcp": "mqtt",
  "mqtt.tls": "mqtt/ssl",
  "mqtt.ws": "http/web-mqtt",
  "mqtt.wss": "https/web-mqtt",
  "cluster.rpc": "clustering"
}

const listenersOf = ({ listeners, nodeName }: Status) =>
  listeners.map(({ host, name, port }) => ({
    node: nodeName,
    protocol: protocolByListener[name] ?? name,
    ip_address: host,
    port
  }))

/** Tools ask for the overview before anything else, so a virtual host whose node is lost counts as empty. */
const ofServed = <A>(request: ViewRequest, list: (host: Host) => Answer<ReadonlyArray<A>>) =>
  request.ofHosts((host) =>
    Effect.catchIf(
      list(host),
      (error) => error.status === 503,
      () => Effect.succeed([])
    )
  )

const overview = (request: ViewRequest) =>
  Effect.gen(function* () {
    const own = yield* status(request)
    const queues = yield* ofServed(request, (host) => host.all(queuesPath, (queue: AmqpQueueDetails) => queue))
    const connections = yield* request.ofHosts(connectedTo)
    const sum = (of: "totals" | "rates"): AmqpFlow => {
      const total = (key: keyof AmqpFlow) => queues.reduce((all, queue) => all + queue[of][key], 0)
      return {
        published: total("published"),
        delivered: total("delivered"),
        acknowledged: total("acknowledged"),
        redelivered: total("redelivered")
      }
    }
    return {
      management_version: request.settings["amqp.version"],
      rabbitmq_version: request.settings["amqp.version"],
      product_name: "EffectMQ",
      product_version: own.version,
      cluster_name: (yield* cluster(request)).clusterId,
      rates_mode: "basic",
      node: own.nodeName,
      listeners: listenersOf(own),
      message_stats: messageStats(sum("totals"), sum("rates")),
      queue_totals: queueTotals(queues),
      object_totals: {
        channels: connections.reduce((all, { channels }) => all + channels.length, 0),
        connections: connections.length,
        consumers: queues.reduce((all, { consumers }) => all + consumers, 0),
        exchanges: (yield* ofServed(request, exchangesOf)).length,
        queues: queues.length
      }
    }
  })

const nodes = (request: ViewRequest) =>
  Effect.map(Effect.all([cluster(request), brokers(request)]), ([{ nodes }, answering]) =>
    nodes.map(({ name, nodeId, report }) => {
      const broker = answering.find((one) => one.nodeId === nodeId)
      return {
        name,
        type: "disc",
        running: report !== undefined || broker !== undefined,
        partitions: [],
        uptime: broker?.uptimeMs,
        mem_used: broker?.residentMemoryBytes,
        mem_alarm: broker?.alarms.includes(memoryAlarm),
        disk_free_alarm: broker?.alarms.includes(diskAlarm)
      }
    })
  )

/** `problem`: undefined where there is none. */
const check =
  (problem: (request: ViewRequest) => Answer<string | undefined>, more = (_: ViewRequest) => ({})) =>
  (request: ViewRequest) =>
    problem(request).pipe(
      Effect.catchIf(
        (error) => error.status === 503,
        ({ message }) => Effect.succeed(message)
      ),
      Effect.map((reason) =>
        reason === undefined
          ? { status: "ok", ...more(request) }
          : HttpServerResponse.unsafeJson({ status: "failed", reason }, { status: 503 })
      )
    )

const alarms = (isLocal: boolean) =>
  check((request) =>
    Effect.map(brokers(request), (all) => {
      const asked = all.filter(({ nodeId }) => !isLocal || nodeId === request.settings["node.id"])
      return (
        asked
          .flatMap(({ alarms, name }) =>
            alarms.filter((one) => one === memoryAlarm || one === diskAlarm).map((one) => `${name}: ${one}`)
          )
          .join("; ") || undefined
      )
    })
  )

const serving = check((request) =>
  Effect.map(status(request), ({ fault, phase }) => fault ?? (phase === "serving" ? undefined : `the node is ${phase}`))
)

const hostsUp = check((request) =>
  Effect.as(
    request.ofHosts((host) => host.get<ReadonlyArray<unknown>>(`${queuesPath}?limit=1`)),
    undefined
  )
)

const listens = (
  has: (listener: ReturnType<typeof listenersOf>[number], request: ViewRequest) => boolean,
  more: (request: ViewRequest) => object
) =>
  check(
    (request) =>
      Effect.map(status(request), (own) =>
        listenersOf(own).some((one) => has(one, request)) ? undefined : "No active listener"
      ),
    more
  )

/** Whether the metadata keeps a majority without this node. */
const quorumCritical = check((request) =>
  Effect.map(cluster(request), ({ askedNodeId, nodes }) => {
    const voters = nodes.filter(({ part }) => part === "voter")
    const others = voters.filter(({ nodeId, report }) => nodeId !== askedNodeId && report !== undefined)
    return voters.length === 1 || 2 * others.length > voters.length ? undefined : "without this node the cluster has no majority"
  })
)

const none = (request: ViewRequest) => Effect.as(request.tenants, [])
const refused = (what: string) => () => Effect.fail(badRequest(`${what} are not supported`))
const missing = () => Effect.fail(notFound("there is no such parameter"))

export const nodeRoutes: ViewRoutes = {
  "GET /overview": overview,
  "GET /cluster-name": (request) => Effect.map(cluster(request), ({ clusterId }) => ({ name: clusterId })),
  "GET /nodes": nodes,
  "GET /nodes/:name": (request) =>
    Effect.flatMap(nodes(request), (all) =>
      Effect.mapError(Effect.fromNullable(all.find(({ name }) => name === request.part("name"))), () => notFound("no such node"))
    ),

  "GET /aliveness-test/:vhost": hostsUp,
  "GET /health/checks/virtual-hosts": hostsUp,
  "GET /health/checks/alarms": alarms(false),
  "GET /health/checks/local-alarms": alarms(true),
  "GET /health/checks/is-in-service": serving,
  "GET /health/checks/ready-to-serve-clients": serving,
  "GET /healthchecks/node": serving,
  "GET /health/checks/node-is-quorum-critical": quorumCritical,
  "GET /health/checks/port-listener/:port": listens(
    ({ port }, request) => String(port) === request.part("port"),
    (request) => ({ port: Number(request.part("port")) })
  ),
  "GET /health/checks/protocol-listener/:protocol": listens(
    ({ protocol }, request) =>
      protocol ===
      request
        .part("protocol")
        .toLowerCase()
        .replace(/^amqp(091|10)$/, "amqp")
        .replace(/^(amqp|mqtt)s$/, "$1/ssl"),
    (request) => ({ protocol: request.part("protocol") })
  ),

  "GET /feature-flags": none,
  "GET /extensions": none,
  "GET /shovels": none,
  "GET /shovels/:vhost": none,
  "GET /federation-links": none,
  "GET /federation-links/:vhost": none,
  "GET /user-limits": none,
  "GET /user-limits/:user": none,
  "PUT /user-limits/:user/:name": refused("limits of users"),
  "GET /global-parameters": none,
  "GET /global-parameters/:name": missing,
  "PUT /global-parameters/:name": refused("global parameters"),
  "GET /parameters": none,
  "GET /parameters/:component": none,
  "GET /parameters/:component/:vhost": none,
  "GET /parameters/:component/:vhost/:name": missing,
  "DELETE /parameters/:component/:vhost/:name": missing,
  "PUT /parameters/:component/:vhost/:name": refused("shovels, federation and other parameters")
}
