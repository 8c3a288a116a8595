/**
 * What rules say before anybody does it, and what a rule would change before it holds. Nothing here changes anything.
 */
import type { TenantAcl } from "@effectmq/metadata/core/image/TenantAcl"
import type { ValidityClock } from "@effectmq/security/acl/core/ValidityClock"
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import type { AclVerdict, ShutOut, ShutOutClient, TryAclBody } from "@effectmq/schemas/admin/Acl"
import type { UsedRight } from "@effectmq/schemas/admin/UsedRight"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { AclEffect } from "@effectmq/schemas/metadata/Tenant"
import { filterOfKey, sharedExchange, topicOfKey } from "@effectmq/schemas/RoutingKey"
import type { User } from "@effectmq/schemas/metadata/User"
import {
  AclRules,
  type AclSubject,
  deliveredFilter,
  judgeName,
  judgeOtherSide,
  judgePublish,
  judgeSubscribe,
  publishedTopic,
  rulesOfSubject,
  type SubjectRule,
  type Verdict
} from "@effectmq/security/acl/core/AclRules"
import { isClosed } from "@effectmq/security/acl/core/closedResources"
import { KeyRules, type KeySubject } from "@effectmq/security/acl/core/KeyRules"
import { judgesNames, mayUseName, type Permissions } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { lookThrough } from "../http/NamePages.js"
import type { RuleTrial } from "../Protocol.js"

/** The rules of a tenant, in order, and what holds where none applies. */
export interface RulesOfTenant {
  readonly rules: ReadonlyArray<AclRule>
  readonly defaultEffect: AclEffect
}

const thisMachine = "127.0.0.1"

const verdictOf = (
  { action, isName, retain, target }: TryAclBody,
  rules: ReadonlyArray<SubjectRule>,
  isAllowed: boolean
): Verdict =>
  isName || action === "configure"
    ? judgeName(rules, action, target, isAllowed)
    : action === "publish"
      ? judgePublish(rules, publishedTopic(target), retain, isAllowed)
      : judgeSubscribe(rules, deliveredFilter(target), isAllowed)

/** A key needs the right to its exchange too, and on `amq.topic` that to its topic. */
const verdictWithKey = (
  asked: TryAclBody,
  rules: ReadonlyArray<SubjectRule>,
  isAllowed: boolean,
  subject: KeySubject
): Verdict => {
  const { action, key, target } = asked
  if (key === undefined || action === "configure") return verdictOf(asked, rules, isAllowed)
  let verdict = judgeName(rules, action, target, isAllowed)
  if (verdict.allowed && target === sharedExchange) {
    const topic = action === "publish" ? topicOfKey(key) : filterOfKey(key)
    verdict = verdictOf({ action, target: topic, isName: false, retain: false }, rules, isAllowed)
  }
  const ofKey = new KeyRules(rules, subject).judge(action, target, key)
  return verdict.allowed && ofKey.rule !== undefined ? ofKey : verdict
}

/** The same question to the permissions of a client. */
export const allowedBy = (permissions: Permissions, { action, isName, key, retain, target }: TryAclBody): boolean => {
  const mayUseTopic = (topic: string) =>
    action === "publish" ? permissions.publish(topic, retain) : permissions.subscribe(topic)
  if (action === "configure" || key === undefined)
    return isName || action === "configure" ? mayUseName(permissions, action, target) : mayUseTopic(target)
  const isShared = target === sharedExchange
  return (
    ((isShared && !judgesNames(permissions)) || mayUseName(permissions, action, target, "exchange")) &&
    (!isShared || mayUseTopic(action === "publish" ? topicOfKey(key) : filterOfKey(key))) &&
    permissions.key?.(action, target, key) !== false
  )
}

const clientIdOf = ({ clientId, user }: TryAclBody): string => clientId ?? user ?? "client"

/** The rules in force that may concern the client of a tried action. The rules of other clients are not read. */
export const rulesForAction = (
  asked: TryAclBody,
  acl: TenantAcl,
  roles: ReadonlyArray<string>,
  clock: ValidityClock
): ReadonlyArray<AclRule> =>
  acl.candidatesFor({ user: asked.user, clientId: clientIdOf(asked), roles }).filter(({ validity }) => clock.holds(validity))

/** `user`: as it is in the metadata; undefined where there is none. */
export const judge = (
  asked: TryAclBody,
  { defaultEffect, rules }: RulesOfTenant,
  user: User | undefined,
  virtualHost?: string,
  roles?: ReadonlyArray<string>
): AclVerdict => {
  const { address = thisMachine } = asked
  const clientId = clientIdOf(asked)
  const whom = { user: asked.user ?? null, clientId, address, userExists: user !== undefined }
  if (user?.superuser === true) return { allowed: true, by: "superuser", rule: null, ...whom }
  const ofSubject = rulesOfSubject(rules, { user: asked.user, clientId, address, roles })
  const { allowed, rule } = verdictWithKey(asked, ofSubject, defaultEffect === "allow", {
    user: asked.user,
    clientId,
    virtualHost
  })
  return { allowed, by: rule === undefined ? "default" : "rule", rule: rule ?? null, ...whom }
}

export const clientsShownMax = 100
export const subscriptionsShownMax = 5

const withRule = (rules: ReadonlyArray<AclRule>, rule: AclRule): ReadonlyArray<AclRule> =>
  [...rules.filter(({ id }) => id !== rule.id), rule].sort(
    (left, right) => left.position - right.position || (left.id < right.id ? -1 : 1)
  )

export const trialOf = (
  { defaultEffect, rules }: RulesOfTenant,
  rule: AclRule,
  isSuperuser: RuleTrial["isSuperuser"]
): RuleTrial => ({
  before: new AclRules(rules),
  after: new AclRules(withRule(rules, rule)),
  isAllowed: defaultEffect === "allow",
  isSuperuser
})

/** Asks the tenant's own index instead of building one. */
class IndexedRules extends AclRules {
  constructor(
    private readonly acl: TenantAcl,
    private readonly counts: (rule: AclRule) => boolean
  ) {
    super([])
  }

  override of(subject: AclSubject, clock?: ValidityClock): ReadonlyArray<SubjectRule> {
    return rulesOfSubject(this.acl.candidatesFor(subject).filter(this.counts), subject, clock)
  }

  override closes(topic: string): boolean {
    return isClosed(this.acl, topic)
  }
}

/** As `trialOf`, without reading all rules. The others count as they are now, and the tried rule as it will when it is in force. */
export const trialIn = (
  { acl, clock, defaultEffect }: { readonly acl: TenantAcl; readonly clock: ValidityClock; readonly defaultEffect: AclEffect },
  rule: AclRule,
  isSuperuser: RuleTrial["isSuperuser"],
  /** Rules that get other positions to make room for it. */
  shifted: ReadonlyArray<AclRule> = []
): RuleTrial => ({
  before: new IndexedRules(acl, ({ validity }) => clock.holds(validity)),
  after: new IndexedRules(
    [...shifted, rule].reduce((changed, one) => changed.put(one), acl),
    (one) => one === rule || clock.holds(one.validity)
  ),
  isAllowed: defaultEffect === "allow",
  isSuperuser
})

/** The rules before and after the deletion of one. */
export const trialWithout = (
  { acl, clock, defaultEffect }: Parameters<typeof trialIn>[0],
  id: string,
  isSuperuser: RuleTrial["isSuperuser"]
): RuleTrial => {
  const isInForce = ({ validity }: AclRule) => clock.holds(validity)
  const [before, after] = [acl, acl.delete(id)].map((rules) => new IndexedRules(rules, isInForce))
  return { before, after, isAllowed: defaultEffect === "allow", isSuperuser }
}

const allows = (used: UsedRight, rules: ReadonlyArray<SubjectRule>, isAllowed: boolean, subject: KeySubject): boolean => {
  const { action, key, kind, target } = used
  if (kind === "deniesTopic") return judgeOtherSide(rules, "topic", action, target).allowed
  if (kind === "deniesName") return judgeOtherSide(rules, "name", action, target).allowed
  return verdictWithKey({ action, key, target, isName: kind !== "topic", retain: false }, rules, isAllowed, subject).allowed
}

/** Each may have used hundreds of rights. */
const connectionsPerTurn = 20

/** Which connected clients would lose a right that they have recently used. */
export const shutOutConnections = (
  connections: Iterable<{ readonly protocol: string; readonly client: ConnectedClient }>,
  { after, before, isAllowed, isSuperuser, rolesOf }: RuleTrial,
  virtualHost: string
): Effect.Effect<ShutOut> =>
  Effect.gen(function* () {
    const clients: Array<ShutOutClient> = []
    yield* lookThrough(connections, connectionsPerTurn, ({ client, protocol }) => {
      const { clientId, user } = client
      if (user !== undefined && isSuperuser(user)) return true
      const withRoles = { ...client, roles: rolesOf?.(client) }
      const [had, has] = [before.of(withRoles), after.of(withRoles)]
      const subject = { clientId, user, virtualHost }
      const byDefault = (rules: AclRules, { kind, target }: UsedRight) => isAllowed && !(kind === "topic" && rules.closes(target))
      const lost = [...(client.usedRights?.() ?? [])].filter(
        (used) => !allows(used, has, byDefault(after, used), subject) && allows(used, had, byDefault(before, used), subject)
      )
      if (lost.length === 0) return true
      const read = new Set(lost.filter(({ action }) => action === "subscribe").map(({ target }) => target))
      clients.push({
        protocol,
        clientId,
        user: user ?? null,
        connected: true,
        subscriptions: [...read].slice(0, subscriptionsShownMax),
        subscriptionCount: read.size,
        publishes: lost.find(({ action }) => action === "publish")?.target ?? null
      })
      return clients.length <= clientsShownMax
    })
    return { clients: clients.slice(0, clientsShownMax), more: clients.length > clientsShownMax }
  })
