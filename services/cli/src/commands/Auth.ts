/**
 * `effectmq auth`: why a login is accepted or refused.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { failed } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { date, json, line, record, table } from "../output/Output.js"
import { oneAtMost, passwordOf, passwordOptions } from "../options/PasswordOptions.js"

const tryLogin = Command.make(
  "try",
  {
    user: Flags.argument("user", "user name; without it, the password is checked as a token").pipe(Argument.optional),
    ...passwordOptions,
    listener: Flags.optionalText("listener", "listener whose login chain is used, such as kafka.tls or admin; default: mqtt.tcp"),
    clientId: Flags.optionalText("client-id", "the client's id, for bans; default: none"),
    address: Flags.optionalText("address", "the client's address, for bans; default: none"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      yield* oneAtMost(options)
      const body = {
        user: Option.getOrUndefined(options.user),
        password: yield* passwordOf(options, "once"),
        isToken: Option.isNone(options.user),
        listener: Option.getOrUndefined(options.listener),
        clientId: Option.getOrUndefined(options.clientId),
        address: Option.getOrUndefined(options.address)
      }
      const trial = yield* call(options, "POST /auth/try", { body, answerMsMax: 120_000 })
      const { principal, refusal, steps } = trial
      if (options.json) yield* json(trial)
      else {
        yield* line(
          table(
            ["step", "by", "what"],
            steps.map(({ by, text }, at) => [at + 1, by, text])
          )
        )
        if (principal !== null) {
          yield* line("")
          yield* record(false, principal, [
            ["user", principal.user ?? "anonymous"],
            ["tenant", principal.tenant],
            ["superuser", principal.superuser],
            ["groups", principal.groups.join(", ") || "none"],
            ["roles", principal.roles.join(", ") || "none"],
            ["admin role", principal.adminRole ?? "none"],
            ["expires", principal.expiresAtMs === null ? "never" : date(principal.expiresAtMs)]
          ])
        }
        if (refusal === null) yield* line("The login is accepted.")
      }
      if (refusal !== null) yield* Effect.fail(failed(`login refused: ${refusal}`))
    })
).pipe(Command.withDescription("explain a login step by step"))

export const auth = Command.make("auth").pipe(Command.withDescription("debug client logins"), Command.withSubcommands([tryLogin]))
