/**
 * The rights that a token lists itself: EMQX's claim `acl`, and RabbitMQ's scopes such as `rabbitmq.read:vhost/queue-*`.
 */
import { keyOfTopic, patternOfFilter, sharedExchange } from "@effectmq/schemas/RoutingKey"
import * as Schema from "effect/Schema"
import { LoginRule, type Verdict } from "../core/LoginRules.js"
import type { Use } from "../http/ServiceFormat.js"

/** The permission, and the patterns of the virtual host, the name and the routing key. */
type Scope = readonly [permission: string, host: string, name: string, key: string]

export interface TokenRights {
  readonly rules: ReadonlyArray<LoginRule>
  readonly scopes: ReadonlyArray<Scope>
}

const Topics = Schema.optional(Schema.Array(Schema.String))
const isRuleList = Schema.is(Schema.Array(LoginRule))
/** The older form of the claim. */
const isTopicLists = Schema.is(Schema.Struct({ pub: Topics, sub: Topics, all: Topics }))
const actions = ["pub", "sub", "all"] as const

const rulesIn = (claim: unknown): ReadonlyArray<LoginRule> | undefined => {
  if (Array.isArray(claim)) return isRuleList(claim) ? claim : undefined
  if (!isTopicLists(claim)) return undefined
  return actions.map((action) => ({ permission: "allow", action, topics: claim[action] ?? [] }))
}

/** Returns undefined if the token lists no rights, and a text if they cannot be read. A scope begins with an audience or with `rabbitmq`. */
export const tokenRightsOf = (
  acl: unknown,
  scopeNames: ReadonlyArray<string>,
  audience: ReadonlyArray<string>
): TokenRights | string | undefined => {
  const scopes = scopeNames.flatMap((text): Array<Scope> => {
    const server = [...audience, "rabbitmq"].find((one) => text.startsWith(`${one}.`))
    const found = server && /^(read|write|configure):([^/]*)\/([^/]*)(?:\/([^/]*))?$/.exec(text.slice(server.length + 1))
    return found ? [[found[1], found[2], found[3], found[4] ?? "*"]] : []
  })
  if (acl === undefined) return scopes.length === 0 ? undefined : { rules: [], scopes }
  const rules = rulesIn(acl)
  return rules === undefined ? "the token's claim acl has an invalid or unsupported rule" : { rules, scopes }
}

const decoded = (text: string): string =>
  text.replace(/(?:%[\da-f]{2})+/gi, (run) => Buffer.from(run.replaceAll("%", ""), "hex").toString())

/** `*` stands for any text, and the rest of the pattern is percent-encoded. */
const matchesPattern = (pattern: string, text: string): boolean => {
  const [first, ...rest] = pattern.split("*").map(decoded)
  const last = rest.pop()
  if (last === undefined) return text === first
  if (!text.startsWith(first)) return false
  let at = first.length
  for (const part of rest) {
    const found = text.indexOf(part, at)
    if (found < 0) return false
    at = found + part.length
  }
  return text.length - last.length >= at && text.endsWith(last)
}

const permissionByAction = { publish: "write", subscribe: "read", configure: "configure" } as const

/** As in RabbitMQ, an MQTT or Kafka topic is a routing key of `amq.topic`. */
export const judgeByScopes = (scopes: ReadonlyArray<Scope>, virtualHost: string, use: Use): Verdict => {
  if (use.kind === "host" || scopes.length === 0) return "ignore"
  const name = use.kind === "topic" ? sharedExchange : use.kind === "key" ? use.exchange : use.name || "amq.default"
  const ofName = scopes.filter(
    ([permission, host, names]) =>
      permission === permissionByAction[use.action] && matchesPattern(host, virtualHost) && matchesPattern(names, name)
  )
  if (ofName.length === 0) return "ignore"
  if (use.kind !== "topic" && use.kind !== "key") return "allow"
  const key = use.kind === "key" ? use.key : use.action === "publish" ? keyOfTopic(use.topic) : patternOfFilter(use.topic)
  if (ofName.some(([, , , keys]) => matchesPattern(keys, key))) return "allow"
  // A key that nothing decides would be allowed.
  return use.kind === "key" ? "deny" : "ignore"
}
