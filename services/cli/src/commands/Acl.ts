/**
 * `effectmq acl`: who may publish and subscribe what.
 */
import { AclView } from "@effectmq/schemas/admin/Acl"
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import { AclAction, AclOperation, AclRule } from "@effectmq/schemas/metadata/AclRule"
import { validityText } from "@effectmq/schemas/WeeklyHours"
import * as Args from "@effect/cli/Args"
import * as Command from "@effect/cli/Command"
import * as Options from "@effect/cli/Options"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { adminOptions, call } from "../AdminClient.js"
import { done, json, line, table } from "../Output.js"
import { validityOf, validityOptions } from "../ValidityOptions.js"
import { tryAcl } from "./AclTry.js"

const optional = (name: string, description: string) =>
  Options.text(name).pipe(Options.withDescription(description), Options.optional)

const whoToString = (rule: AclRule): string => {
  const parts = Object.entries(rule.who).filter(([, value]) => value !== undefined)
  return parts.length === 0 ? "everybody" : parts.map(([name, value]) => `${name} ${value}`).join(", ")
}

const add = Command.make(
  "add",
  {
    effect: Args.choice([["allow", "allow"] as const, ["deny", "deny"] as const], { name: "allow|deny" }).pipe(
      Args.withDescription("effect of the rule")
    ),
    action: Args.choice(
      AclAction.literals.map((action) => [action, action] as const) as [["publish", "publish"], ...Array<["all", "all"]>],
      { name: "publish|subscribe|configure|all" }
    ).pipe(Args.withDescription("action that the rule applies to")),
    names: optional(
      "names",
      "apply to AMQP exchanges and queues whose names match this regular expression, not to topics; the filter must be #; default: topics"
    ),
    keys: optional(
      "keys",
      "with --names: apply to the routing and binding keys that match this regular expression; default: none"
    ),
    filter: Args.text({ name: "filter" }).pipe(
      Args.withDescription("topic filter with + and #; %c is the client id, %u the user")
    ),
    prefix: Options.boolean("prefix").pipe(Options.withDescription("treat the filter as a literal topic prefix")),
    operation: Options.text("operation").pipe(
      Options.withSchema(AclOperation),
      Options.withDescription("the rule also decides this Kafka operation, such as describe or alter-configs; default: none"),
      Options.optional
    ),
    user: optional("user", "only for this user"),
    role: optional("role", "only for holders of this role"),
    clientId: optional("client-id", "only for this client id"),
    address: optional("address", "only for this address or CIDR block"),
    retain: Options.choice("retain", ["true", "false"]).pipe(
      Options.withDescription("only for publishes with or without the retain flag"),
      Options.optional
    ),
    position: Options.integer("position").pipe(
      Options.withDescription("position in the rule order; default: last"),
      Options.optional
    ),
    id: optional("id", "name of the rule; a rule of that name is replaced; default: a generated id"),
    ...validityOptions,
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const body = {
        validity: yield* validityOf(options),
        effect: options.effect,
        action: options.action,
        filter: options.filter,
        prefix: options.prefix || undefined,
        operation: Option.getOrUndefined(options.operation),
        names: Option.getOrUndefined(options.names),
        keys: Option.getOrUndefined(options.keys),
        who: {
          user: Option.getOrUndefined(options.user),
          role: Option.getOrUndefined(options.role),
          clientId: Option.getOrUndefined(options.clientId),
          address: Option.getOrUndefined(options.address)
        },
        retain: Option.getOrUndefined(Option.map(options.retain, (retain) => retain === "true")),
        position: Option.getOrUndefined(options.position)
      }
      const rule = yield* Option.match(options.id, {
        onNone: () => call(options, { method: "POST", path: ["acl", "rules"], body }, AclRule),
        onSome: (id) => call(options, { method: "PUT", path: ["acl", "rules", id], body }, AclRule)
      })
      yield* done(options.json, `Set rule ${rule.id} at position ${rule.position}.`, rule)
    })
).pipe(Command.withDescription("add a rule"))

const listRules = Command.make("list", adminOptions, (options) =>
  Effect.gen(function* () {
    const view = yield* call(options, { path: ["acl"] }, AclView)
    if (options.json) return yield* json(view)
    const isTimed = view.rules.some(({ validity }) => validity !== undefined)
    const rows = view.rules.map((rule) => [
      rule.position,
      rule.id,
      rule.effect,
      rule.action,
      aclTarget(rule),
      rule.retain,
      whoToString(rule),
      ...(isTimed ? [validityText(rule.validity)] : [])
    ])
    yield* line(table(["position", "id", "effect", "action", "filter", "retain", "who", ...(isTimed ? ["when"] : [])], rows))
    yield* line(`Where no rule matches: ${view.default} (${view.defaultFrom === "acl" ? "set here" : "by auth.defaultAcl"}).`)
  })
).pipe(Command.withDescription("list rules in evaluation order"))

const deleteRule = Command.make(
  "delete",
  { id: Args.text({ name: "id" }).pipe(Args.withDescription("id of the rule, from effectmq acl list")), ...adminOptions },
  (options) =>
    Effect.zipRight(
      call(options, { method: "DELETE", path: ["acl", "rules", options.id] }, Schema.Undefined),
      done(options.json, `Deleted rule ${options.id}.`)
    )
).pipe(Command.withDescription("delete a rule"))

const setDefault = Command.make(
  "default",
  {
    effect: Args.choice([["allow", "allow"] as const, ["deny", "deny"] as const, ["configuration", null] as const], {
      name: "allow|deny|configuration"
    }).pipe(Args.withDescription("the default effect; configuration returns to the setting auth.defaultAcl")),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const view = yield* call(options, { method: "PUT", path: ["acl", "default"], body: { effect: options.effect } }, AclView)
      yield* done(options.json, `Where no rule matches: ${view.default}.`, view)
    })
).pipe(Command.withDescription("set the default for when no rule matches"))

export const acl = Command.make("acl").pipe(
  Command.withDescription("manage access rules"),
  Command.withSubcommands([add, listRules, deleteRule, setDefault, tryAcl])
)
