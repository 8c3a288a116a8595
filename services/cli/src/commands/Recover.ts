/**
 * `effectmq cluster recover`: turns the survivors of a cluster that has lost its majority into a working cluster. It runs on stopped nodes.
 */
import process from "node:process"
import type { RecoveryReport } from "@effectmq/server/backup/RecoverCluster"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { json as jsonOption } from "../adminClient/AdminClient.js"
import { failed, usage } from "../CliFailure.js"
import { answerTo, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { saveFile } from "../files/saveFile.js"
import { done, line } from "../output/Output.js"
import { loadSettings, settingsOptions } from "../options/SettingsOptions.js"

const options = {
  survivors: Flags.optionalText(
    "survivors",
    "ids of all nodes whose data directories still exist, such as 1,2; default: only this node"
  ),
  save: Flags.optionalText(
    "save",
    "only write this node's state to a file, for a recovery with several surviving voters; default: recover now"
  ),
  from: Flags.repeatedText("from", "a file written by --save or by cluster export"),
  dryRun: Flags.flag("dry-run", "only report what may be lost"),
  yes,
  json: jsonOption,
  ...settingsOptions
}

const confirmation = "recover"

const reportText = (report: RecoveryReport): string => {
  const listing = (text: string, names: ReadonlyArray<string | number>) =>
    names.length === 0 ? [] : [`${text}: ${names.join(", ")}`]
  return [
    ...listing("Surviving nodes", report.survivors),
    ...listing("Nodes that are given up, and can never rejoin with their data", report.lostNodes),
    `The metadata log is kept up to entry ${report.lastIndex}. Later changes of users, rights, topics and queues are lost.`,
    ...listing("Shard groups that lose nothing", report.wholeGroups),
    ...listing("Shard groups that may lose their newest acknowledged writes", report.reducedGroups),
    ...listing("  of these, groups whose surviving replicas were already behind", report.laggingGroups),
    ...listing("Shard groups that are lost, with their MQTT sessions, delayed messages and committed offsets", report.lostGroups),
    ...listing("  partitions that are recreated empty", report.partitions),
    ...listing("  tenants that lose queued AMQP messages", report.virtualHosts)
  ].join("\n")
}

const setAsideWarning = (folder: string): string =>
  `Warning: this node has moved damaged files to ${folder}. Unless it has copied its replicas again since then, they are empty or incomplete, ` +
  "whatever the report says. Keep that folder, and read the section on damaged survivors in the manual's page on disaster recovery.\n"

/** Unlike other commands, a recovery asks without a terminal too, and needs more than one key. */
const isConfirmed = Effect.map(
  answerTo(`This cannot be undone. Make sure that the lost nodes stay off, and type "${confirmation}" to continue: `),
  (answer) => answer === confirmation
)

const idsOf = (text: string) =>
  /^\s*[1-9]\d{0,9}(\s*,\s*[1-9]\d{0,9})*\s*$/.test(text)
    ? Effect.succeed(text.split(",").map(Number))
    : Effect.fail(usage(`--survivors: expected node ids such as 1,2, got ${text}`))

const asFailure = ({ message }: { readonly message: string }) => failed(message)

export const recover = Command.make("recover", options, ({ dryRun, from, json, save, survivors: listed, yes, ...choice }) =>
  Effect.gen(function* () {
    const survivors = Option.isNone(listed) ? undefined : yield* idsOf(listed.value)
    if (Option.isSome(save) && (survivors !== undefined || from.length > 0 || dryRun || yes))
      return yield* usage("--save only writes a file: use --survivors, --from, --dry-run and --yes in a second run")
    const resolved = yield* loadSettings(choice)
    // The metadata hold password hashes.
    process.umask(0o077)
    const { planRecovery, saveState, setAsideFolders } = yield* Effect.promise(
      () => import("@effectmq/server/backup/RecoverCluster")
    )
    for (const folder of yield* setAsideFolders(resolved)) process.stderr.write(setAsideWarning(folder))
    if (Option.isSome(save)) {
      const file = save.value
      const bytes = yield* Effect.mapError(saveState(resolved), asFailure)
      yield* saveFile(file, bytes)
      return yield* done(
        json,
        `The state of this node is in ${file}. Copy it to the other survivors. It holds password hashes: keep it safe.`,
        { file }
      )
    }
    const plan = yield* Effect.mapError(planRecovery(resolved, { survivors, files: from }), asFailure)
    if (plan === undefined)
      return yield* done(json, "There is nothing to recover: this node's cluster has no lost node. Start it.", {
        isChanged: false
      })
    const { carryOut, report } = plan
    if (!json) yield* line(reportText(report))
    if (dryRun) return yield* done(json, "Nothing was changed.", { ...report, isChanged: false })
    if (!yes && json) return yield* usage("--json needs --dry-run or --yes")
    if (!yes && !(yield* isConfirmed)) return yield* failed("the recovery was not confirmed, and nothing was changed")
    yield* Effect.mapError(carryOut, asFailure)
    const next =
      report.voters.length > 1
        ? `Run the same command on each of the nodes ${report.voters.join(", ")}, and then start all survivors.`
        : "Start the survivors, and add new nodes with effectmq cluster add."
    yield* done(json, `This node now belongs to the cluster ${report.clusterId}. ${next}`, { ...report, isChanged: true })
  }).pipe(Effect.scoped)
).pipe(Command.withDescription("rebuild a cluster from its surviving nodes after a majority is lost; run it on a stopped node"))
