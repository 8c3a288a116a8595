/**
 * Whose permissions a change of the metadata can have changed, as narrow as may be: a fleet of a hundred thousand clients must not be looked
 * through for each user that gets a rule of its own.
 */
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import { aclOf } from "@effectmq/metadata/core/image/Image"
import { TenantAcl } from "@effectmq/metadata/core/image/TenantAcl"
import { type AclRule, anonymousUser } from "@effectmq/schemas/metadata/AclRule"
import { canonicalName } from "@effectmq/schemas/metadata/DistinguishedName"
import { granteeName, roleGrants } from "@effectmq/schemas/metadata/Role"
import type { RightsChange } from "../../core/RightsChange.js"

/** Rules that differ, above which everybody in the tenant is looked at. */
export const narrowMax = 100

/** Rules that may differ, above which they are not compared. After a snapshot, that is all of them. */
const comparedMax = 10_000

export const changeOfRule = ({ tenant, who: { clientId, user } }: AclRule): RightsChange => ({
  tenant,
  ...(user === undefined || user === anonymousUser || canonicalName(user) !== undefined ? {} : { user }),
  ...(clientId === undefined ? {} : { clientId })
})

const byRules = (tenant: string, before: TenantAcl, after: TenantAcl): ReadonlyArray<RightsChange> => {
  if (before.rules.unsharedWith(after.rules).length + after.rules.unsharedWith(before.rules).length > comparedMax)
    return [{ tenant }]
  const differing = [...before.notIn(after), ...after.notIn(before)]
  const everybody = differing.some(({ who }) => who.user === undefined && who.clientId === undefined)
  const opensOrCloses = differing.some((rule) => before.resources.hasThoseOf(rule) !== after.resources.hasThoseOf(rule))
  if (everybody || opensOrCloses || differing.length > narrowMax) return [{ tenant }]
  return differing.map(changeOfRule)
}

export const aclChanges = ({ acls, after: image, tenants, topics, users }: Delta): ReadonlyArray<RightsChange> => {
  const changes: Array<RightsChange> = []
  for (const [tenant, rules] of acls.added) changes.push(...byRules(tenant, TenantAcl.empty, rules))
  for (const [tenant, rules] of acls.removed) changes.push(...byRules(tenant, rules, TenantAcl.empty))
  for (const [tenant, { before, after }] of acls.changed) changes.push(...byRules(tenant, before, after))
  for (const { before, after } of tenants.changed.values()) {
    if (before.aclDefault !== after.aclDefault) changes.push({ tenant: after.tenant })
  }
  for (const { before, after } of users.changed.values()) {
    if (before.superuser !== after.superuser) changes.push({ tenant: after.tenant, user: after.name })
  }
  // A new user that has rules or roles can take over the bindings of a deleted one.
  for (const { name: user, tenant } of users.added.values()) {
    const hasGrants = image.definitions.setOf(roleGrants.kind, tenant).byName.has(granteeName("user", user))
    if (hasGrants || aclOf(image, tenant).ofUser(user).length > 0) changes.push({ tenant, user })
  }
  // A bound topic is read by the right to its filter, and its ACLs close that filter.
  for (const { mqttFilter, name, tenant } of topics.added.values()) {
    if (mqttFilter !== undefined && aclOf(image, tenant).resources.has(name)) changes.push({ tenant })
  }
  for (const { before, after } of topics.changed.values()) {
    if (before.mqttFilter !== after.mqttFilter) changes.push({ tenant: after.tenant })
  }
  return changes
}
