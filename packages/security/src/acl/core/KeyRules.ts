/**
 * One client's rules for the routing and binding keys of topic exchanges. The first that applies decides. Where none does the key is
 * allowed, whatever the default, as with RabbitMQ's topic permissions.
 *
 * Where a placeholder cannot be filled or the pattern gives up, a deny rule applies and an allow rule does not.
 */
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { findsName, type SubjectRule, type Verdict } from "./AclRules.js"
import { Pattern } from "../../patterns/Pattern.js"

export interface KeySubject {
  readonly user: string | undefined
  readonly clientId: string
  readonly virtualHost?: string | undefined
}

/** A regular expression that finds just this text. */
export const literally = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|-]/g, "\\$&")

/** No key is longer, and clients choose their ids. */
const valueLengthMax = 255

const expressionFor = (keys: string, { clientId, user, virtualHost }: KeySubject): Pattern | undefined => {
  const values = { username: user, vhost: virtualHost, client_id: clientId }
  let isFilled = true
  const source = keys.replace(/\{(username|vhost|client_id)\}/g, (_, name: keyof typeof values) => {
    const value = values[name] ?? ""
    if (value === "" || value.length > valueLengthMax) isFilled = false
    return `(?:${literally(value)})`
  })
  // A placeholder inside a character class can break a range.
  return isFilled ? Pattern.of(source) : undefined
}

export class KeyRules {
  private readonly rules: ReadonlyArray<{ readonly rule: AclRule; readonly keys: Pattern | undefined }>

  constructor(rules: ReadonlyArray<SubjectRule>, subject: KeySubject) {
    this.rules = rules.flatMap(({ rule }) => (rule.keys === undefined ? [] : [{ rule, keys: expressionFor(rule.keys, subject) }]))
  }

  judge(action: "publish" | "subscribe", exchange: string, key: string): Verdict {
    for (const { keys, rule } of this.rules) {
      if ((rule.action !== "all" && rule.action !== action) || !findsName(rule, exchange)) continue
      if (keys?.test(key) ?? rule.effect === "deny") return { allowed: rule.effect === "allow", rule }
    }
    return { allowed: true, rule: undefined }
  }
}
