/**
 * `/amqp/details/queues/:name/history`, and the sampling that fills it.
 */
import { ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { lookThrough } from "@effectmq/admin/http/NamePages"
import { handle } from "@effectmq/admin/http/handle"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import type { AmqpServerService } from "../AmqpServer.js"
import { hostOf, refreshed } from "./AmqpHost.js"
import { queueNamed } from "./AmqpResource.js"
import type { QueueHistory } from "./QueueHistory.js"
import { hasCounts } from "../queue/knownCounts.js"

const queuesPerTurn = 4000
/** A refresh waits for other nodes. */
const refreshesAtOnce = 16

/** One round over the queues of all virtual hosts that are open on this node. */
export const sampleQueues = (server: AmqpServerService, history: QueueHistory, tenants: Iterable<string>) =>
  Effect.gen(function* () {
    const hosts = Array.from(tenants).flatMap((name) => server.hosts.get(name) ?? [])
    yield* Effect.forEach(hosts, refreshed, { concurrency: refreshesAtOnce, discard: true })
    const queues = function* () {
      for (const { topology } of hosts) yield* topology.queuesByName.values()
    }
    if (history.passes.isNeeded) {
      history.passes.begin(hosts.reduce((sum, { topology }) => sum + topology.queuesByName.size, 0))
      yield* lookThrough(queues(), queuesPerTurn, ({ queue }) => {
        if (hasCounts(queue)) history.sample(queue)
        return true
      })
    }
    history.endRound(yield* Clock.currentTimeMillis)
  })

export const handlers = (history: QueueHistory) => [
  handle(amqpRoutes, "GET /amqp/details/queues/:name/history", function* (request) {
    const { queue } = yield* queueNamed(yield* hostOf(yield* tenant), request.params.name)
    return ok({ samples: history.samplesOf(queue) })
  })
]
