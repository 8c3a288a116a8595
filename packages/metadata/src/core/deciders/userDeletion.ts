/**
 * Deleting a user also removes its rights, in the same change, so that a later user of that name inherits none.
 * A ban, the denial of particular topics and a lockout stay: they give nothing, and still restrain the bindings and delayed messages that the user has left.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { accessKeys } from "@effectmq/schemas/metadata/AccessKey"
import { amqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { amqpLimits } from "@effectmq/schemas/metadata/AmqpLimits"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { connectors } from "@effectmq/schemas/metadata/Connector"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { schemaBindings } from "@effectmq/schemas/metadata/Registry"
import { granteeName, type RoleGrant, roleGrants } from "@effectmq/schemas/metadata/Role"
import { rules } from "@effectmq/schemas/metadata/Rule"
import { deletedName } from "@effectmq/schemas/metadata/User"
import { aclOf, type Image } from "../image/Image.js"

/**
 * The denials of all topics that come before every right which the user loses. They lock the user out, so deleting them would release its
 * bindings and delayed messages. A later denial only ends the list of its rights.
 */
const lockoutsOf = (image: Image, tenant: string, user: string): ReadonlyArray<AclRule> => {
  const stored = image.definitions.setOf(roleGrants.kind, tenant).byName.get(granteeName("user", user))
  const grants: ReadonlyArray<RoleGrant> = JSON.parse(stored?.value ?? "[]")
  const rules = aclOf(image, tenant).candidatesFor({ user, clientId: "", roles: grants.map(({ role }) => role) })
  const firstRight = rules.findIndex(({ effect, who }) => effect === "allow" && (who.user ?? who.role) !== undefined)
  return (firstRight < 0 ? rules : rules.slice(0, firstRight)).filter(({ effect, filter }) => effect === "deny" && filter === "#")
}

/** One of Kafka's ACLs also closes its resource to everybody else, so it stays, for nobody. */
function* ruleEvents(image: Image, tenant: string, user: string): Generator<MetadataEvent> {
  const lockoutIds = new Set(lockoutsOf(image, tenant, user).map(({ id }) => id))
  for (const rule of aclOf(image, tenant).ofUser(user)) {
    if (rule.operation !== undefined) yield { _tag: "AclPut", ...rule, who: { ...rule.who, user: deletedName(user) } }
    else if (rule.effect === "allow" || (rule.filter === "#" && !lockoutIds.has(rule.id)))
      yield { _tag: "AclDeleted", tenant, id: rule.id }
  }
}

/** The definitions of a kind that may name the user. A tenant can have very many, so the others are not parsed. */
function* mentioning(image: Image, kind: string, tenant: string, user: string) {
  const field = `"user":${JSON.stringify(user)}`
  for (const { name, value } of image.definitions.setOf(kind, tenant).byName.values()) {
    if (value.includes(field)) yield { name, value: JSON.parse(value) }
  }
}

function* definitionEvents(image: Image, tenant: string, user: string): Generator<MetadataEvent> {
  const deleted = (kind: string, name: string): MetadataEvent => ({ _tag: "DefinitionDeleted", tenant, kind, name })
  const changed = (kind: string, name: string, value: object): MetadataEvent => ({
    _tag: "DefinitionPut",
    ...{ tenant, kind, name, revision: image.version + 1, value: JSON.stringify(value) }
  })
  // RabbitMQ's tags and limits belong to the account in the default tenant.
  const grantee = granteeName("user", user)
  for (const { kind } of tenant === defaultTenant ? [roleGrants, amqpLabels, amqpLimits] : [roleGrants]) {
    if (image.definitions.setOf(kind, tenant).byName.has(grantee)) yield deleted(kind, grantee)
  }
  for (const { name, value } of mentioning(image, accessKeys.kind, tenant, user)) {
    if (value.user === user) yield deleted(accessKeys.kind, name)
  }
  // A job would otherwise resume with the rights of the next user, and send that user's messages to its old targets.
  for (const { kind } of [rules, connectors]) {
    for (const { name, value } of mentioning(image, kind, tenant, user)) {
      if (value.user === user) yield changed(kind, name, { ...value, user: deletedName(user) })
    }
  }
  for (const { name, value } of mentioning(image, clusterMirrors.kind, tenant, user)) {
    if (value.options.user === user)
      yield changed(clusterMirrors.kind, name, { ...value, options: { ...value.options, user: deletedName(user) } })
  }
  for (const { name, value } of mentioning(image, schemaBindings.kind, tenant, user)) {
    if (value.owner?.user === user) yield changed(schemaBindings.kind, name, { ...value, owner: { user: deletedName(user) } })
  }
}

export const userDeletion = (image: Image, tenant: string, name: string): ReadonlyArray<MetadataEvent> => [
  { _tag: "UserDeleted", tenant, name },
  ...ruleEvents(image, tenant, name),
  ...definitionEvents(image, tenant, name)
]
