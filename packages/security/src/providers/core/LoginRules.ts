/**
 * The rules that an HTTP service sends with its answer to a login, in the format of EMQX's `acl`. The first rule that applies decides.
 *
 * A subscription is judged as by the broker's own rules: an allow rule must cover its whole filter, and a deny rule applies as soon as both can
 * match one topic. A rule whose topic begins with `eq ` applies only to that very text.
 */
import * as Schema from "effect/Schema"
import {
  coversLevels,
  everyTopic,
  intersectsLevels,
  type Levels,
  levelsOf,
  matchesLevels
} from "../../acl/core/FilterRelation.js"
import { fill, placeholdersIn, type Values } from "./RequestTemplate.js"

export type Verdict = "allow" | "deny" | "ignore"

export interface TopicUse {
  readonly action: "publish" | "subscribe"
  /** A topic or a filter. */
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
}

/** Ignoring one of EMQX's further conditions would widen or narrow the rule. */
const unsupported = Schema.optional(Schema.Never)

export const LoginRule = Schema.Struct({
  permission: Schema.Literals(["allow", "deny"]),
  action: Schema.Literals(["publish", "pub", "subscribe", "sub", "all"]),
  topic: Schema.optional(Schema.String),
  topics: Schema.optional(Schema.Array(Schema.String)),
  qos: Schema.optional(
    Schema.NullOr(
      Schema.Union([
        Schema.Literals([0, 1, 2]),
        Schema.String.check(Schema.isPattern(/^[012](,[012])*$/)),
        Schema.Array(Schema.Literals([0, 1, 2, "0", "1", "2"]))
      ])
    )
  ),
  retain: Schema.optional(Schema.NullOr(Schema.Literals([true, false, 0, 1, "true", "false", "0", "1", "all"]))),
  username_re: unsupported,
  clientid_re: unsupported,
  ipaddr: unsupported,
  zone: unsupported,
  zone_re: unsupported,
  listener: unsupported,
  listener_re: unsupported
}).check(Schema.makeFilter(({ topic, topics }) => (topic ?? topics) !== undefined || "a rule needs a topic"))
export type LoginRule = typeof LoginRule.Type

interface Compiled {
  readonly rule: LoginRule
  /** The text after `eq `, or the levels of a filter. */
  readonly topic: string | Levels
}

/** A client chooses its names. If one would change the shape of the filter, an allow rule applies to nothing and a deny rule to everything. */
const compile = (rule: LoginRule, text: string, values: Values): ReadonlyArray<Compiled> => {
  if (text.startsWith("eq ")) return [{ rule, topic: text.slice(3) }]
  const filter = fill(text, values)
  const isSafe =
    placeholdersIn(text).every((name) => Object.hasOwn(values, name) && /^[^+#/\0]+$/.test(values[name] ?? "")) &&
    !(text.startsWith("${") && filter.startsWith("$"))
  if (isSafe) return [{ rule, topic: levelsOf(filter) }]
  return rule.permission === "deny" ? [{ rule, topic: everyTopic }] : []
}

const applies = ({ rule, topic }: Compiled, use: TopicUse, levels: Levels): boolean => {
  const { action, permission, qos = null, retain = null } = rule
  if (action !== "all" && !use.action.startsWith(action)) return false
  if (qos !== null && !String(qos).includes(String(use.qos))) return false
  const limitsRetain = use.action === "publish" && retain !== null && retain !== "all"
  if (limitsRetain && use.retain !== ["true", "1"].includes(String(retain))) return false
  if (typeof topic === "string") return topic === use.topic
  if (use.action === "publish") return matchesLevels(topic, levels)
  return (permission === "allow" ? coversLevels : intersectsLevels)(topic, levels)
}

export class LoginRules {
  private readonly rules: ReadonlyArray<Compiled>

  constructor(rules: ReadonlyArray<LoginRule>, values: Values) {
    this.rules = rules.flatMap((rule) =>
      (rule.topic === undefined ? (rule.topics ?? []) : [rule.topic]).flatMap((text) => compile(rule, text, values))
    )
  }

  judge(use: TopicUse): Verdict {
    if (this.rules.length === 0) return "ignore"
    const levels = levelsOf(use.topic)
    return this.rules.find((rule) => applies(rule, use, levels))?.rule.permission ?? "ignore"
  }
}
