/**
 * Removes the stored groups of a deleted tenant, so that a new tenant of the same name does not find them.
 *
 * Invariant: a log with an offset that may still count is never removed, however old this node's metadata is and whatever the clocks say.
 * A tenant has no topics when it is deleted, so its own log has no such offset.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { isOfDeletedTopic } from "./offsets/isOfDeletedTopic.js"
import { type ReplayedGroup, replayGroups } from "./GroupReplay.js"

const hasMembers = ({ classic, modern }: ReplayedGroup): boolean =>
  (classic?.members.length ?? 0) + (modern?.subscriptionsById.size ?? 0) > 0

/**
 * Whether all records are older than the tenant. That reveals a deletion which this shard group has missed. The two times come from different
 * clocks, so a log with members does not count: they may be those of this tenant, and still own their partitions.
 */
export const predatesTenant = (shard: Shard, image: Image) =>
  Effect.gen(function* () {
    const { tenant } = shard.id
    const createdAtMs = image.tenantsById.get(tenant)?.createdAtMs
    if (tenant === defaultTenant || createdAtMs === undefined || shard.endOffset() === 0) return false
    if ((yield* shard.offsetForTimestamp(createdAtMs)) < shard.endOffset()) return false
    return ![...(yield* replayGroups(shard)).values()].some(hasMembers)
  })

export const hasLiveOffsets = (shard: Shard, image: Image) =>
  Effect.gen(function* () {
    const groupsById = yield* replayGroups(shard)
    return yield* inSteps("kafka.deleted-tenants", function* () {
      for (const { offsets } of groupsById.values()) {
        for (const [topic, partitions] of offsets.topics()) {
          for (const committed of partitions.values()) {
            // A topic's id is the sequence of the event that created it, so a higher one is of a topic that the image does not have yet.
            if ((committed.topicId ?? 0) > image.version || !isOfDeletedTopic(image, shard.id.tenant, topic, committed))
              return true
            yield
          }
        }
      }
      return false
    })
  })
