/**
 * Collects the facts for the checks of `effectmq doctor` from the admin API, and runs the checks.
 */
import type { JobStatus } from "@effectmq/schemas/admin/Rules"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { type AdminTarget, call } from "../adminClient/AdminClient.js"
import type { CliFailure } from "../CliFailure.js"
import { diagnose, type Report } from "./diagnose.js"
import type { CheckName, WaitingJob } from "./Finding.js"

export const backupAgeMsDefault = 2 * 86_400_000

export interface ExamineOptions {
  readonly backupAgeMsMax?: number
  readonly skip?: ReadonlyArray<CheckName>
}

const waitingJobsOf = (target: AdminTarget, tenant: string) =>
  Effect.gen(function* () {
    const rules = yield* call({ ...target, tenant }, "GET /rules")
    const connectors = yield* call({ ...target, tenant }, "GET /connectors")
    const waiting = (kind: string, jobs: ReadonlyArray<{ readonly name: string; readonly status: JobStatus }>) =>
      jobs.flatMap(
        ({ name, status: { lag, waitsForMirror: mirror } }): ReadonlyArray<WaitingJob> =>
          mirror === undefined ? [] : [{ title: `${kind} ${name}`, tenant, mirror, lag }]
      )
    return [...waiting("rule", rules), ...waiting("connector", connectors)]
  }).pipe(
    // The other checks must also work in a cluster that is too impaired to list its jobs.
    Effect.orElseSucceed(() => [])
  )

export const examine = (
  target: AdminTarget,
  { backupAgeMsMax = backupAgeMsDefault, skip }: ExamineOptions = {}
): Effect.Effect<Report, CliFailure> =>
  Effect.gen(function* () {
    // This call comes first so that the next one, whose duration limits the precision of the clock check, has an open connection.
    const cluster = yield* call(target, "GET /cluster")
    const askedAtMs = yield* Clock.currentTimeMillis
    const all = yield* call(target, "GET /diagnostics")
    const answeredAtMs = yield* Clock.currentTimeMillis
    const compatibility = yield* call(target, "GET /cluster/compatibility")
    const isProcess = ({ processOfNodeId }: (typeof all)[number]) => all.some(({ nodeId }) => nodeId === processOfNodeId)
    const nodes = all.filter((one) => !isProcess(one))
    const processes = all.filter(isProcess)
    const tenants = nodes[0]?.tenantsWithMirrors ?? []
    const waitingJobs = (yield* Effect.forEach(tenants, (tenant) => waitingJobsOf(target, tenant))).flat()
    return diagnose({ nodes, processes, cluster, compatibility, waitingJobs, askedAtMs, answeredAtMs, backupAgeMsMax }, skip)
  })
