/**
 * What both sides of a partition's move need of their group's activation.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import type { PartitionState } from "../ShardGroups.js"
import type { WriteGate } from "../engines/WriteGate.js"

export interface MovingGroup {
  readonly groupId: number
  readonly epoch: number
  readonly gate: Pick<WriteGate, "departed">
  readonly carried: ReadonlyMap<string, PartitionState>
}

export const shardIdOf = ({ name, tenant }: Topic, partition: number): ShardId => ({ tenant, topic: name, partition })

export const advance = (
  { epoch, groupId }: MovingGroup,
  { engine, name, tenant, topicId }: Topic,
  partition: number,
  step: CommandOf<"AdvanceMove">["step"],
  sealedAt?: number
) =>
  Effect.gen(function* () {
    const fields = {
      tenant,
      name,
      topicId,
      partition,
      groupId,
      epoch,
      step,
      engine,
      ...(sealedAt === undefined ? {} : { sealedAt })
    }
    yield* (yield* Controller).submit({ _tag: "AdvanceMove", ...(yield* stamp), ...fields })
  })
