/**
 * Which roles a principal holds: those granted to its name or to one of its groups, and those that its provider names. A role counts while
 * it exists and both it and the grant are in force.
 */
import { type Image, userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { amqpLabels, ManagementTag } from "@effectmq/schemas/metadata/AmqpLabels"
import { granteeName, roleGrants, roles } from "@effectmq/schemas/metadata/Role"
import { AdminRole } from "@effectmq/schemas/metadata/User"
import type { Principal } from "../Authenticator.js"
import { ValidityClock } from "./core/ValidityClock.js"

export type RoleHolder = Pick<Principal, "tenant" | "user" | "external">

const none: ReadonlyArray<string> = []

export const rolesOf = (image: Image, { external, tenant, user }: RoleHolder, clock: ValidityClock): ReadonlyArray<string> => {
  if (user === undefined || Definitions.count(image, roles, tenant) === 0) return none
  const named = new Set(external?.roles)
  for (const grantee of [granteeName("user", user), ...(external?.groups ?? none).map((group) => granteeName("group", group))]) {
    for (const { role, validity } of Definitions.get(image, roleGrants, tenant, grantee)?.value ?? []) {
      if (clock.holds(validity)) named.add(role)
    }
  }
  return [...named].filter((name) => {
    const role = Definitions.get(image, roles, tenant, name)
    return role !== undefined && clock.holds(role.value.validity)
  })
}

/** The role for the whole cluster. Only users of the default tenant have one. */
export const adminRoleOf = (image: Image, holder: RoleHolder, nowMs: number): AdminRole | undefined =>
  holder.tenant === defaultTenant ? tenantRoleOf(image, holder, nowMs) : undefined

/** The highest role in the admin API that the user has in its own tenant, directly or through a granted role. */
export const tenantRoleOf = (image: Image, holder: RoleHolder, nowMs: number): AdminRole | undefined => {
  const { external, tenant, user } = holder
  if (user === undefined) return undefined
  const held = [
    external === undefined ? userOf(image, tenant, user)?.role : undefined,
    ...rolesOf(image, holder, new ValidityClock(nowMs)).map(
      (name) => Definitions.get(image, roles, tenant, name)?.value.adminRole
    )
  ]
  return AdminRole.literals.findLast((role) => held.includes(role))
}

const tagsOf = (image: Image, user: string) =>
  Definitions.get(image, amqpLabels, defaultTenant, `user/${user}`)?.value.tags ?? none

/** The tag that opens RabbitMQ's HTTP API to a user. Tags belong to the stored users of the tenant `default`. */
export const managementTagOf = (image: Image, tenant: string, user: string): ManagementTag | undefined => {
  const tags = tenant === defaultTenant ? tagsOf(image, user) : none
  return ManagementTag.literals.findLast((tag) => tags.includes(tag))
}

/** Whether a password for this name opens the admin API at any time, also where there is no such user yet. */
export const mayHaveAdminRole = (image: Image, tenant: string, user: string): boolean =>
  userOf(image, tenant, user)?.role !== undefined ||
  managementTagOf(image, tenant, user) !== undefined ||
  (Definitions.get(image, roleGrants, tenant, granteeName("user", user))?.value ?? []).some(
    ({ role }) => Definitions.get(image, roles, tenant, role)?.value.adminRole !== undefined
  )

/** A principal has this role if its token names its roles. Like the next one, it is stored with sessions, wills and bindings. */
export const rolesInToken = "$token-roles"

/** A principal has this role if its `grant` holds the rights that its token lists. */
export const listedInToken = "$token-rights"

/** The ACL default allows such a principal nothing. */
export const isLimitedByToken = ({ external }: RoleHolder): boolean =>
  external?.roles.some((role) => role === rolesInToken || role === listedInToken) === true

/** RabbitMQ's tag `impersonator` lets a user publish with any `user_id`. The tags from an HTTP service are the user's groups. */
export const mayImpersonate = (image: Image, { external, tenant, user }: RoleHolder): boolean => {
  if (external !== undefined) return external.provider === "http" && external.groups.includes("impersonator")
  if (user === undefined || !tagsOf(image, user).includes("impersonator")) return false
  // A namesake in another tenant is the same user only if it has the same password.
  const hash = userOf(image, defaultTenant, user)?.passwordHash
  return tenant === defaultTenant || (hash !== undefined && hash === userOf(image, tenant, user)?.passwordHash)
}
