/**
 * How far a consumer group is. Each partition is asked by itself, so that one on a lost node does not hide the others.
 */
import { GroupOffsets } from "@effectmq/kafka/groups/core/GroupOffsets"
import type { Group } from "@effectmq/kafka/groups/GroupCoordinator"
import type { GroupOperations, PartitionProgress } from "@effectmq/kafka/groups/GroupOperations"
import type { UnavailablePartition } from "@effectmq/schemas/admin/Groups"
import * as Effect from "effect/Effect"

export interface GroupProgress {
  /** Of `partitions`. */
  readonly lag: number
  readonly partitions: ReadonlyArray<PartitionProgress>
  readonly unavailable: ReadonlyArray<UnavailablePartition>
}

const askedAtOnceMax = 16

/** In the order of topic and partition. */
export const progressOf = (operations: GroupOperations, group: Group): Effect.Effect<GroupProgress> =>
  Effect.gen(function* () {
    const commits = [...group.offsets.topics()]
      .flatMap(([topic, partitions]) => Array.from(partitions, ([partition, committed]) => ({ topic, partition, committed })))
      .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
    const [unavailable, found] = yield* Effect.partition(
      commits,
      ({ topic, partition, committed }) => {
        const offsets = new GroupOffsets()
        offsets.set(topic, partition, committed)
        return Effect.mapError(operations.progress({ ...group, offsets }), ({ message }) => ({
          topic,
          partition,
          reason: message
        }))
      },
      { concurrency: askedAtOnceMax }
    )
    const partitions = found.flat()
    return { lag: partitions.reduce((sum, { lag }) => sum + lag, 0), partitions, unavailable }
  })
