/**
 * The permissions of a client whose rights an HTTP service or its token decides. The rules of its login come first, and then the service's answers.
 *
 * | the service says | the result |
 * | --- | --- |
 * | deny, or nothing yet | denied |
 * | allow | allowed, unless one of the broker's own rules denies it |
 * | ignore | allowed only by one of the broker's rules; its default applies only to the kinds of names that the service never decides |
 */
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import { type Denial, deniesName, deniesTopic, mayUseName, type NameKind, type Permissions } from "../../Authorizer.js"
import { deliveredFilter, publishedTopic } from "../../acl/core/AclRules.js"
import type { LoginRules, Verdict } from "../core/LoginRules.js"
import type { ClientQuestions } from "./ClientQuestions.js"
import type { Use } from "./ServiceFormat.js"

type Action = "publish" | "subscribe"

export interface ServiceDecisions {
  readonly allowsAll: boolean
  readonly rules: LoginRules
  /** A token has all its answers at once. */
  readonly questions: Pick<ClientQuestions, "verdictOf"> & Partial<Pick<ClientQuestions, "learn" | "withdraw">>
  /** Whether the service judges the keys of topic exchanges. */
  readonly limitsKeys: boolean
  /** Whether the service judges queues and exchanges, or the client's topics. If not, the broker's default applies to names. */
  readonly limitsNames: boolean
  /** Whether the service gives rights to topics. If so, the broker's default opens no topic, group, transaction or subject. */
  readonly limitsTopics: boolean
  /** The broker's own permissions with the tenant's default, with a default of allow, and with a default of deny. */
  readonly usual: Permissions
  readonly lenient: Permissions
  readonly strict: Permissions
  denied(action: Denial["action"], target: string): void
}

/** The broker's rules name groups, transactions and subjects like topics. A service that was written for another broker does not know them. */
const ownName = /^\$(groups|transactions|schemas)\//

/** Protocols without a quality of service acknowledge their messages. */
const usualQos = 1

export class ServicePermissions implements Permissions {
  private readonly viewsByQos: Array<ServicePermissions> = []
  readonly learn: Permissions["learn"]

  constructor(
    private readonly decisions: ServiceDecisions,
    private readonly qos = usualQos,
    private readonly isQuiet = false
  ) {
    this.learn = decisions.questions.learn?.bind(decisions.questions)
  }

  get quietly(): ServicePermissions {
    return this.isQuiet ? this : new ServicePermissions(this.decisions, this.qos, true)
  }

  atQos(qos: number): Permissions {
    return (this.viewsByQos[qos] ??= new ServicePermissions(this.decisions, qos))
  }

  withdraw(): void {
    this.decisions.questions.withdraw?.()
  }

  publish(topic: string, retain: boolean): boolean {
    return this.judgeOfTopic("publish", publishedTopic(topic), retain)?.publish(topic, retain) === true
  }

  subscribe(filter: string): boolean {
    return this.judgeOfTopic("subscribe", deliveredFilter(filter), false)?.subscribe(filter) === true
  }

  name(action: Action | "configure", name: string, kind: NameKind = "queue"): boolean {
    const { limitsNames, strict, usual } = this.decisions
    const judge = this.judgeOf(this.ask({ kind, action, name }), limitsNames ? strict : usual, action, name)
    return judge !== undefined && mayUseName(judge, action, name)
  }

  key(action: Action, exchange: string, key: string): boolean {
    const { usual } = this.decisions
    const judge = this.judgeOf(this.ask({ kind: "key", action, exchange, key }), usual, action, `${key} in ${exchange}`)
    return judge !== undefined && usual.key?.(action, exchange, key) !== false
  }

  forbids(filter: string): boolean {
    return this.decisions.usual.forbids?.(filter) === true
  }

  entersHost(): boolean {
    const verdict = this.ask({ kind: "host" })
    return verdict === "allow" || verdict === "ignore"
  }

  limitsKeys(): boolean {
    return this.decisions.limitsKeys || this.decisions.usual.limitsKeys?.() === true
  }

  deniesTopic(action: Action, topic: string): boolean {
    return deniesTopic(this.own(this.decisions.usual), action, topic)
  }

  deniesAsKey(topic: string): boolean {
    return this.own(this.decisions.usual).deniesAsKey?.(topic) ?? false
  }

  deniesName(action: Action, name: string): boolean {
    return deniesName(this.own(this.decisions.usual), action, name)
  }

  operation(operation: AclOperation, name: string): boolean | undefined {
    return this.decisions.usual.operation?.(operation, name)
  }

  allowsByDefault(): boolean {
    return false
  }

  private ask(use: Use): Verdict | undefined {
    return this.decisions.allowsAll ? "allow" : this.decisions.questions.verdictOf(use)
  }

  private judgeOfTopic(action: Action, topic: string, retain: boolean): Permissions | undefined {
    const { allowsAll, limitsTopics, rules, strict, usual } = this.decisions
    const otherwise = limitsTopics ? strict : usual
    if (!allowsAll && ownName.test(topic)) return this.own(otherwise)
    const use = { kind: "topic", action, topic, qos: this.qos, retain } as const
    const given = allowsAll ? "allow" : rules.judge(use)
    return this.judgeOf(given === "ignore" ? this.ask(use) : given, otherwise, action, topic)
  }

  /** The broker's permissions that have the last word, or undefined for a denial. */
  private judgeOf(verdict: Verdict | undefined, otherwise: Permissions, action: Denial["action"], target: string) {
    if (verdict === "deny" && !this.isQuiet) this.decisions.denied(action, target)
    if (verdict === "deny" || verdict === undefined) return undefined
    return this.own(verdict === "allow" ? this.decisions.lenient : otherwise)
  }

  private own(permissions: Permissions): Permissions {
    return this.isQuiet ? (permissions.quietly ?? permissions) : permissions
  }
}
