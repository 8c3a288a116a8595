/**
 * Kafka's reassignments, on shard groups: a partition moves with its whole group.
 */
import { isSameSet, withPreferred } from "@effectmq/cluster/core/Layout"
import { reassign, reassignmentProblem } from "@effectmq/cluster/GroupControl"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { groupOf, implicitGroup } from "@effectmq/metadata/core/Groups"
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { ErrorCode } from "../codec/ErrorCode.js"

export interface Verdict {
  readonly errorCode: number
  readonly errorMessage: string | null
}

const verdict = (errorCode: number, errorMessage: string | null = null): Verdict => ({ errorCode, errorMessage })

export const isReassigned = ({ replicas, target }: ShardGroup): boolean => !isSameSet(replicas, target)

/** The partitions of one request. */
export class ReassignmentPlan {
  private readonly targets = new Map<number, ReadonlyArray<number>>()
  private readonly resized = new Map<Topic, number>()

  constructor(
    private readonly image: Image,
    private readonly nodeId: number,
    private readonly mayResize: boolean
  ) {}

  /** `wished`: null ends a move. */
  add(topic: Topic | undefined, partition: number, wished: ReadonlyArray<number> | null): Verdict {
    if (topic === undefined || partition < 0 || partition >= topic.partitions) return verdict(ErrorCode.unknownTopicOrPartition)
    const group = groupOf(this.image, topic.owners?.[partition]) ?? implicitGroup(this.nodeId)
    if (wished === null && !isReassigned(group)) return verdict(ErrorCode.noReassignmentInProgress)
    const target = wished ?? withPreferred(group.replicas, group.primary)
    const planned = this.targets.get(group.groupId)
    if (planned !== undefined && String(planned) !== String(target)) {
      const why = `it moves with shard group ${group.groupId}, to which this request already gives the replicas ${planned}`
      return verdict(ErrorCode.invalidReplicaAssignment, why)
    }
    if (planned === undefined && String(target) !== String(group.target)) {
      if (!this.mayResize && wished !== null && target.length !== group.copies)
        return verdict(ErrorCode.invalidReplicationFactor, `it has ${group.copies} replicas, and the request forbids a change`)
      const problem = reassignmentProblem(this.image, group, target, topic.topicId)
      if (problem !== undefined) return verdict(ErrorCode.invalidReplicaAssignment, problem)
    }
    this.targets.set(group.groupId, target)
    if (topic.replicas !== undefined && target.length !== topic.replicas) this.resized.set(topic, target.length)
    return verdict(ErrorCode.none)
  }

  /** A topic all of whose partitions get another number of replicas has chosen it from then on. */
  readonly carryOut = Effect.gen(this, function* () {
    const moves = [...this.targets].filter(
      ([groupId, target]) => String(groupOf(this.image, groupId)?.target ?? target) !== String(target)
    )
    if (moves.length > 0) yield* reassign(new Map(moves))
    for (const [{ name, tenant }, replicas] of this.resized) {
      const image = (yield* Metadata).image()
      const isEven = topicOf(image, tenant, name)?.owners?.every((groupId) => groupOf(image, groupId)?.copies === replicas)
      if (isEven === true)
        yield* (yield* Controller).submit({ _tag: "ConfigureTopic", ...(yield* stamp), tenant, name, replicas })
    }
  })
}
