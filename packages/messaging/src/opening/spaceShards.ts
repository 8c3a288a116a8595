/**
 * The shards that store a tenant's space, and the options with which they are opened. Opening a shard that is open gives it the new options.
 */
import { sameData } from "@effectmq/schemas/config/Live"
import { logTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Durability, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { peersTopic } from "../cluster/PeerStore.js"
import type { ForwardedAppends } from "../log/LogSource.js"
import type { TenantSpace } from "../space/TenantSpace.js"

/** The part of `MessagingOptions` that reaches the shards. */
export interface ShardSettings {
  readonly durability: Durability
  readonly logRetentionMs: number | undefined
  readonly logRetentionBytes: number | undefined
}

const compactedTopics = ["__retained", "__delayed", "__groups", "__streams"] as const

const dayMs = 24 * 60 * 60 * 1000

const shardOptions = (topic: string, options: ShardSettings): ShardOptions =>
  topic === logTopic
    ? {
        durability: options.durability,
        cleanup: "delete",
        retentionMs: options.logRetentionMs,
        retentionBytes: options.logRetentionBytes
      }
    : {
        durability: options.durability,
        cleanup: "compact",
        // A group that was offline must learn of the removals. `Removals` writes them again if it needs them for longer.
        ...(topic === "__retained" ? { tombstoneRetentionMs: dayMs } : {})
      }

/**
 * Other groups recognize duplicates by their offsets in this log. A power loss must not free an offset that they have seen, so the messages
 * for them are synced at any durability.
 */
const logOptions = (options: ShardSettings, forwarded: ForwardedAppends): ShardOptions => ({
  ...shardOptions(logTopic, options),
  get durability() {
    return forwarded.pending > 0 ? "fsync" : options.durability
  }
})

/** How many shards the tenant's log has; undefined where it has none yet. */
export const logShardCount = (shards: ReadonlyArray<ShardId>, tenant: string): number | undefined => {
  const partitions = shards.filter((id) => id.tenant === tenant && id.topic === logTopic).map((id) => id.partition)
  return partitions.length === 0 ? undefined : Math.max(...partitions) + 1
}

export const openCompacted = (engine: ShardEngineService, tenant: string, topic: string, settings: ShardSettings) =>
  engine.open({ tenant, topic, partition: 0 }, shardOptions(topic, settings))

export const openLog = (
  engine: ShardEngineService,
  tenant: string,
  { forwarded, sourceCount }: { readonly sourceCount: number; readonly forwarded: ForwardedAppends },
  settings: ShardSettings
) =>
  Effect.forEach(
    Array.from({ length: sourceCount }, (_, source) => source),
    (partition) => engine.open({ tenant, topic: logTopic, partition }, logOptions(settings, forwarded))
  )

export const haveSameShardOptions = (before: ShardSettings, after: ShardSettings): boolean =>
  sameData(shardOptions(logTopic, before), shardOptions(logTopic, after))

/** Gives all shards of the space the durability and the retention of the settings. */
export const configureShards = (engine: ShardEngineService, { log, peers, tenant }: TenantSpace, settings: ShardSettings) =>
  Effect.gen(function* () {
    yield* openLog(engine, tenant, log, settings)
    for (const topic of compactedTopics) yield* openCompacted(engine, tenant, topic, settings)
    if (peers !== undefined) yield* openCompacted(engine, tenant, peersTopic, settings)
  })
