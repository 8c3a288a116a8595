/**
 * What each shard group weighs when groups are balanced.
 *
 * In a busy cluster, nine tenths of the weight are measured traffic. The rest are partitions and slots, so that idle groups are spread too.
 * In a quiet cluster the traffic is mostly noise, and only partitions and slots count.
 */
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { amqpHomesTopic, offsetsTopic } from "@effectmq/metadata/core/placement/Placement"
import { internalTopics, partitionCountsByGroup } from "@effectmq/metadata/core/image/topicSummaries"

/** Bytes per second, by group id. */
export type Traffic = ReadonlyMap<number, number>

/** A cluster with less traffic in all is quiet. */
const busyBytesPerSecond = 16 * 1024
const trafficShare = 0.9
/** All slots of one kind weigh as much as this many partitions, however many slots the cluster has. */
const slotsAsPartitions = 60

const sumOf = (values: Iterable<number>): number => [...values].reduce((sum, value) => sum + value, 0)

export class GroupWeights {
  readonly basis: "traffic" | "partitions"
  private readonly partitionsByGroup: Map<number, number>
  private readonly weightsByGroup: ReadonlyMap<number, number>

  constructor(
    image: Image,
    private readonly traffic: Traffic = new Map()
  ) {
    this.partitionsByGroup = new Map(partitionCountsByGroup(image))
    for (const { name, owners = [] } of internalTopics(image)) {
      const each = name === offsetsTopic || name === amqpHomesTopic ? slotsAsPartitions / owners.length : 1
      for (const groupId of owners) this.partitionsByGroup.set(groupId, (this.partitionsByGroup.get(groupId) ?? 0) + each)
    }
    const groupIds = groupsOf(image).map(({ groupId }) => groupId)
    const sizeOf = (groupId: number) => 1 + (this.partitionsByGroup.get(groupId) ?? 0)
    const bytesOf = (groupId: number) => traffic.get(groupId) ?? 0
    const [size, bytes] = [sumOf(groupIds.map(sizeOf)), sumOf(groupIds.map(bytesOf))]
    this.basis = bytes >= busyBytesPerSecond ? "traffic" : "partitions"
    const blended = (groupId: number) => (trafficShare * bytesOf(groupId)) / bytes + ((1 - trafficShare) * sizeOf(groupId)) / size
    this.weightsByGroup = new Map(groupIds.map((id) => [id, this.basis === "traffic" ? blended(id) : sizeOf(id)]))
  }

  of(group: { readonly groupId: number }): number {
    return this.weightsByGroup.get(group.groupId) ?? 0
  }

  ofAll(groups: ReadonlyArray<{ readonly groupId: number }>): number {
    return sumOf(groups.map((group) => this.of(group)))
  }

  /** The group has neither partitions nor slots, nor traffic that counts. */
  isUnused({ groupId }: { readonly groupId: number }): boolean {
    return !this.partitionsByGroup.has(groupId) && (this.basis === "partitions" || (this.traffic.get(groupId) ?? 0) === 0)
  }
}
