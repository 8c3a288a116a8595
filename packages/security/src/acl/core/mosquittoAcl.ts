/**
 * Reads Mosquitto's `acl_file` as ACL rules.
 *
 * Mosquitto ignores the order of the lines. It tries a user's denials, that user's grants, the denying patterns and the granting patterns,
 * and denies the rest. `topic` lines before the first `user` line are for clients without a user name only.
 */
import { createHash } from "node:crypto"
import { type AclAction, type AclRule, anonymousUser } from "@effectmq/schemas/metadata/AclRule"

export const mosquittoIdPrefix = "mosquitto-"

/** The rules come after those that an operator has added before. */
const firstPosition = 2_000_000

const actionByAccess = new Map<string, AclAction>([
  ["read", "subscribe"],
  ["write", "publish"],
  ["readwrite", "all"],
  ["deny", "all"]
])

export type MosquittoLine = { readonly number: number } & (
  | { readonly rule: Omit<AclRule, "tenant"> }
  | { readonly problem: string }
)

const firstWordAndRest = (text: string): readonly [string, string] => {
  const at = text.search(/[ \t]/)
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at).trimStart()]
}

/** `user` is undefined for a pattern. A text says why the line cannot be a rule. */
const ruleOf = (text: string, user: string | undefined): Omit<AclRule, "tenant"> | string => {
  const [first, rest] = firstWordAndRest(text)
  const [access, topic] = rest === "" ? ["readwrite", first] : [first, rest]
  const action = actionByAccess.get(access)
  if (topic === "") return "the topic is missing"
  if (action === undefined) return "expected read, write, readwrite or deny before the topic"
  if (user !== undefined && /%[cu]/.test(topic))
    return "%c and %u are plain text in a topic line, which a rule cannot express: use pattern"
  const effect = access === "deny" ? ("deny" as const) : ("allow" as const)
  // Both filters match all topics, but `#` would also open all AMQP queues.
  const filter = topic === "#" && effect === "allow" ? "+/#" : topic
  const fields = { effect, who: user === undefined ? {} : { user }, action, filter }
  const id = mosquittoIdPrefix + createHash("sha256").update(JSON.stringify(fields)).digest("hex").slice(0, 20)
  return { id, position: firstPosition + (user === undefined ? 20 : 0) + (effect === "deny" ? 0 : 10), ...fields }
}

/** Yields a rule or a problem for each line that is more than a comment or a user's name. */
export function* readMosquittoAcl(file: string): Generator<MosquittoLine> {
  let user = anonymousUser
  for (const [at, line] of file.split(/\r\n?|\n/).entries()) {
    const number = at + 1
    // `trim` also removes a byte order mark.
    const [keyword, rest] = firstWordAndRest(line.trim())
    if (keyword === "" || keyword.startsWith("#")) continue
    if (keyword === "user") {
      if (rest === "" || rest === anonymousUser) yield { number, problem: "the user name is missing or reserved" }
      user = rest
    } else if (keyword === "topic" || keyword === "pattern") {
      const rule = ruleOf(rest, keyword === "topic" ? user : undefined)
      yield typeof rule === "string" ? { number, problem: rule } : { number, rule }
    } else yield { number, problem: "expected user, topic or pattern" }
  }
}
