/**
 * The permissions of one user on one virtual host as ACL rules. In RabbitMQ nobody may do what no pattern finds, so the rules deny the rest.
 * Where they allow more or less than RabbitMQ did, a note says so.
 */
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import type { RabbitPermission, RabbitTopicPermission } from "@effectmq/schemas/admin/RabbitDefinitions"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { literally } from "@effectmq/security/acl/core/KeyRules"
import { allTopics, topicFilters } from "./topicFilters.js"
import { Pattern } from "@effectmq/security/patterns/Pattern"

type Permission = typeof RabbitPermission.Type
type TopicPermission = typeof RabbitTopicPermission.Type
type Rule = Omit<AclRule, "tenant">

/** Rules of imported permissions stand behind those that are there. */
const importedPosition = 1_000_000

const actionByRight = { configure: "configure", write: "publish", read: "subscribe" } as const

export const isImportedRule = ({ id, who }: AclRule, user: string): boolean =>
  who.user === user &&
  id.replace(/-(others|no-write|no-read|configure|(publish|subscribe)(-topics(-\d+)?|-(other-)?keys-\d+)?)$/, "-") ===
    `amqp-${user}-`

/** undefined where JavaScript refuses it, or would read it otherwise than RabbitMQ does. */
export const expressionOf = (pattern: string): Pattern | undefined =>
  /\\[AzZQhpP]|\[:\w+:\]/.test(pattern) ? undefined : Pattern.of(pattern)

const finds = (names: string, name: string): boolean => names !== "" && expressionOf(names)?.test(name) === true

const findsAll = (pattern: string): boolean => topicFilters(pattern, "write").filters.includes(allTopics)

/** RabbitMQ's permissions call the default exchange `amq.default`; our rules see its empty name. */
const withDefaultExchange = (names: string): string => {
  const isAllowed = finds(names, "amq.default")
  if (isAllowed === finds(names, "")) return names
  return isAllowed ? `${names}|^$` : `(?!^$)(?:${names})`
}

/** RabbitMQ reads an empty pattern as `^$`, and fills in `{client_id}` for MQTT clients only. */
const keysOf = (pattern: string): string => (pattern === "" ? "^$" : pattern.replaceAll("{client_id}", literally))

/** What the user may do with the topics that `amq.topic` shares with MQTT. */
const filtersOf = (
  permission: Permission,
  topics: ReadonlyArray<TopicPermission>,
  right: "write" | "read",
  notes: Array<string>
) => {
  if (!finds(permission[right], sharedExchange)) return []
  const pattern = topics.find(({ exchange }) => exchange === sharedExchange)?.[right] ?? ".*"
  const filled = pattern.replaceAll("{username}", () => permission.user).replaceAll("{vhost}", () => permission.vhost)
  const { filters, isExact } = topicFilters(filled, right)
  if (!isExact) {
    notes.push(`narrower here: topic filters cannot express ${right} '${pattern}'; allowed: ${filters.join(", ") || "no topic"}`)
  }
  return filters
}

/** Stands for the empty pattern in a rule, where that would find all. */
export const findsNothing = "[^\\s\\S]"

/** A pattern that only looks as if `withDefaultExchange` had changed it gets a mark that changes no match. */
const readable = (names: string): string => {
  if (names === "") return findsNothing
  const stored = withDefaultExchange(names)
  return stored === names && names.includes("^$") ? `${names}|${findsNothing}` : stored
}

/**
 * `topics`: the user's on that virtual host. The third parameter is not read any more. `verbatim`: of which patterns each gets a rule, also
 * if that changes nothing, so that `permissionsOfRules` reads them back as they were given.
 */
export const permissionRules = (
  permission: Permission,
  topics: ReadonlyArray<TopicPermission>,
  _streams: ReadonlyArray<string>,
  verbatim?: "all" | "topics"
) => {
  const { user } = permission
  const rules: Array<Rule> = []
  const notes: Array<string> = []
  const add = (id: string, rule: Pick<Rule, "effect" | "action" | "filter" | "names" | "keys">) => {
    const position = rule.effect === "allow" ? importedPosition : importedPosition + 1
    rules.push({ id: `amqp-${user}-${id}`, position, who: { user }, ...rule })
  }
  for (const right of ["configure", "write", "read"] as const) {
    const [action, names] = [actionByRight[right], permission[right]]
    if (expressionOf(names) === undefined) notes.push(`narrower here: ${right} '${names}' cannot be read, and allows nothing`)
    else if (verbatim === "all" || (names !== "" && names !== "^$"))
      add(action, {
        effect: "allow",
        action,
        filter: "#",
        names: verbatim === "all" ? readable(names) : withDefaultExchange(names)
      })
  }
  for (const right of ["write", "read"] as const) {
    const [action, names] = [actionByRight[right], permission[right]]
    const filters = filtersOf(permission, topics, right, notes)
    for (const [at, filter] of filters.entries())
      add(`${action}-topics${at === 0 ? "" : `-${at + 1}`}`, { effect: "allow", action, filter })
    if (!filters.includes(allTopics)) add(`no-${right}`, { effect: "deny", action, filter: allTopics })
    for (const [at, { exchange, [right]: pattern }] of topics.entries()) {
      if (verbatim === undefined && (exchange === sharedExchange || findsAll(pattern) || !finds(names, exchange))) continue
      const ofExchange = { action, filter: "#", names: `^${literally(exchange)}$` }
      if (expressionOf(pattern) === undefined)
        notes.push(`narrower here: ${right} '${pattern}' cannot be read, and allows no key of ${exchange}`)
      else
        add(`${action}-keys-${at + 1}`, {
          effect: "allow",
          ...ofExchange,
          keys: verbatim && pattern === "" ? findsNothing : keysOf(pattern)
        })
      add(`${action}-other-keys-${at + 1}`, { effect: "deny", ...ofExchange, keys: "" })
    }
  }
  add("others", { effect: "deny", action: "all", filter: "#", names: "" })
  const patterns = [permission.configure, ...[permission, ...topics].flatMap(({ read, write }) => [read, write])]
  return { rules, notes, allowsAll: patterns.every(findsAll) }
}
