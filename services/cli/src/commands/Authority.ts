/**
 * `effectmq authority`: the certificate authorities whose client certificates belong to a tenant.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { perform } from "../adminClient/perform.js"
import { usage } from "../CliFailure.js"
import { textOf } from "../files/TextFile.js"
import * as Flags from "../options/Flags.js"
import { date, done, list } from "../output/Output.js"

const name = Flags.argument("name", "name of the authority within its tenant")

const set = Command.make(
  "set",
  {
    name,
    file: Argument.String("file").pipe(
      Argument.mapEffect(Flags.readFile),
      Argument.withDescription("PEM file with the authority's certificate")
    ),
    ...adminOptions
  },
  Effect.fnUntraced(function* (options) {
    const [[file, bytes], tenant] = [options.file, options.tenant]
    const certificate = yield* textOf(file, bytes)
    if (certificate.includes("PRIVATE KEY")) return yield* usage(`${file} contains a private key: give only the certificate`)
    const authority = yield* call(options, "PUT /authorities/:name", { params: { name: options.name }, body: { certificate } })
    const sentence = `The certificates of ${authority.subject} belong to tenant ${tenant}. Add the authority to the listeners' caFile too.`
    yield* done(options.json, sentence, authority)
  })
).pipe(Command.withDescription("give a certificate authority to a tenant, or replace the one of that name"))

const listAuthorities = Command.make("list", adminOptions, (options) =>
  Effect.flatMap(call(options, "GET /authorities"), (all) =>
    list(options.json, all, ["name", "subject", "expires"], (one) => [one.name, one.subject, date(one.expiresAtMs)])
  )
).pipe(Command.withDescription("list a tenant's certificate authorities"))

const deleteAuthority = Command.make("delete", { name, ...adminOptions }, (options) =>
  perform(
    options,
    "DELETE /authorities/:name",
    { params: { name: options.name } },
    `The certificates of ${options.name} no longer log in. To end their connections, remove the authority from the listeners' caFile.`
  )
).pipe(Command.withDescription("withdraw an authority, so that its certificates enter no tenant"))

export const authority = Command.make("authority").pipe(
  Command.withDescription("manage the certificate authorities of tenants"),
  Command.withSubcommands([set, listAuthorities, deleteAuthority])
)
