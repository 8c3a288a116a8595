/**
 * `effectmq changes`: the latest changes of all nodes, with their old and new values.
 */
import { changedValueText } from "@effectmq/schemas/admin/changedValueText"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import { call, nodeOptions } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"
import { date, list } from "../output/Output.js"

export const changes = Command.make(
  "changes",
  { limit: Flags.integer("limit", "maximum number to list").pipe(Flag.withDefault(100)), ...nodeOptions },
  (options) =>
    Effect.gen(function* () {
      const found = yield* call(options, "GET /changes", { query: { limit: options.limit } })
      yield* list(options.json, found, ["time", "tenant", "by", "change", "target", "values"], (each) => [
        date(each.atMs),
        each.tenant || undefined,
        each.by,
        each.count === 1 ? each.change : `${each.change} (${each.count} times)`,
        each.target,
        each.values?.map(changedValueText).join("; ") ?? each.detail
      ])
    })
).pipe(Command.withDescription("list recent changes with their old and new values"))
