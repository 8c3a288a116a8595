/**
 * `effectmq sealed`: which destinations take only payloads that are encrypted end to end.
 */
import { sealedTargets } from "@effectmq/schemas/metadata/Sealing"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { done, list } from "../output/Output.js"

const destination = {
  target: Argument.Literals("target", sealedTargets).pipe(
    Argument.withDescription("topic (stored), filter (of MQTT) or exchange")
  ),
  name: Flags.argument("name", "its name, or the filter"),
  ...adminOptions
}

const add = Command.make("add", destination, ({ name, target, ...options }) =>
  Effect.flatMap(call(options, "PUT /sealed/:target/:name", { params: { target, name } }), (added) =>
    done(options.json, `The ${target} ${name} now accepts only sealed payloads.`, added)
  )
).pipe(Command.withDescription("refuse unsealed payloads there, from all protocols"))

const remove = Command.make("remove", destination, ({ name, target, ...options }) =>
  perform(options, "DELETE /sealed/:target/:name", { params: { target, name } }, `The ${target} ${name} now accepts any payload.`)
).pipe(Command.withDescription("accept any payload again"))

const listAll = Command.make("list", adminOptions, (options) =>
  Effect.flatMap(call(options, "GET /sealed"), (all) =>
    list(options.json, all, ["target", "name"], ({ name, target }) => [target, name])
  )
).pipe(Command.withDescription("list destinations that require sealed payloads"))

export const sealed = Command.make("sealed").pipe(
  Command.withDescription("require end-to-end encrypted payloads on topics, filters and exchanges"),
  Command.withSubcommands([add, listAll, remove])
)
