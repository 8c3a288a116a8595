/**
 * Estimates the memory of the broker's major parts. V8 cannot attribute its heap cheaply, so each estimate is the bytes of the messages that
 * a part holds, plus a typical size for each of its objects. docs/how-to/sizing.md has measurements of those sizes.
 */
import { generalGroupsOf, preferredOwnerOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { type MemoryPart, memoryGauge, memoryParts } from "@effectmq/schemas/admin/Memory"
import { consumerGroupBytes, partitionBytes, queuedBytes } from "@effectmq/runtime/memory/HeldMessages"
import { cachedBytes } from "@effectmq/runtime/caches/ProcessCaches"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

/** The typical sizes of an MQTT session and of a subscription without its filter. */
export const [sessionBytes, subscriptionBytes] = [950, 330]

export const failoverGauge = "effectmq_memory_failover_bytes"

/**
 * During a failover, a node holds a filter not only in its session, but also in the old and the new routes of its group, and in the filters
 * that it stores for an offline group. The records of both stores wait in memory for a checkpoint.
 */
const furtherFilterCopies = 5

/**
 * The share of a node's sessions and consumer groups for which room is kept. A group without a second node cannot fail over.
 * A group that the node serves for a failed node is what the room was kept for.
 */
export const failoverShare = (groups: ReadonlyArray<ShardGroup>, nodeId: number): number => {
  const owned = groups.filter(({ owner }) => owner === nodeId)
  const movable = owned.filter((group) => preferredOwnerOf(group) === nodeId && (group.replicas.length > 1 || group.broker !== 0))
  return movable.length / Math.max(owned.length, 1)
}

export const layer = (nodeId: number): Layer.Layer<never, never, Meters | Metadata> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const meters = yield* Meters
      const metadata = yield* Metadata
      // A gauge is absent while its protocol is off, and NaN while its value is unknown.
      const gauge = (name: string): number => meters.value(`effectmq_${name}`) || 0
      const estimates: Record<MemoryPart, () => number> = {
        connections: () => 2400 * gauge("connections") + 1000 * gauge("amqp_channels") + gauge("connections_memory_bytes"),
        sessions: () =>
          sessionBytes * gauge("mqtt_sessions") +
          subscriptionBytes * gauge("messaging_subscriptions") +
          gauge("messaging_subscription_filter_bytes") +
          gauge("messaging_retained_bytes") +
          gauge("messaging_delayed_bytes"),
        queues: () => 2200 * gauge("amqp_queues") + queuedBytes(),
        partitions: partitionBytes,
        caches: cachedBytes,
        metadata: () => {
          const image = metadata.image()
          const { amqpByKey, bansByKey, configsByKey, definitions, recentCommands, tenantsById, topicsByName, usersByName } =
            image
          const tables = [amqpByKey, bansByKey, configsByKey, definitions, tenantsById, topicsByName, usersByName]
          let bytes = definitions.length + 200 * (recentCommands.newer.size + recentCommands.older.size)
          for (const { size } of tables) bytes += 420 * size
          for (const rules of image.aclRulesByTenant.values()) bytes += 750 * rules.length
          return bytes
        }
      }
      for (const part of memoryParts)
        meters.gauge(memoryGauge, "Estimated memory of a part of the broker", estimates[part], { part })
      const movableBytes = () =>
        estimates.sessions() + furtherFilterCopies * gauge("messaging_subscription_filter_bytes") + consumerGroupBytes()
      meters.gauge(
        failoverGauge,
        "Estimated memory that another node needs if this one fails",
        () => failoverShare(generalGroupsOf(metadata.image()), nodeId) * movableBytes()
      )
    })
  )
