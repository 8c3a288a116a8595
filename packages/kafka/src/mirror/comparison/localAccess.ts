/**
 * Describes the access to this cluster in the terms in which it is compared with another.
 */
import { createHash } from "node:crypto"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import { type Binding, bindingOf } from "../../admin/aclBindings.js"
import type { MirrorHost } from "../MirrorHost.js"

type Node = Pick<MirrorHost, "metadata" | "rights" | "settings">

export const deniesByDefault = ({ metadata, settings }: Node, tenant: string): boolean =>
  (metadata.image().tenantsById.get(tenant)?.aclDefault ?? settings.current["auth.defaultAcl"]) === "deny"

export const allowsAnonymous = ({ rights, settings }: Node): boolean =>
  settings.current["auth.allowAnonymous"] || rights.authenticator.open()

export const bindingKeyOf = ({
  host,
  operation,
  patternType,
  permissionType,
  principal,
  resourceName,
  resourceType
}: Binding): string => JSON.stringify([permissionType, principal, host, operation, resourceType, patternType, resourceName])

/** It is equal for rules with the same meaning. For a rule that is no ACL of Kafka, it begins with the effect. */
export const ruleKeyOf = (rule: AclRule): string => {
  const binding = bindingOf(rule)
  if (binding !== undefined) return bindingKeyOf(binding)
  const meaning = stableJson(JSON.parse(JSON.stringify({ ...rule, id: undefined, position: undefined, tenant: undefined })))
  return `${rule.effect} ${createHash("sha256").update(meaning).digest("base64").slice(0, 16)}`
}
