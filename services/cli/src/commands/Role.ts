/**
 * `effectmq role`: named sets of rules, and who holds them.
 */
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import { AdminRole } from "@effectmq/schemas/metadata/User"
import { validityText } from "@effectmq/schemas/metadata/WeeklyHours"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { done, json, line, list, record, table } from "../output/Output.js"
import { validityOf, validityOptions } from "../options/ValidityOptions.js"

const name = Flags.argument("role", "name of the role")

const granteeOptions = {
  user: Flags.optionalText("user", "a user of the broker, of a token or of LDAP; --user or --group is required; default: none"),
  group: Flags.optionalText("group", "a group from tokens or LDAP; default: none")
}

const granteeOf = ({ group, user }: Readonly<Record<"user" | "group", Option.Option<string>>>) =>
  Option.isSome(user) === Option.isSome(group)
    ? Effect.fail(usage("exactly one of --user and --group is required"))
    : Effect.succeed(Option.isSome(user) ? ["user", user.value] : ["group", Option.getOrThrow(group)])

const set = Command.make(
  "set",
  {
    name,
    adminRole: Flags.optionalChoice(
      "admin-role",
      AdminRole.literals,
      "what its holders may do in the dashboard and the admin API; default: no access"
    ),
    ...validityOptions,
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const body = { adminRole: Option.getOrUndefined(options.adminRole), validity: yield* validityOf(options) }
      const role = yield* call(options, "PUT /roles/:name", { params: { name: options.name }, body })
      const hint = role.ruleIds.length === 0 ? ` Give it rules with effectmq acl add ... --role ${role.name}.` : ""
      yield* done(
        options.json,
        `Set role ${role.name} (${validityText(role.validity)}; admin role: ${role.adminRole ?? "none"}).${hint}`,
        role
      )
    })
).pipe(Command.withDescription("create a role, or replace its admin role and times"))

const grant = Command.make("grant", { name, ...granteeOptions, ...validityOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const [kind, grantee] = yield* granteeOf(options)
    const validity = yield* validityOf(options)
    yield* perform(
      options,
      "PUT /roles/:name/grants/:kind/:grantee",
      { params: { name: options.name, kind, grantee }, body: { validity } },
      `The ${kind} ${grantee} has the role ${options.name} (${validityText(validity)}).`
    )
  })
).pipe(Command.withDescription("grant a role to a user or a group"))

const revoke = Command.make("revoke", { name, ...granteeOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const [kind, grantee] = yield* granteeOf(options)
    yield* perform(
      options,
      "DELETE /roles/:name/grants/:kind/:grantee",
      { params: { name: options.name, kind, grantee } },
      `The role ${options.name} is revoked from the ${kind} ${grantee}.`
    )
  })
).pipe(Command.withDescription("revoke a role"))

const listRoles = Command.make("list", adminOptions, (options) =>
  Effect.gen(function* () {
    const roles = yield* call(options, "GET /roles")
    yield* list(options.json, roles, ["name", "rules", "grants", "admin role", "when", "in force"], (role) => [
      role.name,
      role.ruleIds.length,
      role.grantCount,
      role.adminRole,
      validityText(role.validity),
      role.isInForce
    ])
  })
).pipe(Command.withDescription("list roles"))

const show = Command.make("show", { name, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const role = yield* call(options, "GET /roles/:name", { params: { name: options.name } })
    if (options.json) return yield* json(role)
    const { rules } = yield* call(options, "GET /acl")
    yield* record(false, role, [
      ["name", role.name],
      ["admin role", role.adminRole],
      ["when", validityText(role.validity)],
      ["in force", role.isInForce]
    ])
    const own = rules.filter(({ who }) => who.role === role.name)
    const ruleRows = own.map((rule) => [rule.id, rule.effect, rule.action, aclTarget(rule), validityText(rule.validity)])
    yield* line(`\n${table(["rule", "effect", "action", "filter", "when"], ruleRows)}`)
    const grantRows = role.grants.map((each) => [each.kind, each.name, validityText(each.validity), each.isInForce])
    yield* line(`\n${table(["granted to", "name", "when", "in force"], grantRows)}`)
  })
).pipe(Command.withDescription("show a role with its rules and grants"))

const deleteRole = Command.make("delete", { name, ...adminOptions }, (options) =>
  perform(options, "DELETE /roles/:name", { params: { name: options.name } }, `Deleted role ${options.name}.`)
).pipe(Command.withDescription("delete a role that has no rules, with its grants"))

export const role = Command.make("role").pipe(
  Command.withDescription("manage access roles, which are named sets of ACL rules"),
  Command.withSubcommands([set, listRoles, show, grant, revoke, deleteRole])
)
