/** `/api/queues`. */
import type { AmqpFlow, AmqpQueueDetails } from "@effectmq/schemas/admin/AmqpDetails"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { consumersOf } from "./connectionRoutes.js"
import { bodyOf, deleted, escaped, flag, type Host, put, table, type ViewRequest, type ViewRoutes } from "./ViewRequest.js"

export const queuesPath = "/amqp/details/queues"

export const messageStats = (totals: AmqpFlow, rates: AmqpFlow) => ({
  ack: totals.acknowledged,
  ack_details: { rate: rates.acknowledged },
  deliver_get: totals.delivered,
  deliver_get_details: { rate: rates.delivered },
  publish: totals.published,
  publish_details: { rate: rates.published },
  redeliver: totals.redelivered,
  redeliver_details: { rate: rates.redelivered }
})

/** RabbitMQ names the type among the arguments of every queue. */
export const argumentsOf = (queue: AmqpQueueDetails) => ({ "x-queue-type": queue.kind, ...queue.arguments })

/** Fields that are undefined are left out of the JSON. */
const queueOf = (request: ViewRequest, { vhost }: Host) => {
  const hasStats = !request.isSet("disable_stats")
  const hasTotals = hasStats || request.isSet("enable_queue_totals")
  return (queue: AmqpQueueDetails) => ({
    arguments: argumentsOf(queue),
    auto_delete: queue.autoDelete,
    consumers: hasStats ? queue.consumers : undefined,
    durable: queue.durable,
    effective_policy_definition: queue.policyDefinition,
    exclusive: queue.exclusive,
    message_bytes_ready: hasStats ? queue.readyBytes : undefined,
    message_stats:
      hasStats && queue.totals.published + queue.totals.delivered > 0 ? messageStats(queue.totals, queue.rates) : undefined,
    messages: hasTotals ? queue.ready + queue.unacknowledged : undefined,
    messages_ready: hasTotals ? queue.ready : undefined,
    messages_unacknowledged: hasTotals ? queue.unacknowledged : undefined,
    name: queue.name,
    node: queue.node,
    operator_policy: queue.operatorPolicy,
    policy: queue.policy,
    state: queue.available ? "running" : "down",
    type: queue.kind,
    vhost
  })
}

const list = (request: ViewRequest) => request.ofHosts((host) => host.all(queuesPath, queueOf(request, host)))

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
