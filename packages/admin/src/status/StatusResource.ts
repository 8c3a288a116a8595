/**
 * `GET /status`
 */
import type { Status } from "@effectmq/schemas/admin/Status"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as Effect from "effect/Effect"
import { memoryUsage } from "node:process"
import { resolve } from "node:path"
import { anyFaultOf, NodeState } from "../NodeState.js"
import { ServerSettings } from "../ServerSettings.js"
import { version } from "@effectmq/schemas/Version"
import { ok } from "../http/AdminRequest.js"
import { sumStatus } from "../monitoring/sumFigures.js"
import { handle } from "../http/handle.js"

export const status = Effect.gen(function* () {
  const state = yield* NodeState
  const settings = (yield* ServerSettings).live.current
  const meters = yield* Meters
  const fault = yield* anyFaultOf(state)
  const answer: Status = {
    nodeId: settings["node.id"],
    nodeName: settings["node.name"],
    version,
    phase: state.phase,
    ...(fault === undefined ? {} : { fault }),
    startedAtMs: state.startedAtMs,
    uptimeSeconds: Math.floor(state.uptimeMs() / 1000),
    startMs: state.startMs,
    dataDir: resolve(settings["data.dir"]),
    authentication: state.authentication(),
    ...(state.replacedParts && { replacedParts: state.replacedParts }),
    users: (yield* Metadata).image().usersByName.size,
    listeners: state.listeners,
    residentMemoryBytes: memoryUsage.rss(),
    meters: Object.fromEntries([...meters.snapshot()].filter(([, value]) => Number.isFinite(value)))
  }
  if (state.ofProcesses === undefined) return answer
  const others = (yield* state.ofProcesses("/api/v1/status")).map((text) => JSON.parse(text) as Status)
  return sumStatus(answer, others)
})

export const handlers = [handle(coreRoutes, "GET /status", () => Effect.map(status, ok))]
