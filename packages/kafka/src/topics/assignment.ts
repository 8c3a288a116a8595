/**
 * Partitions have the replicas of their shard group: what a client can ask of them, and why not more.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
export const noGroupThere =
  "no shard group is led by the first broker of an assignment and stored on all of them: see effectmq cluster status"

export const tooFewReplicas = (kept: number): string =>
  kept === 1
    ? "this broker keeps one replica of each partition: see effectmq cluster replicate"
    : `this cluster keeps ${kept} replicas of each partition: see effectmq cluster replicate`

export const inSyncMinOf = ({ settings }: Pick<Topic, "settings">): number =>
  Number(settings?.find(({ key }) => key === "min.insync.replicas")?.value ?? 1)

/** The replicas that have a record when it is acknowledged. */
export const acknowledgingOf = (engine: string, replicas: number): number =>
  engine === "memory" ? 1 : Math.floor(replicas / 2) + 1
