/**
 * Tells a starting shard group which of its shards belong to a virtual host that was deleted with its queues.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedHosts, deletedHostsName, hostDigestOf } from "@effectmq/schemas/metadata/DeletedHosts"

const clockMarginMs = 60_000

/** A shard is kept unless it is clearly older than the deletion, and also if a tenant of that name exists again. */
export const wasHostDeleted = (image: Image): ((tenant: string, atMs: number) => boolean) => {
  const deletedAtMsByDigest = new Map(Definitions.get(image, deletedHosts, defaultTenant, deletedHostsName)?.value)
  return (tenant, atMs) =>
    !image.tenantsById.has(tenant) && atMs + clockMarginMs < (deletedAtMsByDigest.get(hostDigestOf(tenant)) ?? 0)
}
