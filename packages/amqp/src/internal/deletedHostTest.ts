/**
 * Tells a starting shard group which of its shards belong to a virtual host that was deleted with its queues.
 */
import type { Image } from "@effectmq/metadata/core/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedHosts, deletedHostsName, hostDigestOf } from "@effectmq/schemas/metadata/DeletedHosts"

/** A shard is kept if it is newer than the deletion, or if a tenant of that name exists again. */
export const deletedHostTest = (image: Image): ((tenant: string, atMs: number) => boolean) => {
  const deletedAtMsByDigest = new Map(Definitions.get(image, deletedHosts, defaultTenant, deletedHostsName)?.value)
  return (tenant, atMs) => !image.tenantsById.has(tenant) && atMs < (deletedAtMsByDigest.get(hostDigestOf(tenant)) ?? 0)
}
