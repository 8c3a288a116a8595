/**
 * `GET /brokers`: each broker that answers, with its active alarms.
 */
import { memoryUsage } from "node:process"
import * as HttpRouter from "@effect/platform/HttpRouter"
import { Alarms } from "@effectmq/metrics/Alarms"
import type { BrokerSummary } from "@effectmq/schemas/admin/Status"
import * as Effect from "effect/Effect"
import { ok } from "../http/AdminRequest.js"
import { NodeState } from "../NodeState.js"
import { ServerSettings } from "../ServerSettings.js"

const own = Effect.gen(function* () {
  const { settings } = (yield* ServerSettings).atStart
  const summary: BrokerSummary = {
    nodeId: settings["node.id"],
    name: settings["node.name"],
    uptimeMs: Math.floor((yield* NodeState).uptimeMs()),
    residentMemoryBytes: memoryUsage.rss(),
    alarms: (yield* Alarms).active().map(({ name }) => name)
  }
  return ok([summary])
})

export const router = HttpRouter.empty.pipe(HttpRouter.get("/brokers", own))
