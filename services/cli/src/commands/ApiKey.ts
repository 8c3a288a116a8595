/**
 * `effectmq api-key`: the tokens with which programs call the admin API.
 */
import { AdminRole } from "@effectmq/schemas/metadata/User"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { createOnce } from "../adminClient/createOnce.js"
import { perform } from "../adminClient/perform.js"
import * as Flags from "../options/Flags.js"
import { period, quantityOption } from "../options/UnitOptions.js"
import { validityOf } from "../options/ValidityOptions.js"
import { date, json, line, list } from "../output/Output.js"

const name = Flags.argument("name", "name of the API key")

const none = Option.none()

const create = Command.make(
  "create",
  {
    name,
    role: Flags.optionalChoice("role", AdminRole.literals, "what the key may do in its tenant; default: viewer"),
    duration: Flag.optional(quantityOption("for", period, "valid for this long; default: 90d")),
    until: Flags.optionalText("until", "valid until this time, such as 2027-01-31T08:00Z; default: see --for"),
    ...adminOptions
  },
  Effect.fnUntraced(function* (options) {
    const validity = yield* validityOf({ ...options, from: none, hours: none, timeZone: none })
    const body = {
      name: options.name,
      role: Option.getOrElse(options.role, () => "viewer" as const),
      expiresAtMs: validity?.untilMs
    }
    yield* createOnce(options, {
      what: `API key ${options.name}`,
      // Only the token is printed, so that a script can keep it.
      create: Effect.flatMap(call(options, "POST /api-keys", { body }), (key) => (options.json ? json(key) : line(key.token))),
      read: call(options, "GET /api-keys/:name", { params: { name: options.name } }),
      difference: ({ expiresAtMs, isExpired, role }) => {
        if (isExpired) return Effect.succeed("it has expired")
        if (role !== body.role) return Effect.succeed("role")
        return Effect.succeed(Option.isSome(options.until) && expiresAtMs !== body.expiresAtMs ? "expiry" : undefined)
      },
      changedBy: "effectmq api-key delete, and create it again"
    })
  })
).pipe(Command.withDescription("create an API key, and print its token, which cannot be shown again"))

const listKeys = Command.make("list", adminOptions, (options) =>
  Effect.flatMap(call(options, "GET /api-keys"), (keys) =>
    list(options.json, keys, ["name", "role", "created", "expires", "expired"], (key) => [
      key.name,
      key.role,
      date(key.createdAtMs),
      date(key.expiresAtMs),
      key.isExpired
    ])
  )
).pipe(Command.withDescription("list API keys, without their tokens"))

const deleteKey = Command.make("delete", { name, ...adminOptions }, (options) =>
  perform(options, "DELETE /api-keys/:name", { params: { name: options.name } }, `Deleted API key ${options.name}.`)
).pipe(Command.withDescription("revoke an API key on all nodes"))

export const apiKey = Command.make("api-key").pipe(
  Command.withDescription("manage the keys with which programs call the admin API"),
  Command.withSubcommands([create, listKeys, deleteKey])
)
