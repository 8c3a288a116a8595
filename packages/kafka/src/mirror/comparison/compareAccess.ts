/**
 * Compares the rights and the users of a mirror's two sides. Rules are compared one by one, without their order.
 */
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import { aclRulesOf, nameKey, userOf } from "@effectmq/metadata/core/image/Image"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { MirrorDifference } from "@effectmq/schemas/metadata/ClusterMirror"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { commonNameIn } from "@effectmq/schemas/metadata/DistinguishedName"
import { resource } from "../../configs/describeConfigs.js"
import { type Binding, bindingOf, ruleOf } from "../../admin/aclBindings.js"
import type { MirrorContext } from "../MirrorContext.js"
import { isSite } from "../site/askSite.js"
import { naming } from "./differences.js"
import { allowsAnonymous, bindingKeyOf, deniesByDefault, ruleKeyOf } from "./localAccess.js"
import type { SourceFacts } from "./SourceFacts.js"

/** In an open promotion, the operator has accepted the rights as they are. */
export type Occasion = "status" | "promotion" | "open promotion"

const literal = 3
const deny = 2

const namesOneTopic = ({ patternType, resourceName, resourceType }: Binding): boolean =>
  resourceType === resource.topic && patternType === literal && resourceName !== "*"

/** A Kafka topic's name is one level of a filter. */
const mayReachCopies = (context: MirrorContext, rule: AclRule): boolean => {
  const binding = bindingOf(rule)
  if (binding !== undefined)
    return (
      binding.resourceType === resource.topic && (!namesOneTopic(binding) || context.copiedTopics().has(binding.resourceName))
    )
  if (rule.names !== undefined) return false
  const level = rule.filter.replace(/\/#$/, "")
  return !level.includes("/") && (rule.prefix === true || /[#+%]/.test(level) || context.copiedTopics().has(level))
}

const compareRules = async (context: MirrorContext, acls: ReadonlyArray<Binding>, otherRules: ReadonlyArray<string>) => {
  const { host, identity, options } = context
  const ownByKey = new Map<string, AclRule>()
  await host.run(
    visitInSteps("kafka.mirror-compare-access", aclRulesOf(host.metadata.image(), identity.tenant), (rule) =>
      ownByKey.set(ruleKeyOf(rule), rule)
    )
  )
  const sourceKeys = new Set(otherRules)
  const [missing, added] = [0, 1].map(() => ({ allow: new Set<string>(), deny: new Set<string>() }))
  for (const key of otherRules)
    if (!ownByKey.has(key)) missing[key.startsWith("deny") ? "deny" : "allow"].add("rules that are not ACLs of Kafka")
  await host.run(
    visitInSteps("kafka.mirror-compare-access", acls, (acl) => {
      const rule = ruleOf(acl)
      const keys = [
        bindingKeyOf(acl),
        ...(typeof rule === "string" ? [] : [ruleKeyOf({ ...rule, tenant: identity.tenant, position: 0 })])
      ]
      for (const key of keys) sourceKeys.add(key)
      if (keys.some((key) => ownByKey.has(key)) || (namesOneTopic(acl) && !choosesTopic(options, acl.resourceName))) return
      missing[acl.permissionType === deny ? "deny" : "allow"].add(`${acl.principal} on ${acl.resourceName}`)
    })
  )
  await host.run(
    visitInSteps(
      "kafka.mirror-compare-access",
      ownByKey,
      ([key, rule]) => !sourceKeys.has(key) && mayReachCopies(context, rule) && added[rule.effect].add(rule.id)
    )
  )
  return { added, missing }
}

/**
 * Whether the tenant shows no other use than the applications that the copied ACLs are for. Only then may a promotion deny by default,
 * because the default also holds for the clients of other protocols. Kafka can be set to leave a topic without ACLs open to all.
 */
const servesOnlySource = (context: MirrorContext, acls: ReadonlyArray<Binding>, principals: ReadonlySet<string>): boolean => {
  const { host, identity, topics } = context
  const image = host.metadata.image()
  const prefix = nameKey(identity.tenant, "")
  const users = [...image.usersByName.valuesWithPrefix(prefix)].filter(({ superuser }) => !superuser)
  const [queue] = image.amqpByKey.valuesWithPrefix(`${prefix}queue/`)
  if (allowsAnonymous(host) || queue !== undefined || image.tenantsById.get(identity.tenant)?.aclDefault !== undefined)
    return false
  if (users.length === 0 || users.some(({ name }) => !principals.has(name))) return false
  const patterns = new Set(
    acls.flatMap((acl) =>
      acl.resourceType === resource.topic ? [acl.resourceName + (acl.patternType === literal ? "" : "*")] : []
    )
  )
  const hasAcl = (name: string) =>
    patterns.has(name) || patterns.has("*") || [...name].some((_, at) => patterns.has(`${name.slice(0, at + 1)}*`))
  return [...topics.list()].every(
    ({ mqttFilter, name }) => context.copiedTopics().has(name) && mqttFilter === undefined && hasAcl(name)
  )
}

/** `closesDefault`: a promotion has to set the tenant's ACL default to deny. */
export const compareAccess = async (context: MirrorContext, facts: SourceFacts, occasion: Occasion) => {
  const { host, identity, options } = context
  const { site } = facts
  const acls = typeof facts.acls === "object" ? facts.acls : []
  const isHidden = facts.acls === "refused" || facts.acls === undefined
  // EffectMQ refuses DescribeAcls to ordinary users whatever its default is.
  const deniesThere = site?.deniesByDefault ?? (acls.length > 0 || (facts.acls === "refused" && !isSite(context)))
  const deniesHere = deniesByDefault(host, identity.tenant)
  const userHere = (name: string) => userOf(host.metadata.image(), identity.tenant, name)
  const named = acls.flatMap(({ principal }) => /^User:(?!\*$|ANONYMOUS$)(.+)$/s.exec(principal)?.[1] ?? [])
  const principals = new Set(named.map((name) => (userHere(name) === undefined ? (commonNameIn(name) ?? name) : name)))
  const isOpen = deniesThere && !deniesHere
  const closesDefault =
    isOpen && occasion !== "open promotion" && options.copiesAcls === true && servesOnlySource(context, acls, principals)
  const differences: Array<MirrorDifference> = []
  const add = (text: string, opensRights = false) =>
    differences.push({ area: "rights", text, ...(opensRights && { opensRights }) })

  const remedy = `${closesDefault ? "promote the mirror or " : ""}run effectmq acl default deny`
  if (closesDefault && occasion === "promotion")
    add("the ACL default here is now deny, because the source refuses what no ACL allows")
  else if (isOpen) add(`the source refuses what no ACL allows, and this cluster allows what has no ACL until you ${remedy}`, true)
  else if (deniesHere && (site?.deniesByDefault === false || facts.acls === "disabled"))
    add("this cluster refuses what no rule allows, and the source allows it")
  if (options.iamRegion !== undefined)
    add("IAM policies are not compared: add rules for them, and run effectmq acl default deny", !deniesHere && !closesDefault)
  const needsLogin =
    site === undefined ? (options.sasl ?? options.iamRegion ?? options.tls?.certificate) !== undefined : !site.allowsAnonymous
  // A broker without any login listens only on the loopback interface.
  if (needsLogin && allowsAnonymous(host))
    add("clients log in at the source, and need no login here", !deniesHere && !host.rights.authenticator.open())
  if (isHidden) {
    const hasDenials = aclRulesOf(host.metadata.image(), identity.tenant).some(({ effect }) => effect === "deny")
    add(
      "the source does not show its ACLs to the mirror's login, so they are not compared",
      site?.hasDenials === true && !hasDenials
    )
  } else {
    const { added, missing } = await compareRules(context, acls, site?.otherRules ?? [])
    differences.push(
      ...naming("rights", "denials that only the source has", [...missing.deny], true),
      ...naming("rights", "grants that only this cluster has", deniesThere ? [...added.allow] : [], true),
      ...naming("rights", "grants that only the source has", [...missing.allow]),
      ...naming("rights", "denials that only this cluster has", [...added.deny])
    )
  }
  const users = [...new Set([...principals, ...(facts.users ?? [])])]
  differences.push(
    ...naming(
      "rights",
      "users that have ACLs at the source and are superusers here",
      [...principals].filter((name) => userHere(name)?.superuser === true),
      site === undefined
    ),
    ...naming(
      "users",
      "users of the source that this cluster does not have",
      users.filter((name) => userHere(name) === undefined)
    )
  )
  return { differences, closesDefault }
}
