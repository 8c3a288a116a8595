/**
 * `effectmq doctor`: checks a running node or cluster against the production checklist. It changes nothing.
 */
import * as Command from "@effect/cli/Command"
import * as Options from "@effect/cli/Options"
import { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { Diagnostics } from "@effectmq/schemas/admin/Diagnostics"
import { formatDuration } from "@effectmq/schemas/Units"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { call, nodeOptions } from "../AdminClient.js"
import { failed } from "../CliFailure.js"
import { diagnose, reportText, totalsText } from "../doctor/diagnose.js"
import { checkNames } from "../doctor/Finding.js"
import * as Flags from "../internal/Flags.js"
import { json, line } from "../Output.js"
import { period, quantityOption } from "../UnitOptions.js"

const backupAgeMsDefault = 2 * 86_400_000

const options = {
  strict: Flags.flag("strict", "exit with 1 on warnings too, not only on errors"),
  skip: Options.choice("skip", checkNames).pipe(Options.withDescription("leave out this check"), Options.repeated),
  backupAgeMsMax: quantityOption(
    "backup-age-max",
    period,
    `warn if the last backup is older than this; default: ${formatDuration(backupAgeMsDefault)}`
  ).pipe(Options.withDefault(backupAgeMsDefault)),
  ...nodeOptions
}

export const doctor = Command.make("doctor", options, ({ backupAgeMsMax, skip, strict, ...target }) =>
  Effect.gen(function* () {
    // This call comes first so that the next one, whose duration limits the precision of the clock check, has an open connection.
    const cluster = yield* call(target, { path: ["cluster"] }, ClusterStatus)
    const askedAtMs = yield* Clock.currentTimeMillis
    const all = yield* Effect.mapError(call(target, { path: ["diagnostics"] }, Diagnostics), (failure) =>
      failure.message.startsWith("there is no GET")
        ? failed("this node runs a release without doctor: upgrade it first")
        : failure
    )
    const answeredAtMs = yield* Clock.currentTimeMillis
    const isProcess = ({ processOfNodeId }: (typeof all)[number]) => all.some(({ nodeId }) => nodeId === processOfNodeId)
    const nodes = all.filter((one) => !isProcess(one))
    const report = diagnose({ nodes, processes: all.filter(isProcess), cluster, askedAtMs, answeredAtMs, backupAgeMsMax }, skip)
    const isPassed = report.errors === 0 && !(strict && report.warnings > 0)
    yield* target.json ? json({ isPassed, ...report }) : line(reportText(report))
    if (!isPassed) return yield* failed(`doctor found ${totalsText(report)}`)
    if (!target.json) yield* line(`\nFound ${totalsText(report)}.`)
  })
).pipe(Command.withDescription("check a running node or cluster against the production checklist"))
