/**
 * `effectmq ban`: who may not connect.
 */
import { BanKind } from "@effectmq/schemas/metadata/Ban"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { date, done, list } from "../output/Output.js"
import { quantityOption, seconds as wholeSeconds } from "../options/UnitOptions.js"

const kind = Argument.Literals("user|clientId|address|pattern", BanKind.literals).pipe(
  Argument.withDescription("what the ban applies to")
)
const value = Flags.argument("value", "a name, an address or block, or a pattern of client ids with * and ?")

const add = Command.make(
  "add",
  {
    kind,
    value,
    reason: Flags.text("reason", "the reason, shown in the list; default: none").pipe(Flag.withDefault("")),
    seconds: Flag.optional(
      quantityOption("for", wholeSeconds, "how long the ban lasts (a number is seconds); default: permanent")
    ),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const seconds = Option.getOrElse(options.seconds, () => 1)
      if (seconds < 1) return yield* Effect.fail(usage(`--for ${seconds}: expected 1 or more`))
      const nowMs = yield* Clock.currentTimeMillis
      const untilMs = Option.getOrUndefined(Option.map(options.seconds, (seconds) => nowMs + seconds * 1000))
      const body = { reason: options.reason, untilMs }
      const ban = yield* call(options, "PUT /bans/:kind/:value", { params: { kind: options.kind, value: options.value }, body })
      yield* done(
        options.json,
        `The ${ban.kind} ${ban.value} is banned${untilMs === undefined ? "" : ` until ${date(untilMs)}`}.`,
        ban
      )
    })
).pipe(Command.withDescription("ban a user, client id, address or pattern of client ids"))

const listBans = Command.make("list", adminOptions, (options) =>
  Effect.gen(function* () {
    const bans = yield* call(options, "GET /bans")
    yield* list(options.json, bans, ["kind", "value", "until", "by", "reason"], (ban) => [
      ban.kind,
      ban.value,
      ban.untilMs === undefined ? "for ever" : date(ban.untilMs),
      ban.by,
      ban.reason
    ])
  })
).pipe(Command.withDescription("list active bans"))

const deleteBan = Command.make("delete", { kind, value, ...adminOptions }, (options) =>
  perform(
    options,
    "DELETE /bans/:kind/:value",
    { params: { kind: options.kind, value: options.value } },
    `The ${options.kind} ${options.value} is no longer banned.`
  )
).pipe(Command.withDescription("lift a ban"))

export const ban = Command.make("ban").pipe(
  Command.withDescription("manage bans"),
  Command.withSubcommands([add, listBans, deleteBan])
)
