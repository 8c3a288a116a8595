/** `/api/vhosts` and `/api/vhost-limits`: tenants. */
import { nullAsAbsent } from "@effectmq/schemas/json/fields"
import { badRequest } from "@effectmq/admin/http/AdminRequest"
import type { AmqpQueueDetails, AmqpUser } from "@effectmq/schemas/admin/AmqpDetails"
import type { AmqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"
import { connectedTo, trafficOf } from "./connectionRoutes.js"
import { queuesPath, queueStats, queueSums, queueTotals } from "./queueRoutes.js"
import {
  bodyOf,
  deleted,
  escaped,
  type Host,
  integer,
  put,
  Tags,
  unlessMissing,
  type ViewRequest,
  type ViewRoutes
} from "./ViewRequest.js"

const pathOf = ({ tenant }: Host) => `/tenants/${escaped(tenant)}`

export const hostFields = (host: Host) =>
  Effect.gen(function* () {
    const { defaultQueueType } = yield* host.summary
    const metadata = { ...(yield* host.get<AmqpLabels>("/amqp-labels")), default_queue_type: defaultQueueType }
    return { name: host.vhost, ...metadata, metadata }
  })

const show = (request: ViewRequest, host: Host) =>
  Effect.gen(function* () {
    const hasStats = !request.isSet("disable_stats")
    const fields = yield* hostFields(host)
    const { node } = yield* request.overview
    // A virtual host whose node is lost still exists.
    const queues = yield* Effect.catchIf(
      hasStats ? Effect.map(queueSums(host), ({ parts }) => parts) : host.get<[]>(`${queuesPath}?limit=1`),
      ({ status }) => status === 503,
      () => Effect.succeed(undefined)
    )
    const connections = hasStats ? yield* connectedTo(host) : []
    return {
      ...fields,
      tracing: false,
      protected_from_deletion: false,
      cluster_state: { [node]: queues === undefined ? "stopped" : "running" },
      ...(hasStats && queues !== undefined && queues.length > 0 && { ...queueTotals(queues), message_stats: queueStats(queues) }),
      ...(connections.length > 0 && trafficOf(connections))
    }
  })

const PutBody = Schema.Struct({
  description: nullAsAbsent(Schema.String),
  tags: nullAsAbsent(Tags),
  default_queue_type: nullAsAbsent(Schema.String),
  tracing: Schema.optional(Schema.Unknown)
})

const putHost = (request: ViewRequest) =>
  Effect.gen(function* () {
    const { host } = request
    const { default_queue_type: type, tracing, ...labels } = yield* bodyOf(PutBody)
    if (tracing === true || tracing === "true") return yield* badRequest("tracing is not supported: see effectmq trace")
    const defaultQueueType = type === "" || type === "undefined" ? undefined : type
    const answer = yield* put(request.tenants, request.call("PUT", pathOf(host), { defaultQueueType }))
    const known = yield* host.get<AmqpLabels>("/amqp-labels")
    const wished = { ...known, ...labels }
    if (JSON.stringify(wished) !== JSON.stringify(known)) yield* host.call("PATCH", "/amqp-labels", labels)
    return answer
  })

/** With its queues and permissions. What would make that fail halfway, or take another protocol's data along, is refused first. */
const deleteHost = (request: ViewRequest) =>
  Effect.gen(function* () {
    const { host } = request
    yield* request.asAdministrator
    if (host.tenant === defaultTenant || host.vhost === "/") return yield* badRequest(`vhost '${host.vhost}' cannot be deleted`)
    const queues = yield* host.all(queuesPath, ({ kind, name }: AmqpQueueDetails) => ({ kind, name }))
    const streams = new Set(queues.filter(({ kind }) => kind === "stream").map(({ name }) => name))
    // A stream that reads an existing topic leaves that topic behind.
    const goesWithStream = (topic: Topic): boolean => {
      const stream = streamOfTopic(topic)
      return stream !== undefined && streams.has(stream) && streamTopicOf(stream) === topic.name
    }
    const topic = (yield* host.get<ReadonlyArray<Topic>>("/topics")).find((one) => !goesWithStream(one))
    if (topic !== undefined) return yield* badRequest(`vhost '${host.vhost}' has the topic ${topic.name}: delete that first`)
    // This deletes everything in one change. The steps below serve a tenant with thousands of users and streams.
    const isInUse = yield* Effect.as(request.call("DELETE", pathOf(host)), false).pipe(
      Effect.catchIf(
        ({ error }) => error === "TenantInUse",
        () => Effect.succeed(true)
      )
    )
    if (!isInUse) return
    for (const { name, tenants } of yield* request.call<ReadonlyArray<AmqpUser>>("GET", "/amqp-users")) {
      // A user of this tenant alone goes with it: moved to the default tenant, it could connect there.
      if (tenants.some(({ tenant }) => tenant === host.tenant)) yield* host.call("DELETE", `/users/${escaped(name)}`)
    }
    yield* Effect.forEach(queues, ({ name }) => unlessMissing(host.call("DELETE", `/amqp/queues/${escaped(name)}`)), {
      concurrency: 16
    })
    yield* request.call("DELETE", pathOf(host))
  })

export const limitsOf = (request: ViewRequest) =>
  Effect.map(request.tenants, (tenants) =>
    tenants.flatMap(({ connectionsMax, queuesMax, tenant }) =>
      (connectionsMax ?? queuesMax) === undefined
        ? []
        : [{ vhost: request.vhostOf(tenant), value: { "max-connections": connectionsMax, "max-queues": queuesMax } }]
    )
  )

/** By RabbitMQ's names. A negative value is no limit, and an absent one stays. */
export const setLimits = (request: ViewRequest, limits: Readonly<Record<string, number>>) =>
  Effect.gen(function* () {
    yield* request.tenants
    const { "max-connections": connections, "max-queues": queues, ...others } = limits
    const [unknown] = Object.keys(others)
    if (unknown !== undefined) return yield* badRequest(`the limit ${unknown} is not supported`)
    if (connections !== undefined)
      yield* request.call("PUT", pathOf(request.host), { connectionsMax: connections < 0 ? null : connections })
    if (queues !== undefined) yield* request.host.call("PATCH", "/amqp-limits", { queuesMax: queues < 0 ? null : queues })
  })

export const hostRoutes: ViewRoutes = {
  "GET /vhosts": (request) => request.ofHosts((host) => Effect.map(show(request, host), (one) => [one])),
  "GET /vhosts/:vhost": (request) => show(request, request.host),
  "PUT /vhosts/:vhost": putHost,
  "DELETE /vhosts/:vhost": (request) => deleted(deleteHost(request)),
  "GET /vhost-limits": limitsOf,
  "GET /vhost-limits/:vhost": limitsOf,
  "PUT /vhost-limits/:vhost/:name": (request) =>
    deleted(
      Effect.flatMap(bodyOf(Schema.Struct({ value: integer })), ({ value }) =>
        setLimits(request, { [request.part("name")]: value })
      )
    ),
  "DELETE /vhost-limits/:vhost/:name": (request) => deleted(setLimits(request, { [request.part("name")]: -1 }))
}
