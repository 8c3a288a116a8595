/**
 * The rules of a tenant, made ready to be asked; and the few of them that concern one client.
 *
 * Rules are tried in order, the first that applies decides, and where none does the default holds.
 *
 * A publish is judged on its topic. A subscription is judged on its filter, because it also gets what is published on topics
 * that do not exist yet: an allow rule applies where its filter covers the whole subscription; a deny rule applies as soon as its
 * filter and the subscription can match one topic. So a subscription that is let in never delivers a topic which an earlier
 * rule denies. MQTT also accepts a subscription that is only allowed in part (`allowsPart`), and then judges each message.
 *
 * A denial of all topics also closes the names that begin with `$`, which no wildcard matches: see `withReservedNamesClosed`.
 *
 * `%c` and `%u` in a filter stand for the client id and the user name. Both are chosen by clients, so a value that would change
 * the filter's shape (`+`, `#`, `/`, a null character, or `$` at the front of the filter) is not put in; nor is there one of `%u` for
 * an anonymous client. What cannot be judged then is denied: an allow rule applies to nothing, and a deny rule to everything below the
 * levels in front of that name.
 */
import { type AclOperation, type AclRule, anonymousUser } from "@effectmq/schemas/metadata/AclRule"
import { ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"
import { canonicalName, commonNameIn } from "@effectmq/schemas/metadata/DistinguishedName"
import { ruleOfDeadLetterTopic } from "@effectmq/schemas/metadata/Rule"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"
import { type AddressBlock, blockHolds, parseAddress, parseAddressBlock } from "../../core/Address.js"
import {
  areDisjoint,
  coversLevels,
  everyTopic,
  type Fingerprint,
  fingerprintOf,
  intersectsLevels,
  type Levels,
  levelsOf,
  matchesLevels,
  prefixCovers,
  prefixIntersects
} from "./FilterRelation.js"
import { Pattern } from "../../patterns/Pattern.js"
import type { ValidityClock } from "./ValidityClock.js"
import { covers, mayOverlap, nameRangeOf } from "./NameRange.js"

export interface AclSubject {
  /** undefined for an anonymous client. */
  readonly user: string | undefined
  readonly clientId: string
  /** undefined for a client that is away: rules that name an address are judged in its favour. */
  readonly address: string | undefined
  /** Those that it holds now; absent: none. */
  readonly roles?: ReadonlyArray<string> | undefined
  /** The canonical distinguished name of the certificate with which the client has logged in, if that is known. */
  readonly certificate?: string | undefined
}

interface CompiledRule {
  /** undefined: any address. `nowhere`: the text is no address. */
  readonly block: AddressBlock | "nowhere" | undefined
  /** undefined where placeholders have to be replaced first. */
  readonly forAll: SubjectRule | undefined
}

/** A rule that concerns the subject, with its filter as it is for the subject. */
export interface SubjectRule extends Fingerprint {
  readonly rule: AclRule
  readonly levels: Levels
}

export const subjectRule = (rule: AclRule, levels: Levels): SubjectRule => {
  // A prefix may end inside a level, so it is not compared by levels.
  const { bits, mask } = fingerprintOf(rule.prefix === true ? everyTopic : levels)
  return { rule, levels, bits, mask }
}

/** What a rule list says, with the rule that decided; without one it was the default. */
export interface Verdict {
  readonly allowed: boolean
  readonly rule: AclRule | undefined
}

const placeholder = /%[cu]/g
const shapeChanging = /[+#/\u0000]/

/** What a deny rule denies where a name must not be put into its filter: all below the levels that are known. */
const deniedInstead = (filter: string, subject: AclSubject): Levels => {
  const levels = levelsOf(filter).map((level) => substitute(level, subject))
  const known = levels.slice(0, levels.indexOf(undefined)) as Array<string>
  return known.length === 0 ? everyTopic : [...known, "#"]
}

/** The filter with the subject's names in it; undefined where a name must not be put in. */
export const substitute = (filter: string, subject: AclSubject): string | undefined => {
  let refused = false
  const result = filter.replace(placeholder, (which, at: number) => {
    const value = which === "%c" ? subject.clientId : subject.user
    if (value === undefined || value === "" || shapeChanging.test(value) || (at === 0 && value.startsWith("$"))) refused = true
    return value ?? ""
  })
  return refused ? undefined : result
}

const noRules: ReadonlyArray<SubjectRule> = []

/** A rule is compiled when it first concerns a client, and all its clients share the result. */
const compiledByRule = new WeakMap<AclRule, CompiledRule>()

const compiled = (rule: AclRule): CompiledRule => {
  const known = compiledByRule.get(rule)
  if (known !== undefined) return known
  const { address } = rule.who
  const made: CompiledRule = {
    block: address === undefined ? undefined : (parseAddressBlock(address) ?? "nowhere"),
    forAll: rule.filter.search(placeholder) < 0 ? subjectRule(rule, levelsOf(rule.filter)) : undefined
  }
  compiledByRule.set(rule, made)
  return made
}

/** A rule can name a certificate. Where the client's certificate is not known, only a denial goes by the common name. */
const namesUser = ({ effect, who }: AclRule, { certificate, user = anonymousUser }: AclSubject): boolean => {
  if (who.user === undefined || who.user === user) return true
  return certificate === undefined
    ? effect === "deny" && commonNameIn(who.user) === user
    : canonicalName(who.user) === certificate
}

const isForEverybody = ({ who }: AclRule): boolean => (who.user ?? who.clientId ?? who.role ?? who.address) === undefined

/** Whether the rule denies its action on all ordinary topics. */
export const deniesAllTopics = ({ effect, filter, names, operation }: AclRule): boolean =>
  effect === "deny" && names === undefined && operation === undefined && (filter === "#" || filter === "+/#")

/**
 * Repeats each denial of all topics at the end, for the names that begin with `$`: groups, transactions, schemas and `$SYS`. So a rule that
 * allows such a name counts wherever it stands. The exception is a rule for everybody behind a denial for particular clients.
 */
const withReservedNamesClosed = (rules: ReadonlyArray<SubjectRule>): ReadonlyArray<SubjectRule> => {
  const denials = rules.filter(({ rule }) => deniesAllTopics(rule))
  if (denials.length === 0) return rules
  const particularAt = rules.findIndex(({ rule }) => deniesAllTopics(rule) && !isForEverybody(rule))
  const isOverruled = ({ rule }: SubjectRule, at: number) =>
    particularAt >= 0 && at > particularAt && rule.effect === "allow" && isForEverybody(rule) && rule.filter.startsWith("$")
  const repeated = (forEverybody: boolean) =>
    denials.filter(({ rule }) => isForEverybody(rule) === forEverybody).map(({ rule }) => subjectRule(rule, everyTopic))
  return [
    ...rules.filter((one, at) => !isOverruled(one, at)),
    ...repeated(false),
    ...rules.filter(isOverruled),
    ...repeated(true)
  ]
}

/** Those of the candidates that concern the subject, in the same order. Without a clock, validities are not looked at. */
export const rulesOfSubject = (
  candidates: ReadonlyArray<AclRule>,
  subject: AclSubject,
  clock?: ValidityClock
): ReadonlyArray<SubjectRule> => {
  if (candidates.length === 0) return noRules
  const address = subject.address === undefined ? "away" : parseAddress(subject.address)
  const chosen: Array<SubjectRule> = []
  for (const rule of candidates) {
    if (!namesUser(rule, subject)) continue
    if (rule.who.clientId !== undefined && rule.who.clientId !== subject.clientId) continue
    if (rule.who.role !== undefined && subject.roles?.includes(rule.who.role) !== true) continue
    if (clock?.holds(rule.validity, rule.effect === "deny") === false) continue
    const { block, forAll } = compiled(rule)
    if (block !== undefined && !blockApplies(block, address, rule)) continue
    if (forAll !== undefined) chosen.push(forAll)
    else {
      const filter = substitute(rule.filter, subject)
      if (filter !== undefined) chosen.push(subjectRule(rule, levelsOf(filter)))
      else if (rule.effect === "deny") chosen.push(subjectRule(rule, deniedInstead(rule.filter, subject)))
    }
  }
  return withReservedNamesClosed(chosen)
}

/** Indexes a list of rules that is not the metadata's, as for a trial. */
export class AclRules {
  /** The indexes of the rules. */
  private readonly forAll: Array<number> = []
  private readonly byUser = new Map<string, Array<number>>()
  private readonly byClientId = new Map<string, Array<number>>()

  /**
   * @param rules in the order in which they are tried
   */
  constructor(private readonly rules: ReadonlyArray<AclRule>) {
    rules.forEach(({ who: { clientId, user } }, index) => {
      if (user !== undefined) append(this.byUser, user, index)
      else if (clientId !== undefined) append(this.byClientId, clientId, index)
      else this.forAll.push(index)
    })
  }

  /** The rules that concern the subject, in order. Without a clock, validities are not looked at. */
  of(subject: AclSubject, clock?: ValidityClock): ReadonlyArray<SubjectRule> {
    const ofUser = this.byUser.get(subject.user ?? anonymousUser)
    const indexes = [...this.forAll, ...(ofUser ?? []), ...(this.byClientId.get(subject.clientId) ?? [])].sort((a, b) => a - b)
    const candidates = indexes.map((index) => this.rules[index] as AclRule)
    return rulesOfSubject(candidates, subject, clock)
  }

  /** Whether a default of allow does not apply to this topic. */
  closes(_topic: string): boolean {
    return false
  }
}

/** For a user that may act for any client: all deny rules, and the allow rules for that user or for everybody. No name is put into a filter. */
export const rulesOfAnybody = (
  rules: ReadonlyArray<AclRule>,
  user: string | undefined,
  clock?: ValidityClock
): ReadonlyArray<SubjectRule> => {
  const widened = rules.flatMap((rule) => {
    if (rule.effect === "deny") return { ...rule, who: {} }
    if (rule.who.user === anonymousUser) return []
    return rule.who.user === user ? { ...rule, who: { ...rule.who, user: undefined } } : rule
  })
  return rulesOfSubject(widened, { user: undefined, clientId: "", address: "" }, clock)
}

/** What cannot be compared is denied by a deny rule and not allowed by an allow rule. */
const blockApplies = (block: AddressBlock | "nowhere", address: Uint8Array | "away" | undefined, rule: AclRule): boolean => {
  if (address === "away") return rule.effect === "allow"
  return block === "nowhere" || address === undefined ? rule.effect === "deny" : blockHolds(block, address)
}

const append = <V>(lists: Map<string, Array<V>>, key: string, value: V): void => {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [value])
  else list.push(value)
}

const deniesSomeTopic = (rules: ReadonlyArray<SubjectRule>, action: "publish" | "subscribe"): boolean =>
  rules.some(({ rule }) => {
    // Who may write such a topic may create it with a short retention, so a denial of reading counts for writing too.
    const isForAction =
      (rule.action === action || rule.action === "all" || rule.action === "subscribe") && rule.retain === undefined
    if (rule.effect !== "deny" || !isForAction) return false
    // A rule for a queue's name closes the topic of that stream.
    return rule.names === undefined ? !rule.filter.startsWith("$") : rule.keys === undefined
  })

/** Retry and dead-letter topics hold messages of any topic, so the default does not open them to a subject that is denied one. */
const mayHoldDenied = (rules: ReadonlyArray<SubjectRule>, action: "publish" | "subscribe", topic: string): boolean =>
  holdsCopies(topic) && deniesSomeTopic(rules, action)

/** The text with which an allow rule must begin to name a topic that holds messages of other topics. It is undefined for any other topic. */
const prefixOfCopies = (topic: string): string | undefined => {
  if (holdsCopies(topic)) return "."
  if (topic.startsWith(ownTopicPrefix) && topic.endsWith(".dead")) return ownTopicPrefix
  return ruleOfDeadLetterTopic(topic) === undefined ? undefined : "rule."
}

/** An allow rule that matches such a topic only by a wildcard or a placeholder does not open it, unless it allows every topic. */
const isTooWide = (rules: ReadonlyArray<SubjectRule>, rule: AclRule, action: "publish" | "subscribe", topic: string): boolean => {
  const prefix = rule.effect === "deny" ? undefined : prefixOfCopies(topic)
  if (prefix === undefined || rule.filter.startsWith(prefix)) return false
  const earlier = rules.slice(
    0,
    rules.findIndex((one) => one.rule === rule)
  )
  if (rule.filter !== (rule.prefix === true ? "" : "#") || deniesSomeTopic(earlier, action)) return true
  // A rule for writing says nothing of the denials of reading behind it.
  return action === "publish" && !judgeSubscribe(rules, topic, true).allowed
}

/** May the subject of these rules publish to the topic? */
export const judgePublish = (
  rules: ReadonlyArray<SubjectRule>,
  topic: string,
  retain: boolean,
  allowedByDefault: boolean
): Verdict => {
  const topicLevels = levelsOf(topic)
  const fingerprint = fingerprintOf(topicLevels)
  for (const one of rules) {
    if (areDisjoint(one, fingerprint)) continue
    const { levels, rule } = one
    if (isForNames(rule) || rule.action === "subscribe" || (rule.retain !== undefined && rule.retain !== retain)) continue
    const applies = rule.prefix === true ? topic.startsWith(rule.filter) : matchesLevels(levels, topicLevels)
    if (applies && !isTooWide(rules, rule, "publish", topic)) return { allowed: rule.effect === "allow", rule }
  }
  return { allowed: allowedByDefault && !mayHoldDenied(rules, "publish", topic), rule: undefined }
}

/** May the subject of these rules publish to every topic that the filter matches? As for a subscription, allow rules do not add up. */
export const publishesAll = (rules: ReadonlyArray<SubjectRule>, filter: string, allowedByDefault: boolean): boolean => {
  const filterLevels = levelsOf(filter)
  for (const one of rules) {
    const { rule } = one
    if (isForNames(rule) || rule.action === "subscribe" || rule.retain === true) continue
    if (appliesToFilter(one, filter, filterLevels)) return rule.effect === "allow"
  }
  return allowedByDefault
}

/** An allow rule must cover the whole filter, and a deny rule applies as soon as both can match one topic. */
const appliesToFilter = ({ levels, rule }: SubjectRule, filter: string, filterLevels: Levels): boolean => {
  const isAllow = rule.effect === "allow"
  return rule.prefix === true
    ? (isAllow ? prefixCovers : prefixIntersects)(rule.filter, filter)
    : (isAllow ? coversLevels : intersectsLevels)(levels, filterLevels)
}

/** May the subject of these rules subscribe with the filter? A rule with `retain` is for publishes only. */
export const judgeSubscribe = (rules: ReadonlyArray<SubjectRule>, filter: string, allowedByDefault: boolean): Verdict => {
  const filterLevels = levelsOf(filter)
  const fingerprint = fingerprintOf(filterLevels)
  for (const one of rules) {
    if (areDisjoint(one, fingerprint)) continue
    const { rule } = one
    if (isForNames(rule) || rule.action === "publish" || rule.retain !== undefined) continue
    const allowed = rule.effect === "allow"
    const applies = appliesToFilter(one, filter, filterLevels)
    if (applies && !isTooWide(rules, rule, "subscribe", filter)) return { allowed, rule }
  }
  return { allowed: allowedByDefault && !mayHoldDenied(rules, "subscribe", filter), rule: undefined }
}

/** Whether the subject may read some topic that the filter matches. It errs towards true, because each message is then judged. */
export const allowsPart = (rules: ReadonlyArray<SubjectRule>, filter: string, allowedByDefault: boolean): boolean => {
  if (!/[+#]/.test(filter)) return false
  const filterLevels = levelsOf(filter)
  for (const { levels, rule } of rules) {
    if (isForNames(rule) || rule.action === "publish" || rule.retain !== undefined) continue
    const isAllow = rule.effect === "allow"
    const applies =
      rule.prefix === true
        ? (isAllow ? prefixIntersects : prefixCovers)(rule.filter, filter)
        : (isAllow ? intersectsLevels : coversLevels)(levels, filterLevels)
    if (applies) return isAllow
  }
  return allowedByDefault
}

/** Whether a rule denies the subscription. A denial of all topics for everybody only stands for the default, and does not count. */
export const forbids = (rules: ReadonlyArray<SubjectRule>, filter: string): boolean => {
  const { allowed, rule } = judgeSubscribe(rules, filter, true)
  return !allowed && rule !== undefined && !(deniesAllTopics(rule) && isForEverybody(rule))
}

/** As in Kafka, a grant of these operations includes the key's. A denial includes nothing. */
const impliedBy: Partial<Record<AclOperation, ReadonlyArray<AclOperation | undefined>>> = {
  describe: ["read", "write", "delete", "alter"],
  "describe-configs": ["alter-configs"]
}

/** What the first rule for that operation of Kafka says of a name, if any. A rule that denies all actions denies all operations too. */
export const judgeOperation = (rules: ReadonlyArray<SubjectRule>, operation: AclOperation, name: string): boolean | undefined => {
  let isShutOut = false
  for (const { levels, rule } of rules) {
    // On the cluster, `write` stands for Kafka's ClusterAction, which includes nothing.
    const isClusterAction = rule.operation === "write" && name === "$cluster"
    const isImplied = rule.effect === "allow" && !isClusterAction && impliedBy[operation]?.includes(rule.operation) === true
    const isForIt = rule.operation === operation || rule.operation === "all" || isImplied
    if (!isForIt && !(rule.effect === "deny" && rule.action === "all" && rule.names === undefined)) continue
    if (!(rule.prefix === true ? name.startsWith(rule.filter) : matchesLevels(levels, levelsOf(name)))) continue
    if (isForIt) return rule.effect === "allow" && !isShutOut
    isShutOut = true
  }
  return undefined
}

/** Rules for exchanges and queues alone say nothing of topics. */
const isForNames = ({ action, names }: AclRule): boolean => names !== undefined || action === "configure"

const expressions = new WeakMap<AclRule, Pattern>()

/** Where the pattern gives up, a deny rule applies and an allow rule does not. */
export const findsName = (rule: AclRule, name: string): boolean => {
  if (rule.names === undefined) return rule.filter === "#"
  let expression = expressions.get(rule)
  if (expression === undefined) {
    expression = new Pattern(rule.names)
    expressions.set(rule, expression)
  }
  return expression.test(name) ?? rule.effect === "deny"
}

const mayJudgeName = (rule: AclRule, action: "publish" | "subscribe" | "configure"): boolean =>
  rule.retain === undefined && rule.keys === undefined && (rule.action === "all" || rule.action === action)

/** May the subject of these rules act on the exchange or queue of that name? */
export const judgeName = (
  rules: ReadonlyArray<SubjectRule>,
  action: "publish" | "subscribe" | "configure",
  name: string,
  allowedByDefault: boolean
): Verdict => {
  for (const { rule } of rules) {
    if (mayJudgeName(rule, action) && findsName(rule, name)) return { allowed: rule.effect === "allow", rule }
  }
  return { allowed: allowedByDefault, rule: undefined }
}

/** Such a rule ends a list of grants, for topics and for queues alike, as a default of deny does. */
const isCatchAllDenial = ({ effect, filter, names }: AclRule): boolean =>
  effect === "deny" && names === undefined && filter === "#"

/**
 * Judges the side of a stream, its topic or its name, that the client does not come by. Defaults and denials of `#` do not count. A rule with
 * `names` always counts, also if it matches every queue.
 */
export const judgeOtherSide = (
  rules: ReadonlyArray<SubjectRule>,
  side: "topic" | "name",
  action: "publish" | "subscribe",
  target: string
): Verdict => {
  const particular = rules.filter(({ rule }) => !isCatchAllDenial(rule))
  if (side === "name") return judgeName(particular, action, target, true)
  const verdict = action === "publish" ? judgePublish(particular, target, false, true) : judgeSubscribe(particular, target, true)
  return verdict.rule === undefined ? { allowed: true, rule: undefined } : verdict
}

/** Whether `judgeOtherSide` may deny a name that the regular expression matches. True where that cannot be ruled out. */
export const mayDenyNames = (rules: ReadonlyArray<SubjectRule>, action: "publish" | "subscribe", pattern: string): boolean => {
  const asked = nameRangeOf(pattern)
  if (asked.matches === "only") return !judgeOtherSide(rules, "name", action, asked.start).allowed
  for (const { rule } of rules) {
    const names = rule.names ?? (rule.filter === "#" ? "" : undefined)
    if (names === undefined || !mayJudgeName(rule, action) || isCatchAllDenial(rule)) continue
    if (rule.effect === "deny" && mayOverlap(nameRangeOf(names), asked)) return true
    if (rule.effect === "allow" && (names === pattern || covers(nameRangeOf(names), asked))) return false
  }
  return false
}

/** `$share/<group>/<filter>` and `$exclusive/<filter>` without the prefix: rules speak of what is delivered. */
export const deliveredFilter = (filter: string): string => {
  if (filter.charCodeAt(0) !== 0x24) return filter
  if (filter.startsWith("$share/")) {
    const slash = filter.indexOf("/", 7)
    return slash < 0 ? filter : filter.slice(slash + 1)
  }
  return filter.startsWith("$exclusive/") ? filter.slice(11) : filter
}

/** `$delayed/<time>/<topic>` without the prefix: rules speak of where the message will go. */
export const publishedTopic = (topic: string): string => {
  if (topic.charCodeAt(0) !== 0x24 || !topic.startsWith("$delayed/")) return topic
  const slash = topic.indexOf("/", 9)
  return slash < 0 ? topic : topic.slice(slash + 1)
}
