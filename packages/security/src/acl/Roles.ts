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

/** The tag that opens RabbitMQ's HTTP API to a user. Tags belong to the stored users of the tenant `default`. */
export const managementTagOf = (image: Image, tenant: string, user: string): ManagementTag | undefined => {
  const tags = tenant === defaultTenant ? Definitions.get(image, amqpLabels, tenant, `user/${user}`)?.value.tags : undefined
  return ManagementTag.literals.findLast((tag) => tags?.includes(tag))
}

/** Whether a password for this name opens the admin API at any time, also where there is no such user yet. */
export const mayHaveAdminRole = (image: Image, tenant: string, user: string): boolean =>
  userOf(image, tenant, user)?.role !== undefined ||
  managementTagOf(image, tenant, user) !== undefined ||
  (Definitions.get(image, roleGrants, tenant, granteeName("user", user))?.value ?? []).some(
    ({ role }) => Definitions.get(image, roles, tenant, role)?.value.adminRole !== undefined
  )
