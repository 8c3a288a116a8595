/**
 * The latest virtual hosts that were deleted together with their queues. A shard group that missed such a deletion frees the queues' shards
 * when it next starts. The absence of a tenant alone proves nothing, because restored metadata lack the newer tenants too.
 */
import * as Schema from "effect/Schema"
import { digestOf } from "../digestOf.js"
import { definitionKind } from "./Definition.js"

/** The default tenant has one definition of this kind. It lists the digest of each name with the time of the deletion, oldest first. */
export const deletedHosts = definitionKind("amqp-deleted-hosts", Schema.Array(Schema.Tuple([Schema.String, Schema.Number])), {
  countMax: 1
})

export const deletedHostsName = "latest"
export const deletedHostsMax = 32

export const hostDigestOf = (tenant: string): string => digestOf("sha256", tenant, "hex").slice(0, 16)
