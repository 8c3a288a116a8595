/** `/api/health/checks`, and the older checks that tools still use. */
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { badRequest } from "@effectmq/admin/http/AdminRequest"
import type { AmqpCertificate } from "@effectmq/schemas/admin/AmqpCluster"
import type { AmqpQueueDetails } from "@effectmq/schemas/admin/AmqpDetails"
import * as Effect from "effect/Effect"
import { matching } from "./namePattern.js"
import { amqpNodes, brokers, cluster, isDiskAlarm, listenersOf, memoryAlarm, status } from "./nodeRoutes.js"
import { queuesPath } from "./queueRoutes.js"
import type { Answer, ViewRequest, ViewRoutes } from "./ViewRequest.js"

/** The check has failed if there is a `reason`. The other fields are sent in either case. */
type Finding = { readonly reason?: string | undefined } & Readonly<Record<string, unknown>>

const check = (find: (request: ViewRequest) => Answer<Finding>) => (request: ViewRequest) =>
  find(request).pipe(
    Effect.catchIf(
      (error) => error.status === 503,
      ({ message }) => Effect.succeed({ reason: message })
    ),
    Effect.map((finding) =>
      finding.reason === undefined
        ? { status: "ok", ...finding }
        : HttpServerResponse.jsonUnsafe({ status: "failed", ...finding }, { status: 503 })
    )
  )

const alarms = (isLocal: boolean) =>
  check((request) =>
    Effect.map(brokers(request), (all) => {
      const asked = all.filter(({ nodeId }) => !isLocal || nodeId === request.settings["node.id"])
      const raised = asked.flatMap(({ alarms, name }) =>
        alarms.filter((one) => one === memoryAlarm || isDiskAlarm(one)).map((one) => `${name}: ${one}`)
      )
      return { reason: raised.join("; ") || undefined }
    })
  )

const inService = (request: ViewRequest): Answer<Finding> =>
  Effect.map(status(request), ({ fault, phase }) => ({
    reason: fault ?? (phase === "serving" ? undefined : `the node is ${phase}`)
  }))

const belowConnectionLimit = (request: ViewRequest): Answer<Finding> =>
  Effect.map(amqpNodes(request), (all) => {
    const own = all.find(({ nodeId }) => nodeId === request.settings["node.id"])
    return own === undefined || own.connections < own.connectionsMax ? {} : { reason: "node connection limit is reached" }
  })

const readyForClients = check((request) =>
  Effect.flatMap(inService(request), (finding) =>
    finding.reason === undefined ? belowConnectionLimit(request) : Effect.succeed(finding)
  )
)

const hostsUp = check((request) =>
  Effect.as(
    request.ofHosts((host) => host.get<ReadonlyArray<unknown>>(`${queuesPath}?limit=1`)),
    {}
  )
)

/** A node serves this API only after it has loaded the metadata. What remains to ask is whether a majority confirms them. */
const metadataConfirmed = check((request) =>
  Effect.map(cluster(request), ({ stale }) => (stale ? { reason: "no majority of the cluster confirms the metadata" } : {}))
)

/** Whether the metadata keeps a majority without this node. */
const quorumCritical = check((request) =>
  Effect.map(cluster(request), ({ askedNodeId, nodes }) => {
    const voters = nodes.filter(({ part }) => part === "voter")
    const others = voters.filter(({ nodeId, report }) => nodeId !== askedNodeId && report !== undefined)
    return voters.length === 1 || 2 * others.length > voters.length
      ? {}
      : { reason: "without this node the cluster has no majority" }
  })
)

const portListener = check((request) =>
  Effect.gen(function* () {
    if (!/^\d{1,5}$/.test(request.part("port"))) return yield* badRequest("Invalid port")
    const port = Number(request.part("port"))
    const ports = listenersOf(yield* status(request)).map((one) => one.port)
    return ports.includes(port) ? { port } : { reason: "No active listener", missing: port, ports }
  })
)

const protocolOf = (given: string): string =>
  given
    .toLowerCase()
    .replace(/^amqp(091|10|0-9-1|1\.0)$/, "amqp")
    .replace(/^(amqp|mqtt)s$/, "$1/ssl")
    .replace(/^prometheus$/, "http/prometheus")

const protocolListener = check((request) =>
  Effect.map(status(request), (own) => {
    const protocols = [...new Set(listenersOf(own).map(({ protocol }) => protocol))].sort()
    const protocol = request.part("protocol")
    const missing = protocol.split(",").filter((one) => !protocols.includes(protocolOf(one)))
    return missing.length === 0 ? { protocol, protocols } : { reason: "No active listener", missing, protocols }
  })
)

const daysByUnit: ReadonlyMap<string, number> = new Map(Object.entries({ days: 1, weeks: 7, months: 31, years: 365 }))

const certificateExpiration = check((request) =>
  Effect.gen(function* () {
    const days = daysByUnit.get(request.part("unit").toLowerCase())
    if (days === undefined) return yield* badRequest(`the unit must be one of ${[...daysByUnit.keys()].join(", ")}`)
    if (!/^\d{1,6}$/.test(request.part("within"))) return yield* badRequest("the time must be a whole number")
    const untilMs = Date.now() + Number(request.part("within")) * days * 86_400_000
    const certificates = yield* request.call<ReadonlyArray<AmqpCertificate>>("GET", "/amqp-certificates")
    const expired = certificates
      .filter(({ expiresAtMs }) => expiresAtMs === null || expiresAtMs <= untilMs)
      .map(({ expiresAtMs, setting }) => ({
        setting,
        certfile_expires_on: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString()
      }))
    return expired.length === 0 ? {} : { reason: "Certificates expiring", expired }
  })
)

const listedQueuesMax = 1000

/** A queue has no leader while its shard group is not served. */
const queuesWithoutLeader = check((request) =>
  Effect.gen(function* () {
    const down = yield* request.ofHosts((host) =>
      Effect.map(
        host.all(queuesPath, (queue: AmqpQueueDetails) => (queue.kind === "quorum" && !queue.available ? queue.name : undefined)),
        (names) => names.flatMap((name) => (name === undefined ? [] : [{ name, virtual_host: host.vhost, type: "quorum" }]))
      )
    )
    const queues = (yield* matching(down, ({ name }) => name, request.part("pattern"))).slice(0, listedQueuesMax)
    return queues.length === 0 ? {} : { reason: "some quorum queues have no leader", queues }
  })
)

const withoutLeader = "GET /health/checks/quorum-queues-without-elected-leaders"

export const healthRoutes: ViewRoutes = {
  "GET /aliveness-test/:vhost": hostsUp,
  "GET /healthchecks/node": check(inService),
  "GET /health/checks/virtual-hosts": hostsUp,
  "GET /health/checks/alarms": alarms(false),
  "GET /health/checks/local-alarms": alarms(true),
  "GET /health/checks/is-in-service": check(inService),
  "GET /health/checks/ready-to-serve-clients": readyForClients,
  "GET /health/checks/below-node-connection-limit": check(belowConnectionLimit),
  "GET /health/checks/metadata-store/initialized": metadataConfirmed,
  "GET /health/checks/metadata-store/initialized/with-data": metadataConfirmed,
  "GET /health/checks/reached-target-cluster-size": metadataConfirmed,
  "GET /health/checks/node-is-quorum-critical": quorumCritical,
  "GET /health/checks/port-listener/:port": portListener,
  "GET /health/checks/protocol-listener/:protocol": protocolListener,
  "GET /health/checks/certificate-expiration/:within/:unit": certificateExpiration,
  [`${withoutLeader}/all-vhosts`]: queuesWithoutLeader,
  [`${withoutLeader}/all-vhosts/pattern/:pattern`]: queuesWithoutLeader,
  [`${withoutLeader}/vhost/:vhost`]: queuesWithoutLeader,
  [`${withoutLeader}/vhost/:vhost/pattern/:pattern`]: queuesWithoutLeader
}
