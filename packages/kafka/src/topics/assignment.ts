/**
 * Why a client cannot have partitions where it wants them: they have the replicas of their shard group.
 */
export const noGroupThere =
  "no shard group is led by the first broker of an assignment and stored on all of them: see effectmq cluster status"

export const tooFewReplicas = (kept: number): string =>
  kept === 1
    ? "this broker keeps one replica of each partition: see effectmq cluster replicate"
    : `this cluster keeps ${kept} replicas of each partition: see effectmq cluster replicate`
