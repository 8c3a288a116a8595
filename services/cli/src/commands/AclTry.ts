/**
 * `effectmq acl try`: what the rules say before anybody does it, and whom a rule would shut out before it holds.
 */
import type { AclVerdict, ShutOutClient } from "@effectmq/schemas/admin/Acl"
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import { AclAction } from "@effectmq/schemas/metadata/AclRule"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { done, line, list } from "../output/Output.js"

const words = ["publish", "subscribe", "configure", "allow", "deny"] as const

const first = Argument.Literals("publish|subscribe|configure|allow|deny", words).pipe(
  Argument.withDescription("the action to check; or allow or deny, to try a rule as in acl add")
)

const deeds = { publish: "publish to", subscribe: "subscribe to", configure: "create and delete" } as const

const reasonOf = ({ by, isClosed, rule }: AclVerdict): string => {
  if (by === "superuser") return "no rule applies to this user"
  if (by === "authorizer") return "the broker has an authorizer of its own, which has decided this"
  if (rule !== null) return `rule ${rule.id} ${rule.effect === "allow" ? "allows" : "denies"} ${rule.action} ${aclTarget(rule)}`
  return isClosed === true
    ? "no rule matches, and the default does not open what has Kafka ACLs or belongs to a connector"
    : "no rule matches, so the default applies"
}

const sentenceOf = (verdict: AclVerdict, action: keyof typeof deeds, target: string): string => {
  const { address, allowed, by, clientId, isAllowedInPart, user, userExists } = verdict
  const who = user ?? "an anonymous client"
  const why = reasonOf(verdict)
  const part = isAllowedInPart === true ? " An MQTT client can still subscribe, and gets the topics that it may read." : ""
  const unknown = user !== null && !userExists && by !== "authorizer" ? ` There is no user ${user} yet.` : ""
  return `${allowed ? "Yes" : "No"}: ${who} may ${allowed ? "" : "not "}${deeds[action]} ${target}; ${why}.${part} Asked for the client id ${clientId} at ${address}.${unknown}`
}

const lossOf = ({ publishes, subscriptionCount, subscriptions }: ShutOutClient): string =>
  [
    ...subscriptions,
    ...(subscriptionCount > subscriptions.length ? [`and ${subscriptionCount - subscriptions.length} more`] : []),
    ...(publishes === null ? [] : [`publishing to ${publishes}`])
  ].join(", ")

export const tryAcl = Command.make(
  "try",
  {
    first,
    second: Flags.argument("topic|action", "a topic, a filter, or with --name an exchange or queue; for a rule: its action"),
    filter: Flags.argument("filter", "for a rule: its topic filter").pipe(Argument.optional),
    user: Flags.optionalText("user", "the user to check; default: an anonymous client"),
    group: Flags.repeatedText("group", "a group from the user's token or from LDAP"),
    role: Flags.optionalText("role", "a role from the user's token; for a rule: the role it applies to; default: none"),
    clientId: Flags.optionalText("client-id", "for this client id; default: the user name"),
    address: Flags.optionalText("address", "the client's address; default: 127.0.0.1"),
    retain: Flags.flag("retain", "for a publish with the retain flag"),
    name: Flags.flag("name", "ask about an AMQP exchange or queue of that name"),
    key: Flags.optionalText("key", "ask about this routing or binding key of the topic exchange of that name; default: none"),
    prefix: Flags.flag("prefix", "for a rule: treat its filter as a literal topic prefix"),
    names: Flags.optionalText(
      "names",
      "for a rule: exchanges and queues whose names match this regular expression; default: topics"
    ),
    keys: Flags.optionalText("keys", "for a rule with --names: keys that match this regular expression; default: none"),
    position: Flags.optionalInteger("position", "for a rule: its position; default: last"),
    id: Flags.optionalText("id", "for a rule: the rule it would replace; default: none"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const who = {
        user: Option.getOrUndefined(options.user),
        clientId: Option.getOrUndefined(options.clientId),
        address: Option.getOrUndefined(options.address)
      }
      if (options.first !== "allow" && options.first !== "deny") {
        const action = options.first
        if (Option.isSome(options.filter))
          return yield* Effect.fail(usage(`${options.filter.value}: only one target can be checked at a time`))
        const key = Option.getOrUndefined(options.key)
        const body = {
          action,
          key,
          target: options.second,
          isName: options.name,
          retain: options.retain,
          ...who,
          ...(options.group.length > 0 && { groups: options.group }),
          ...(Option.isSome(options.role) && { roles: [options.role.value] })
        }
        const verdict = yield* call(options, "POST /acl/try", { body })
        const target = key === undefined ? options.second : `${options.second} with the key ${key}`
        return yield* done(options.json, sentenceOf(verdict, action, target), verdict)
      }
      const ruled = AclAction.literals.find((word) => word === options.second)
      if (ruled === undefined || Option.isNone(options.filter)) {
        return yield* Effect.fail(
          usage(`to try a rule, use effectmq acl try ${options.first} ${AclAction.literals.join("|")} FILTER`)
        )
      }
      const body = {
        effect: options.first,
        action: ruled,
        filter: options.filter.value,
        prefix: options.prefix || undefined,
        names: Option.getOrUndefined(options.names),
        keys: Option.getOrUndefined(options.keys),
        position: Option.getOrUndefined(options.position),
        id: Option.getOrUndefined(options.id),
        retain: options.retain ? true : undefined,
        who: { ...who, role: Option.getOrUndefined(options.role) }
      }
      const { clients, more, notInForce } = yield* call(options, "POST /acl/try/rule", { body })
      if (notInForce !== undefined && !options.json) yield* line(`Warning: ${notInForce}.`)
      if (clients.length === 0 && !options.json) {
        return yield* line("This rule would affect no connected client and no session.")
      }
      yield* list(options.json, clients, ["client id", "user", "connected", "would lose"], (client) => [
        client.clientId,
        client.user,
        client.connected,
        client.protocol === undefined ? lossOf(client) : `${lossOf(client)} (${client.protocol})`
      ])
      if (more && !options.json) yield* line("There are more.")
    })
).pipe(Command.withDescription("check an action against the rules, or show which clients a new rule would affect"))
