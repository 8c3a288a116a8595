/** `/api/queues`. */
import type { AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import type { AmqpQueueDetails, AmqpQueueRange, AmqpQueueSums } from "@effectmq/schemas/admin/AmqpDetails"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { consumersOf } from "./connectionRoutes.js"
import { pageResponse } from "./listResponse.js"
import {
  type Answer,
  bodyOf,
  deleted,
  escaped,
  flag,
  type Host,
  put,
  table,
  unlessMissing,
  type ViewRequest,
  type ViewRoutes,
  withRates
} from "./ViewRequest.js"
import { unavailable } from "../AmqpMessagesResource.js"

export const queuesPath = "/amqp/details/queues"

const flowByField = { ack: "acknowledged", deliver_get: "delivered", publish: "published", redeliver: "redelivered" } as const

const sumOf = (queues: ReadonlyArray<AmqpQueueSums>, of: (queue: AmqpQueueSums) => number | undefined): number =>
  queues.reduce((sum, queue) => sum + (of(queue) ?? 0), 0)

export const isCounted = ({ ready }: AmqpQueueSums): boolean => ready !== undefined

/** KEDA reads a missing count as 0. So a request that selects queues by name, as its requests do, fails unless all have their counts. */
const checkCounted = (request: ViewRequest, queues: ReadonlyArray<AmqpQueueDetails>): Answer<void> => {
  const unknown = wantsTotals(request) ? queues.find((queue) => !isCounted(queue)) : undefined
  return unknown === undefined ? Effect.void : unavailable(`the queue ${unknown.name} is unavailable: try again later`)
}

const wantsTotals = (request: ViewRequest): boolean => !request.isSet("disable_stats") || request.isSet("enable_queue_totals")

/** The `message_stats` of these queues together. */
export const queueStats = (queues: ReadonlyArray<AmqpQueueSums>) =>
  withRates(
    Object.entries(flowByField).map(([field, key]) => [
      field,
      sumOf(queues, ({ totals }) => totals[key]),
      sumOf(queues, ({ rates }) => rates[key])
    ])
  )

/** The rates say how fast the counts grow. */
export const queueTotals = (queues: ReadonlyArray<AmqpQueueSums>) => {
  if (!queues.every(isCounted)) return {}
  const ready = [sumOf(queues, (one) => one.ready), sumOf(queues, (one) => one.growth?.ready ?? 0)] as const
  const held = [sumOf(queues, (one) => one.unacknowledged), sumOf(queues, (one) => one.growth?.unacknowledged ?? 0)] as const
  return withRates([
    ["messages", ready[0] + held[0], ready[1] + held[1]],
    ["messages_ready", ...ready],
    ["messages_unacknowledged", ...held]
  ])
}

const addedUp = (queues: ReadonlyArray<AmqpQueueSums>): AmqpQueueSums => {
  const flowOf = (field: "totals" | "rates") => ({
    published: sumOf(queues, (one) => one[field].published),
    delivered: sumOf(queues, (one) => one[field].delivered),
    acknowledged: sumOf(queues, (one) => one[field].acknowledged),
    redelivered: sumOf(queues, (one) => one[field].redelivered)
  })
  if (!queues.every(isCounted)) return { totals: flowOf("totals"), rates: flowOf("rates") }
  return {
    ready: sumOf(queues, (one) => one.ready),
    unacknowledged: sumOf(queues, (one) => one.unacknowledged),
    consumers: sumOf(queues, (one) => one.consumers),
    totals: flowOf("totals"),
    rates: flowOf("rates"),
    growth: {
      ready: sumOf(queues, (one) => one.growth?.ready ?? 0),
      unacknowledged: sumOf(queues, (one) => one.growth?.unacknowledged ?? 0)
    }
  }
}

/** Up to so many queues, the rates of a virtual host are the sums of those of its queues. */
const summedQueuesMax = 1000

/** The number of queues of a virtual host, and the sums of their figures as one part, if there are any. */
export const queueSums = (host: Host): Answer<{ readonly count: number; readonly parts: ReadonlyArray<AmqpQueueSums> }> =>
  Effect.gen(function* () {
    const { sums, total } = yield* host.get<AmqpQueueRange>("/amqp/details/queue-range?limit=0&sums=true")
    if (sums !== undefined && total > summedQueuesMax) return { count: total, parts: [sums] }
    const queues = yield* host.all(queuesPath, (queue: AmqpQueueDetails) => queue)
    return { count: queues.length, parts: queues.length === 0 ? [] : [addedUp(queues)] }
  })

/** RabbitMQ names the type among the arguments of every queue. */
export const argumentsOf = (queue: AmqpQueueSummary) => ({ "x-queue-type": queue.kind, ...queue.arguments })

/** Fields that are undefined are left out of the JSON. */
const queueOf = (request: ViewRequest, { vhost }: Host) => {
  const hasStats = !request.isSet("disable_stats")
  const hasTotals = wantsTotals(request)
  return (queue: AmqpQueueDetails) => ({
    arguments: argumentsOf(queue),
    auto_delete: queue.autoDelete,
    consumers: hasStats && queue.available ? queue.consumers : undefined,
    durable: queue.durable,
    effective_policy_definition: queue.policyDefinition,
    exclusive: queue.exclusive,
    message_bytes_ready: hasStats && queue.available ? queue.readyBytes : undefined,
    message_stats: hasStats && queue.totals.published + queue.totals.delivered > 0 ? queueStats([queue]) : undefined,
    ...(hasTotals && queueTotals([queue])),
    ...(queue.kind !== "classic" && { leader: queue.node, members: queue.members, online: queue.online }),
    delivery_limit: queue.deliveryLimit === null ? "unlimited" : queue.deliveryLimit,
    internal: false,
    internal_owner: false,
    name: queue.name,
    node: queue.node,
    operator_policy: queue.operatorPolicy,
    policy: queue.policy,
    state: queue.available ? "running" : "down",
    type: queue.kind,
    vhost
  })
}

/** The virtual hosts follow each other in the list. Each reports its counts, and the queues that belong to the page. */
const pageOf = (request: ViewRequest, hosts: ReadonlyArray<Host>) =>
  pageResponse(request.query, (skip, size) =>
    Effect.gen(function* () {
      const reverse = request.isSet("sort_reverse")
      const filter = `name=${escaped(request.query.get("name") ?? "")}&regex=${request.isSet("use_regex")}&reverse=${reverse}`
      const page = { total: 0, matching: 0, shown: [] as Array<unknown> }
      const pause = makePause("amqp.queue-routes")
      for (const host of reverse ? [...hosts].reverse() : hosts) {
        yield* pause
        const range = `skip=${Math.max(0, skip - page.matching)}&limit=${size - page.shown.length}`
        const { matching, queues, total } = yield* host.get<AmqpQueueRange>(`/amqp/details/queue-range?${filter}&${range}`)
        if (request.query.get("name")) yield* checkCounted(request, queues)
        page.total += total
        page.matching += matching
        page.shown.push(...queues.map(queueOf(request, host)))
      }
      return page
    })
  )

/** A page in the order of names is cut before its queues are converted. Any other order needs the fields of all queues. */
const list = (request: ViewRequest): Answer<object> =>
  Effect.gen(function* () {
    const sort = request.query.get("sort")
    const hosts = request.query.has("page") ? yield* request.ofHosts((host) => Effect.succeed([host])) : []
    const isInOrder = sort === null || sort === "vhost" || (sort === "name" && hosts.length === 1)
    // The page is missing if a virtual host has just been deleted.
    const page = hosts.length > 0 && isInOrder ? yield* unlessMissing(pageOf(request, hosts)) : undefined
    const itemsOf = (host: Host) => Effect.map(host.named<AmqpQueueDetails>(queuesPath), Stream.map(queueOf(request, host)))
    return page ?? (yield* request.itemsOfHosts(itemsOf))
  })

export const queueNamed = (host: Host, name: string) => host.get<AmqpQueueDetails>(`${queuesPath}/${escaped(name)}`)

const pathOf = (request: ViewRequest) => `/amqp/queues/${escaped(request.part("name"))}`

const PutBody = Schema.Struct({ durable: flag(false), auto_delete: flag(false), arguments: table })

export const queueRoutes: ViewRoutes = {
  "GET /queues": list,
  "GET /queues/detailed": list,
  "GET /queues/:vhost": list,
  "GET /queues/:vhost/:name": (request) =>
    Effect.gen(function* () {
      const { host } = request
      const queue = yield* queueNamed(host, request.part("name"))
      yield* checkCounted(request, [queue])
      const consumers = queue.consumers === 0 ? [] : yield* consumersOf(host)
      return { ...queueOf(request, host)(queue), consumer_details: consumers.filter((one) => one.queue.name === queue.name) }
    }),
  "PUT /queues/:vhost/:name": (request) =>
    Effect.flatMap(bodyOf(PutBody), ({ auto_delete: autoDelete, ...given }) =>
      put(queueNamed(request.host, request.part("name")), request.host.call("PUT", pathOf(request), { ...given, autoDelete }))
    ),
  "DELETE /queues/:vhost/:name": (request) =>
    deleted(
      request.host.call(
        "DELETE",
        `${pathOf(request)}?ifEmpty=${request.isSet("if-empty")}&ifUnused=${request.isSet("if-unused")}`
      )
    ),
  "DELETE /queues/:vhost/:name/contents": (request) => deleted(request.host.call("POST", `${pathOf(request)}/purge`))
}
