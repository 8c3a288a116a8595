/**
 * The way back from `permissionRules`: a user's permissions as its rules tell them.
 */
import type { AmqpPermission, AmqpTopicPermission } from "@effectmq/schemas/admin/AmqpDetails"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { literally } from "@effectmq/security/acl/core/KeyRules"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { expressionOf, findsNothing } from "./permissionRules.js"

const withoutDefaultExchange = (names: string): string => {
  if (names === findsNothing) return ""
  if (names.endsWith(`|${findsNothing}`)) return names.slice(0, -findsNothing.length - 1)
  const refusing = /^\(\?!\^\$\)\(\?:(.*)\)$/s.exec(names)?.[1]
  if (refusing !== undefined) return refusing
  const allowing = names.replace(/\|\^\$$/, "")
  const pattern = expressionOf(allowing)
  return pattern?.test("amq.default") === true && pattern.test("") === false ? allowing : names
}

const expressionOfFilter = (filter: string): string => {
  const words = filter.replace(/(\/\+)?\/#$/, "").split("/")
  const start = words.map((word) => (word === "+" ? "[^.]+" : word.replaceAll("%c", "{client_id}"))).join("\\.")
  return filter.endsWith("#") ? `^${start}\\..*` : `^${start}$`
}

/** `rules`: those for which `isImportedRule` holds. */
export const permissionsOfRules = (user: string, rules: ReadonlyArray<AclRule>) => {
  const withId = (id: RegExp) => rules.filter((rule) => id.test(rule.id.slice(`amqp-${user}-`.length)))
  const [configure, write, read] = [/^configure$/, /^publish$/, /^subscribe$/].map((id) => {
    const names = withId(id)[0]?.names
    return names === undefined ? undefined : withoutDefaultExchange(names)
  })
  const permission: AmqpPermission | null =
    (configure ?? write ?? read) === undefined ? null : { configure: configure ?? "", write: write ?? "", read: read ?? "" }
  const topics = new Map<string, AmqpTopicPermission>()
  const set = (exchange: string, right: "write" | "read", pattern: string) =>
    topics.set(exchange, { exchange, write: ".*", read: ".*", ...topics.get(exchange), [right]: pattern })
  for (const [right, action] of [
    ["write", "publish"],
    ["read", "subscribe"]
  ] as const) {
    // An import keeps the permission on the shared exchange as topic filters only.
    const names = permission?.[right] ?? ""
    if (names !== "" && expressionOf(names)?.test(sharedExchange) === true && withId(new RegExp(`^no-${right}$`)).length > 0) {
      const filters = withId(new RegExp(`^${action}-topics`)).map(({ filter }) => expressionOfFilter(filter))
      set(sharedExchange, right, filters.join("|"))
    }
    for (const { names: exchange = "" } of withId(new RegExp(`^${action}-other-keys-`))) {
      const { keys = "" } = withId(new RegExp(`^${action}-keys-`)).find((rule) => rule.names === exchange) ?? {}
      const pattern = keys === findsNothing ? "" : keys.replaceAll(literally("{client_id}"), "{client_id}")
      set(exchange.slice(1, -1).replace(/\\(.)/gs, "$1"), right, pattern)
    }
  }
  return { permission, topics: [...topics.values()] }
}
