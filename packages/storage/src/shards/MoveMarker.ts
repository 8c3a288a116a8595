/**
 * While a shard is copied to another engine, an empty shard beside the copy says that it is not whole.
 */
import { createHash } from "node:crypto"
import type { ShardId } from "@effectmq/schemas/ShardId"

const prefix = "__moving."

export const markerOf = ({ partition, tenant, topic }: ShardId): ShardId => ({
  tenant,
  topic: `${prefix}${createHash("sha256").update(topic).digest("hex").slice(0, 32)}`,
  partition
})

export const isMarker = ({ topic }: ShardId): boolean => topic.startsWith(prefix)
