/**
 * Each group registers its gauges and counters as if it were alone. The node reports their sums, and a counter keeps what a group added before it left.
 */
import { groupOf, groupsOf, isOffline } from "@effectmq/metadata/core/placement/Groups"
import type { GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import { type MetadataService, msWithoutQuorum } from "@effectmq/metadata/Metadata"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { MetersService } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

interface Sum {
  readonly readers: Map<object, () => number>
  readonly isCounter: boolean
  past: number
}

export const groupMeters = (meters: MetersService): Effect.Effect<MetersService, never, Scope> => {
  const sums = new Map<string, Sum>()
  const make = (): MetersService => {
    const summed =
      (kind: "gauge" | "observableCounter"): MetersService["gauge"] =>
      (name, help, read, labels) => {
        const key = JSON.stringify([name, labels])
        const sum: Sum = sums.get(key) ?? { readers: new Map(), isCounter: kind !== "gauge", past: 0 }
        sums.set(key, sum)
        sum.readers.set(own, read)
        meters[kind](name, help, totalOf(sum), labels)
      }
    const own: MetersService = Object.assign(Object.create(meters), {
      gauge: summed("gauge"),
      observableCounter: summed("observableCounter")
    })
    return own
  }
  return Effect.acquireRelease(Effect.sync(make), (own) =>
    Effect.sync(() => {
      for (const sum of sums.values()) {
        if (sum.isCounter) sum.past += sum.readers.get(own)?.() ?? 0
        sum.readers.delete(own)
      }
    })
  )
}

const totalOf = (sum: Sum) => () => [...sum.readers.values()].reduce((total, read) => total + read(), sum.past)

/** Of the groups whose primary this node is, the number that nobody can serve, and how old that knowledge is. */
export const registerGroupMeters = (
  meters: MetersService,
  metadata: MetadataService,
  progress: () => ReadonlyArray<GroupProgress>
): void => {
  const each = (name: string, help: string, read: (group: ShardGroup, progress: GroupProgress) => number) =>
    meters.gauges(`effectmq_shard_group_${name}`, help, () =>
      progress().flatMap((one) => {
        const group = groupOf(metadata.image(), one.groupId)
        return group === undefined ? [] : [{ labels: { group: String(one.groupId) }, value: read(group, one) }]
      })
    )
  each("epoch", "Epoch of each shard group for which this node is the primary", ({ epoch }) => epoch)
  each("replicas", "Replicas of the shard group", ({ replicas }) => replicas.length)
  each("replicas_in_sync", "In-sync replicas of the shard group", ({ inSync }) => inSync.length)
  each("lag_bytes", "Bytes that the slowest connected replica of the shard group has not synced", (_, { followers }) =>
    Math.max(0, ...followers.map(({ lagBytes = 0 }) => lagBytes))
  )
  meters.gauge(
    "effectmq_metadata_stale_seconds",
    "Time since this node last heard from a metadata leader; 0 while it has a leader",
    () => metadata.staleMs() / 1000
  )
  meters.gauge(
    "effectmq_shard_groups_offline",
    "Shard groups without a majority of replicas online; all groups while this node has no quorum",
    () => {
      const image = metadata.image()
      return groupsOf(image).filter((group) => msWithoutQuorum(metadata) !== undefined || isOffline(image, group)).length
    }
  )
}
