/**
 * `effectmq alarm`: what an operator has to know of.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { call, nodeOptions } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"
import { date, json, line, table } from "../output/Output.js"

const listAlarms = Command.make(
  "list",
  {
    history: Flags.flag("history", "include resolved alarms"),
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      const answer = yield* call(options, "GET /alarms")
      if (options.json) return yield* json(answer)
      const shown = options.history ? [...answer.active, ...answer.history] : answer.active
      if (shown.length === 0) return yield* line("No alarms.")
      const rows = shown.map((each) => [each.name, date(each.raisedAtMs), date(each.clearedAtMs), each.message])
      yield* line(table(["alarm", "since", "until", "what it means"], rows))
    })
).pipe(Command.withDescription("list alarms"))

export const alarm = Command.make("alarm").pipe(Command.withDescription("list alarms"), Command.withSubcommands([listAlarms]))
