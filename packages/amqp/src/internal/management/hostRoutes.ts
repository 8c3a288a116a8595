/** `/api/vhosts` and `/api/vhost-limits`: tenants. */
import { AdminError, badRequest } from "@effectmq/admin/AdminRequest"
import type { AmqpQueueDetails, AmqpUser } from "@effectmq/schemas/admin/AmqpDetails"
import type { AmqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import type { TenantSummary } from "@effectmq/schemas/admin/Tenants"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { streamTopicOf } from "../../StreamTopics.js"
import { queuesPath } from "./queueRoutes.js"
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

export const hostFields = (request: ViewRequest, host: Host) =>
  Effect.gen(function* () {
    const { defaultQueueType = "classic" } = yield* request.call<TenantSummary>("GET", pathOf(host))
    const metadata = { ...(yield* host.get<AmqpLabels>("/amqp-labels")), default_queue_type: defaultQueueType }
    return { name: host.vhost, ...metadata, metadata }
  })

const show = (request: ViewRequest, host: Host) =>
  Effect.gen(function* () {
    const fields = { ...(yield* hostFields(request, host)), tracing: false }
    if (request.isSet("disable_stats")) return fields
    // A virtual host whose node is lost still exists.
    const queues = yield* Effect.catchIf(
      host.all(queuesPath, (queue: AmqpQueueDetails) => queue),
      ({ status }) => status === 503,
      () => Effect.succeed([])
    )
    return queues.length === 0 ? fields : { ...fields, ...queueTotals(queues) }
  })

export const queueTotals = (queues: ReadonlyArray<AmqpQueueDetails>) => {
  const ready = queues.reduce((sum, queue) => sum + queue.ready, 0)
  const held = queues.reduce((sum, queue) => sum + queue.unacknowledged, 0)
  return { messages: ready + held, messages_ready: ready, messages_unacknowledged: held }
}

const PutBody = Schema.Struct({
  description: Schema.optionalWith(Schema.String, { nullable: true }),
  tags: Schema.optionalWith(Tags, { nullable: true }),
  default_queue_type: Schema.optionalWith(Schema.String, { nullable: true }),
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
    if (JSON.stringify(wished) !== JSON.stringify(known)) yield* host.call("PUT", "/amqp-labels", wished)
    return answer
  })

/** With its queues and permissions. What would make that fail halfway, or take another protocol's data along, is refused first. */
const deleteHost = (request: ViewRequest) =>
  Effect.gen(function* () {
    const { host } = request
    if (request.caller.role !== "administrator") {
      return yield* new AdminError({
        status: 403,
        error: "Forbidden",
        message: "this requires the role administrator in the admin API"
      })
    }
    if (host.tenant === defaultTenant || host.vhost === "/") return yield* badRequest(`vhost '${host.vhost}' cannot be deleted`)
    const queues = yield* host.all(queuesPath, ({ kind, name }: AmqpQueueDetails) => ({ kind, name }))
    const streams = new Set(queues.filter(({ kind }) => kind === "stream").map(({ name }) => streamTopicOf(name)))
    const topic = (yield* host.get<ReadonlyArray<{ readonly name: string }>>("/topics")).find(({ name }) => !streams.has(name))
    if (topic !== undefined) return yield* badRequest(`vhost '${host.vhost}' has the topic ${topic.name}: delete that first`)
    for (const { name, tenants } of yield* request.call<ReadonlyArray<AmqpUser>>("GET", "/amqp-users")) {
      // A user of this tenant alone goes with it: moved to the default tenant, it could connect there.
      if (tenants.some(({ tenant }) => tenant === host.tenant)) yield* host.call("DELETE", `/users/${escaped(name)}`)
    }
    yield* Effect.forEach(queues, ({ name }) => unlessMissing(host.call("DELETE", `/amqp/queues/${escaped(name)}`)), {
      concurrency: 16
    })
    return yield* request.call("DELETE", pathOf(host))
  })

export const limitsOf = (request: ViewRequest) =>
  Effect.map(request.tenants, (tenants) =>
    tenants.flatMap(({ connectionsMax, name }) =>
      connectionsMax === undefined ? [] : [{ vhost: request.vhostOf(name), value: { "max-connections": connectionsMax } }]
    )
  )

/** A negative value is no limit. */
const setLimit = (request: ViewRequest, value: number) =>
  Effect.gen(function* () {
    yield* request.tenants
    const name = request.part("name")
    if (name === "max-connections")
      return yield* request.call("PUT", pathOf(request.host), { connectionsMax: value < 0 ? null : value })
    return name === "max-queues" && value < 0 ? undefined : yield* badRequest(`the limit ${name} is not supported`)
  })

export const hostRoutes: ViewRoutes = {
  "GET /vhosts": (request) => request.ofHosts((host) => Effect.map(show(request, host), (one) => [one])),
  "GET /vhosts/:vhost": (request) => show(request, request.host),
  "PUT /vhosts/:vhost": putHost,
  "DELETE /vhosts/:vhost": (request) => deleted(deleteHost(request)),
  "GET /vhost-limits": limitsOf,
  "GET /vhost-limits/:vhost": limitsOf,
  "PUT /vhost-limits/:vhost/:name": (request) =>
    deleted(Effect.flatMap(bodyOf(Schema.Struct({ value: integer })), ({ value }) => setLimit(request, value))),
  "DELETE /vhost-limits/:vhost/:name": (request) => deleted(setLimit(request, -1))
}
