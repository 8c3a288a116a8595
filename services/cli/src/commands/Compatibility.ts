/**
 * `effectmq cluster compatibility`: shows and raises the compatibility level.
 */
import * as Command from "effect/cli/Command"
import type { CompatibilityStatus, PendingChange } from "@effectmq/schemas/admin/Compatibility"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { call, nodeOptions } from "../adminClient/AdminClient.js"
import { changeText, levelText, noteText } from "../output/compatibilityText.js"
import { confirmLoss, yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { done, wrap } from "../output/Output.js"

const textWidth = 100

const listed = (heading: string, items: ReadonlyArray<string>): string =>
  [heading, ...items.map((item) => `- ${wrap(item, textWidth).join("\n  ")}`)].join("\n")

const withChanges = (heading: string, changes: ReadonlyArray<PendingChange>): string => listed(heading, changes.map(changeText))

const withNotes = (text: string, { migrationNotes = [] }: CompatibilityStatus): string =>
  migrationNotes.length === 0
    ? text
    : `${listed("The migration of older data left these notes:", migrationNotes.map(noteText))}\n${text}`

const show = Command.make("show", nodeOptions, (options) =>
  Effect.flatMap(call(options, "GET /cluster/compatibility"), (status) =>
    done(options.json, withNotes(withChanges(levelText(status), status.pending), status), status)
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
      if (made.length > 0)
        yield* confirmLoss(target, withNotes(withChanges(`Raising the level to ${level} makes these changes:`, made), before))
      const after = yield* call(target, "PUT /cluster/compatibility", { body: { level } })
      const text =
        made.length === 0
          ? `The compatibility level is already ${level}.`
          : withChanges(`Raised the compatibility level from ${before.level} to ${level}, with these changes:`, made)
      yield* done(target.json, text, after)
    })
).pipe(Command.withDescription("finish an upgrade, which ends the way back to the previous release"))

export const compatibility = Command.make("compatibility").pipe(
  Command.withDescription("show or raise the compatibility level"),
  Command.withSubcommands([show, raise])
)
