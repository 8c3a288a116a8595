/**
 * Kafka's reassignments: a partition is copied into a shard group that has the replicas which are asked for.
 */
import { isSameSet } from "@effectmq/cluster/placement/core/Layout"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { groupOf, implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { moveOf } from "@effectmq/metadata/core/placement/Placement"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { ErrorCode } from "../codec/ErrorCode.js"
import { errorCodeOf } from "../topics/TopicMaker.js"

export interface Verdict {
  readonly errorCode: number
  readonly errorMessage: string | null
}

const verdict = (errorCode: number, errorMessage: string | null = null): Verdict => ({ errorCode, errorMessage })

export const isReassigned = ({ replicas, target }: ShardGroup): boolean => !isSameSet(replicas, target)

/** Of a partition that moves, by itself or with its group. */
export const reassignmentOf = (image: Image, topic: Topic, partition: number) => {
  const own = groupOf(image, topic.owners?.[partition])
  const next = groupOf(image, moveOf(topic, partition)?.groupId)
  if (own === undefined || (next === undefined && !isReassigned(own))) return undefined
  const { target } = next ?? own
  const removingReplicas = own.replicas.filter((nodeId) => !target.includes(nodeId))
  const addingReplicas = target.filter((nodeId) => !own.replicas.includes(nodeId))
  return { replicas: [...target, ...removingReplicas], addingReplicas, removingReplicas }
}

export interface Reassignment {
  readonly topic: Topic | undefined
  readonly partition: number
  /** null ends a move. */
  readonly replicas: ReadonlyArray<number> | null
  readonly mayResize: boolean
}

export const reassign = (image: Image, nodeId: number, { mayResize, partition, replicas, topic }: Reassignment) =>
  Effect.gen(function* () {
    if (topic === undefined || partition < 0 || partition >= topic.partitions) return verdict(ErrorCode.unknownTopicOrPartition)
    const group = groupOf(image, topic.owners?.[partition]) ?? implicitGroup(nodeId)
    const isMoving = moveOf(topic, partition) !== undefined
    if (replicas === null && !isMoving) {
      const why = isReassigned(group) ? "it moves with its shard group, by `effectmq cluster`" : null
      return verdict(ErrorCode.noReassignmentInProgress, why)
    }
    const isInMemory = topic.engine === "memory"
    if (isInMemory && replicas !== null && replicas.length > 1)
      return verdict(ErrorCode.invalidReplicationFactor, "topics of engine memory are not replicated")
    if (!isMoving && String(replicas) === String(group.target)) return verdict(ErrorCode.none)
    if (!mayResize && !isInMemory && replicas !== null && replicas.length !== group.copies)
      return verdict(ErrorCode.invalidReplicationFactor, `it has ${group.copies} replicas, and the request forbids a change`)
    const { name, tenant, topicId } = topic
    const command = { _tag: "MovePartition", ...(yield* stamp), tenant, name, topicId, partition } as const
    return yield* Effect.match((yield* Controller).submit(replicas === null ? command : { ...command, replicas }), {
      onSuccess: () => verdict(ErrorCode.none),
      onFailure: (error) => verdict(errorCodeOf(error), error.message)
    })
  })
