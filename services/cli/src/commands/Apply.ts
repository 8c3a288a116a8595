/**
 * `effectmq apply` and `effectmq export`: the tenants of a cluster and their objects as one file.
 */
import process from "node:process"
import { about } from "@effectmq/schemas/apply/AdminPort"
import type { Step } from "@effectmq/schemas/apply/Kind"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { nodeOptions } from "../adminClient/AdminClient.js"
import { adminPortOf, toApplyError, toCliFailure } from "../adminClient/adminPort.js"
import { usage } from "../CliFailure.js"
import { readDocument } from "../files/readDocument.js"
import { requireConsent, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { json, line } from "../output/Output.js"

const counted = ({ length }: ReadonlyArray<Step>, noun: string): string => `${length} ${noun}${length === 1 ? "" : "s"}`

const withoutWork = ({ completesChange: _completes, run: _run, turn: _turn, ...step }: Step) => step

export const apply = Command.make(
  "apply",
  {
    file: Flags.argument("file", "YAML or JSON: the tenants with their objects, as effectmq export prints them"),
    dryRun: Flags.flag("dry-run", "only list the changes"),
    prune: Flags.flag("prune", "in the tenants of the file, remove the objects that the file does not have"),
    pruneTenants: Flags.flag("prune-tenants", "remove the tenants that the file does not have, except default"),
    yes,
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { dryRun, prune, pruneTenants } = options
      const { decodeClusterFile } = yield* Effect.promise(() => import("@effectmq/schemas/apply/ClusterFile"))
      const { planFile, runPlan, stepText } = yield* Effect.promise(() => import("@effectmq/schemas/apply/Plan"))
      const file = yield* Effect.mapError(decodeClusterFile(yield* readDocument(options.file)), ({ message }) =>
        usage(`${options.file} is not valid, so nothing was changed:\n${message}`)
      )
      const plan = yield* planFile(adminPortOf(options), file, { prune, pruneTenants, environment: process.env }).pipe(
        about("nothing was changed"),
        Effect.mapError(toCliFailure)
      )
      const { kept, steps } = plan
      if (!options.json) for (const step of steps) yield* line(stepText(step))
      const askConsent = (loss: string) => Effect.mapError(requireConsent(options, loss), toApplyError)
      if (!dryRun) yield* Effect.mapError(runPlan(plan, askConsent), toCliFailure)
      if (options.json) return yield* json({ dryRun, changes: steps.map(withoutWork), kept: kept.map(withoutWork) })
      if (steps.length === 0) yield* line("Nothing to change.")
      else
        yield* line(
          dryRun ? `${counted(steps, "change")} to apply. Nothing was changed.` : `Applied ${counted(steps, "change")}.`
        )
      if (kept.length > 0)
        yield* line(`Kept ${counted(kept, "object")} that the file does not have. --prune --dry-run lists them.`)
    })
).pipe(Command.withDescription("make the cluster match a file of tenants, users, topics and more"))

export const exportCluster = Command.make(
  "export",
  { tenant: Flags.optionalText("tenant", "only this tenant; default: all tenants"), ...nodeOptions },
  (options) =>
    Effect.gen(function* () {
      const { exportFile } = yield* Effect.promise(() => import("@effectmq/schemas/apply/exportFile"))
      const admin = adminPortOf({ admin: options.admin, token: options.token })
      const file = yield* Effect.mapError(exportFile(admin, Option.getOrUndefined(options.tenant)), toCliFailure)
      if (options.json) return yield* json(file)
      const { documentText } = yield* Effect.promise(() => import("@effectmq/server/ConfigFile"))
      yield* Effect.sync(() => process.stdout.write(documentText(file)))
    })
).pipe(Command.withDescription("print the file for effectmq apply, without secrets"))
