/**
 * `GET /brokers`: each broker that answers, with its active alarms.
 */
import { memoryUsage } from "node:process"
import { Alarms } from "@effectmq/metrics/Alarms"
import type { BrokerSummary } from "@effectmq/schemas/admin/Status"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { ok } from "../http/AdminRequest.js"
import { NodeState } from "../NodeState.js"
import { ServerSettings } from "../ServerSettings.js"
import { handle } from "../http/handle.js"

export const handlers = [
  handle(coreRoutes, "GET /brokers", function* () {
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
]
