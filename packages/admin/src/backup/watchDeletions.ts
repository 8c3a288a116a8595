/**
 * Keeps deleted data out of a backup that begins before their shards are gone. The shards of a deleted topic can stay for half a minute,
 * and those with the sessions and retained messages of a deleted tenant stay until it is retired.
 */
import { tenantOfStored } from "@effectmq/cluster/engines/namespace"
import { nameKey } from "@effectmq/metadata/core/image/Image"
import { offsetsTopic } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { isDeletedTenant } from "@effectmq/metadata/views/TenantRetirement"
import { holdsBrokerState, logTopic, spaceStateTopics } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"

/** The broker's own topics that hold messages or names of a tenant's clients. */
const clientTopics = new Set(["__sessions", "__effectmq_delayed", logTopic, offsetsTopic, ...spaceStateTopics])

const rememberedMs = 5 * 60_000
/** Within this time, the replicas of a shard group apply a removal and trim their journals. */
const settlingMs = 3_000

export const watchDeletions = Effect.gen(function* () {
  const metadata = yield* Metadata
  /** By `nameKey`, oldest first. A topic or queue that is merely absent may belong to metadata that a restore has lost. */
  const deletedAtMsByKey = new Map<string, number>()
  let latestMs = Number.NEGATIVE_INFINITY

  const stop = metadata.onChange(({ amqp, tenants, topics }) => {
    if (tenants.removed.size + topics.removed.size + amqp.removed.size === 0) return
    latestMs = performance.now()
    for (const [key, atMs] of deletedAtMsByKey) {
      if (atMs > latestMs - rememberedMs) break
      deletedAtMsByKey.delete(key)
    }
    for (const key of [...topics.removed.keys(), ...Array.from(tenants.removed.keys(), (tenant) => nameKey(tenant, ""))]) {
      deletedAtMsByKey.delete(key)
      deletedAtMsByKey.set(key, latestMs)
    }
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))

  const isDeleted = (id: ShardId): boolean => {
    // The name may have been used again without this node's knowledge.
    if (metadata.isStale()) return false
    const [image, tenant] = [metadata.image(), tenantOfStored(id)]
    if (isDeletedTenant(image, tenant))
      return holdsBrokerState(id.topic) ? clientTopics.has(id.topic) : deletedAtMsByKey.has(nameKey(tenant, ""))
    const key = nameKey(tenant, id.topic)
    return deletedAtMsByKey.has(key) && !image.topicsByName.has(key)
  }

  const settled = Effect.suspend(() => {
    const waitMs = latestMs + settlingMs - performance.now()
    return waitMs > 0 ? Effect.sleep(waitMs) : Effect.void
  })

  return { isDeleted, settled }
})
