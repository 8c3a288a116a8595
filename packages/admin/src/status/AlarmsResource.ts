/**
 * `/alarms`: conditions an operator has to know of.
 */
import type { AlarmSummary } from "@effectmq/schemas/admin/Alarms"
import type { Alarm } from "@effectmq/metrics/Alarms"
import { Alarms } from "@effectmq/metrics/Alarms"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { NodeState } from "../NodeState.js"
import { ok } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"

interface Answer {
  readonly active: ReadonlyArray<AlarmSummary>
  readonly history: ReadonlyArray<AlarmSummary>
}

const summaryOf = (alarm: Alarm): AlarmSummary => ({ ...alarm, clearedAtMs: alarm.clearedAtMs ?? null })

export const handlers = [
  handle(coreRoutes, "GET /alarms", function* () {
    const alarms = yield* Alarms
    const { ofProcesses } = yield* NodeState
    const own: Answer = { active: alarms.active().map(summaryOf), history: alarms.history().map(summaryOf) }
    const others = ofProcesses === undefined ? [] : yield* ofProcesses("/api/v1/alarms")
    const all = [own, ...others.map((text) => JSON.parse(text) as Answer)]
    return ok({ active: all.flatMap(({ active }) => active), history: all.flatMap(({ history }) => history) })
  })
]
