/**
 * `effectmq cluster compatibility`: shows and raises the compatibility level.
 */
import * as Command from "effect/cli/Command"
import type { PendingChange } from "@effectmq/schemas/admin/Compatibility"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { call, nodeOptions } from "../admin/AdminClient.js"
import { changeText, levelText } from "../output/compatibilityText.js"
import { confirmLoss, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { done, wrap } from "../output/Output.js"

const textWidth = 100

const withChanges = (heading: string, changes: ReadonlyArray<PendingChange>): string =>
  [heading, ...changes.map((change) => `- ${wrap(changeText(change), textWidth).join("\n  ")}`)].join("\n")

const show = Command.make("show", nodeOptions, (options) =>
  Effect.flatMap(call(options, "GET /cluster/compatibility"), (status) =>
    done(options.json, withChanges(levelText(status), status.pending), status)
  )
).pipe(Command.withDescription("show the compatibility level, and what raising it would change"))

const raise = Command.make(
  "raise",
  { to: Flags.optionalInteger("to", "level to raise it to; default: the newest"), yes, ...nodeOptions },
  ({ to, ...target }) =>
    Effect.gen(function* () {
      const before = yield* call(target, "GET /cluster/compatibility")
      const level = Option.getOrElse(to, () => before.newestLevel)
      const made = before.pending.filter((change) => change.level <= level)
      if (made.length > 0) yield* confirmLoss(target, withChanges(`Raising the level to ${level} makes these changes:`, made))
      const after = yield* call(target, "PUT /cluster/compatibility", { body: { level } })
      const text =
        made.length === 0
          ? `The compatibility level is already ${level}.`
          : withChanges(`Raised the compatibility level from ${before.level} to ${level}, with these changes:`, made)
      yield* done(target.json, text, after)
    })
).pipe(Command.withDescription("turn on the changes of behaviour that an upgrade has held back"))

export const compatibility = Command.make("compatibility").pipe(
  Command.withDescription("show or raise the compatibility level"),
  Command.withSubcommands([show, raise])
)
