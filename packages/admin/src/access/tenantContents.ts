/**
 * Says what the deletion of a tenant would take with it.
 */
import { refusalOfDeletion } from "@effectmq/metadata/core/deciders/decideTenant"
import { aclRulesOf, type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { TenantContents } from "@effectmq/schemas/admin/TenantContents"
import { accessKeys } from "@effectmq/schemas/metadata/AccessKey"
import { apiKeys } from "@effectmq/schemas/metadata/ApiKey"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { connectors } from "@effectmq/schemas/metadata/Connector"
import { subjects } from "@effectmq/schemas/metadata/Registry"
import { roles } from "@effectmq/schemas/metadata/Role"
import { rules } from "@effectmq/schemas/metadata/Rule"
import { authoritiesOf } from "@effectmq/security/authentication/certificateTenant"
import * as Effect from "effect/Effect"

const countOf = Effect.fnUntraced(function* (items: Iterable<unknown>) {
  let count = 0
  yield* visitInSteps("admin.tenant-removal", items, () => count++)
  return count
})

export const tenantContents = Effect.fnUntraced(function* (image: Image, tenant: string) {
  const amqpCount = (kind: string) => countOf(image.amqpByKey.withPrefix(nameKey(tenant, `${kind}/`)))
  const all = Object.entries({
    users: image.usersByName.sizeOf(tenant),
    topics: image.topicsByName.sizeOf(tenant),
    queues: yield* amqpCount("queue"),
    exchanges: yield* amqpCount("exchange"),
    schemas: Definitions.count(image, subjects, tenant),
    rules: Definitions.count(image, rules, tenant),
    connectors: Definitions.count(image, connectors, tenant),
    mirrors: Definitions.count(image, clusterMirrors, tenant),
    roles: Definitions.count(image, roles, tenant),
    aclRules: aclRulesOf(image, tenant).length,
    bans: image.bansByKey.sizeOf(tenant),
    apiKeys: Definitions.count(image, apiKeys, tenant),
    accessKeys: Definitions.count(image, accessKeys, tenant),
    authorities: authoritiesOf(image, tenant).length
  }).filter(([, count]) => count > 0)
  const wordsByKind: Record<string, string> = { aclRules: "ACL rules", apiKeys: "API keys", accessKeys: "access keys" }
  const listed = all.map(([kind, count]) => `${wordsByKind[kind] ?? kind}: ${count}`).join(", ")
  const contents: TenantContents = {
    counts: Object.fromEntries(all),
    loss:
      `This deletes the tenant ${tenant} with all its objects${listed === "" ? "" : ` (${listed})`}, ` +
      "and all its messages, sessions and consumer groups. Its clients are disconnected.",
    needsConsent: refusalOfDeletion(image, tenant) !== undefined
  }
  return contents
})
