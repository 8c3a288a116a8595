/**
 * A new partition of Apache Kafka serves within milliseconds. Here it may be in a shard group that has yet to open, as on a new cluster or
 * with a new replication factor. Clients that produce right after creating a topic would use up their retries meanwhile.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { groupOf, isOffline } from "@effectmq/metadata/core/placement/Groups"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import type { TenantTopics } from "./TenantTopics.js"

const pause = Effect.callback<void>((resume) => Effect.sync(systemTime.after(20, () => resume(Effect.void))))

const isOpening = (image: Image, tenant: string, name: string): boolean => {
  const topic = sharesPartitions(image) ? topicOf(image, tenant, name) : undefined
  if (topic === undefined) return false
  if (topic.owners === undefined) return true
  return [...new Set(topic.owners)].some((groupId) => {
    const group = groupOf(image, groupId)
    return group === undefined || (!group.isOpen && !isOffline(image, group))
  })
}

type Topics = Pick<TenantTopics, "endsOf" | "get" | "tenant">

/** A group counts as open a moment before its owner has activated it, so one partition of each group is tried. */
const answers = (topics: Topics, name: string): Effect.Effect<boolean> => {
  const topic = topics.get(name)
  if (topic === undefined) return Effect.succeed(true)
  const indexesByGroup = new Map(topic.owners?.map((groupId, index) => [groupId, index]))
  const asked = topics.endsOf(Array.from(indexesByGroup.values(), (index) => [topic, index] as const))
  return Effect.map(asked, (ends) => ends.every((one) => typeof one !== "string"))
}

/** Waits until the topic is served, but not beyond `untilMs` of `performance.now()`. If its groups are open, that costs nothing. */
export const untilServed = (metadata: Pick<MetadataService, "image">, topics: Topics, name: string, untilMs: number) => {
  const isWaiting = () => isOpening(metadata.image(), topics.tenant, name)
  const wait = Effect.gen(function* () {
    while (performance.now() < untilMs && (isWaiting() || !(yield* answers(topics, name)))) yield* pause
  })
  return isWaiting() ? Effect.asVoid(Effect.timeoutOption(wait, Math.max(0, untilMs - performance.now()))) : Effect.void
}
