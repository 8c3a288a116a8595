/**
 * What `min.insync.replicas` asks of a partition's shard group.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"

export const inSyncMinOf = ({ settings }: Pick<Topic, "settings">): number =>
  Number(settings?.find(({ key }) => key === "min.insync.replicas")?.value ?? 1)

/** The replicas that have a record when it is acknowledged. */
export const acknowledgingOf = (engine: string, replicas: number): number =>
  engine === "memory" ? 1 : Math.floor(replicas / 2) + 1
