/**
 * A user's ACL rules in a tenant as RabbitMQ's permissions. Rules that were not made from permissions cannot be shown as such.
 */
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { aclOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AmqpPermission, AmqpUser } from "@effectmq/schemas/admin/AmqpDetails"
import type { User } from "@effectmq/schemas/metadata/User"
import { Authorizer } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { isImportedRule } from "../import/permissionRules.js"
import { permissionsOfRules } from "../import/permissionsOfRules.js"

export type Rights = Omit<AmqpUser["tenants"][number], "tenant">

const everything: AmqpPermission = { configure: ".*", write: ".*", read: ".*" }
export const noRights: Rights = { permission: null, topics: [] }

export const rightsReader = Effect.gen(function* () {
  const now = (yield* Metadata).image()
  const usualDefault = (yield* ServerSettings).live.current["auth.defaultAcl"]
  const { usesAcl = false } = yield* Authorizer
  const hasCommonDenialByTenant = new Map<string, boolean>()
  /** Tells whether a denial names no user, and so may concern every user. */
  const hasCommonDenial = (tenantId: string): boolean => {
    const has = hasCommonDenialByTenant.get(tenantId) ?? aclOf(now, tenantId).denials.some(({ who }) => who.user === undefined)
    hasCommonDenialByTenant.set(tenantId, has)
    return has
  }
  return ({ name, superuser, tenant: tenantId }: User): Rights => {
    if (!usesAcl) return noRights
    const own = aclOf(now, tenantId).ofUser(name)
    const imported = own.filter((rule) => isImportedRule(rule, name))
    if (imported.length > 0) return permissionsOfRules(name, imported)
    const isOpen = (now.tenantsById.get(tenantId)?.aclDefault ?? usualDefault) === "allow"
    const isUnlimited = superuser || (isOpen && own.every(({ effect }) => effect === "allow") && !hasCommonDenial(tenantId))
    return isUnlimited ? { permission: everything, topics: [] } : noRights
  }
})
