/**
 * A consumer group as the command line and the dashboard show it: its offsets joined with its members' assignments.
 */
import type { GroupMember, GroupPartition, GroupView } from "./Groups.js"

export interface PartitionRow {
  readonly topic: string
  readonly partition: number
  /** Undefined if the group has committed no offset for the partition, or if the partition is unavailable. */
  readonly progress: GroupPartition | undefined
  /** Several in a share group, otherwise at most one. */
  readonly members: Array<GroupMember>
}

/** Each partition that has a committed offset or is assigned to a member, ordered by topic and partition. */
export const groupPartitions = ({ memberList, partitions }: GroupView): ReadonlyArray<PartitionRow> => {
  const rows = new Map<string, PartitionRow>()
  const rowOf = (topic: string, partition: number, progress?: GroupPartition): PartitionRow => {
    const key = `${partition} ${topic}`
    const row = rows.get(key) ?? { topic, partition, progress, members: [] }
    rows.set(key, row)
    return row
  }
  for (const progress of partitions) rowOf(progress.topic, progress.partition, progress)
  for (const member of memberList) {
    for (const { partitions, topic } of member.assignment ?? []) {
      for (const partition of partitions) rowOf(topic, partition).members.push(member)
    }
  }
  return [...rows.values()].sort((left, right) =>
    left.topic === right.topic ? left.partition - right.partition : left.topic < right.topic ? -1 : 1
  )
}

/** For example `orders: 0, 2; payments: 1`. */
export const assignmentText = ({ assignment = [] }: GroupMember): string =>
  assignment
    .filter(({ partitions }) => partitions.length > 0)
    .map(({ partitions, topic }) => `${topic}: ${partitions.toSorted((left, right) => left - right).join(", ")}`)
    .join("; ")
