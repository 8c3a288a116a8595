/**
 * The users that may have taken the place of a deleted one: those that an allowing ACL rule or a role grant names.
 * Superusers are left out, because their rights say nothing about what the ACL intends.
 */
import { aclOf, type Image, userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { objectIdOf } from "@effectmq/runtime/memory/ObjectIds"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { granteeOf, roleGrants } from "@effectmq/schemas/metadata/Role"
import type { Principal } from "../Authenticator.js"
import type { Permissions, Subject } from "../Authorizer.js"
import { deniesAllTopics } from "./core/AclRules.js"

/** A refusal asks each of them, so only those that were changed last count. */
const successorsMax = 256
const tenantsMax = 64

const namedUsersOf = (image: Image, tenant: string): ReadonlyArray<string> => {
  const ofRules = aclOf(image, tenant)
    .rules.toArray()
    .flatMap(({ effect, who }) => (effect === "allow" ? (who.user ?? []) : []))
  const grantees = Definitions.list(image, roleGrants, tenant).map(({ name }) => granteeOf(name))
  return [...new Set([...ofRules, ...grantees.flatMap(({ kind, name }) => (kind === "user" ? name : []))])]
    .flatMap((name) => userOf(image, tenant, name) ?? [])
    .filter(({ superuser }) => !superuser)
    .sort((left, right) => right.updatedAtMs - left.updatedAtMs)
    .slice(0, successorsMax)
    .map(({ name }) => name)
}

/** An operator has denied such a user everything, and has not merely replaced it. */
const isLockedOut = (own: ReadonlyArray<AclRule>): boolean =>
  own.every(({ effect }) => effect === "deny") && own.some((rule) => rule.action === "all" && deniesAllTopics(rule))

export class Successors {
  private readonly foundByTenant = new Map<string, { readonly version: string; readonly all: ReadonlyArray<Permissions> }>()

  /** The permissions that `permissionsOf` returns must not record denials. */
  constructor(private readonly permissionsOf: (subject: Subject) => Permissions) {}

  of(image: Image, { external, tenant, user }: Principal): ReadonlyArray<Permissions> {
    if (user === undefined || external !== undefined || userOf(image, tenant, user) !== undefined) return []
    if (isLockedOut(aclOf(image, tenant).ofUser(user))) return []
    const tables = [aclOf(image, tenant), image.usersByName, image.definitions.setOf(roleGrants.kind, tenant)]
    const version = tables.map(objectIdOf).join()
    const known = this.foundByTenant.get(tenant)
    if (known?.version === version) return known.all
    const all = namedUsersOf(image, tenant).map((name) =>
      this.permissionsOf({ principal: { tenant, user: name, superuser: false }, clientId: "", address: "", isAway: true })
    )
    if (this.foundByTenant.size >= tenantsMax) this.foundByTenant.clear()
    this.foundByTenant.set(tenant, { version, all })
    return all
  }
}
