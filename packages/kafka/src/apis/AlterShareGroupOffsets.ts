/**
 * AlterShareGroupOffsets: a share group without members goes on at other offsets, and forgets what it has settled above them.
 */
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { apiWith } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, nullable, optional, string, uuid, zeroUuid } from "../codec/Field.js"
import { auditChanges } from "../admin/auditChanges.js"
import { commitTimeMs } from "../groups/core/GroupOffsets.js"
import type { OffsetCommit } from "../groups/Group.js"
import { failed, succeeded } from "../admin/Administration.js"
import { logged } from "../requests/logged.js"
import { idleShareGroup, notStored, topicOutcome } from "../shares/idleShareGroup.js"
import { fenceShares, resetShare } from "../groups/shareStore.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"

const table = new ApiTable({
  key: 91,
  name: "AlterShareGroupOffsets",
  versions: [0, 0],
  flexibleSince: 0,
  request: {
    groupId: string,
    topics: array({ topicName: string, partitions: array({ partitionIndex: int32, startOffset: int64 }) })
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    responses: array({
      topicName: string,
      topicId: uuid,
      partitions: array({ partitionIndex: int32, errorCode: int16, errorMessage: nullable(string) })
    })
  }
})

const noPartition = failed(ErrorCode.unknownTopicOrPartition, "unknown partition")
const negative = failed(ErrorCode.invalidRequest, "the offset is negative")
const noRoom = failed(ErrorCode.invalidCommitOffsetSize, "the group has no room for these offsets")

export const alterShareGroupOffsets = apiWith(table, auditChanges, ({ groupId, topics }, call, audit) => {
  const { client } = call
  const group = idleShareGroup(client, groupId, "alter")
  if ("errorCode" in group) return { ...logged(call, table, group), responses: [] }
  const commits: Array<OffsetCommit> = []
  const responses = topics.map(({ partitions, topicName }) => {
    const topic = client.topics.get(topicName)
    const outcome = logged(call, table, topicOutcome(client, topic))
    const alter = ({ partitionIndex: partition, startOffset: offset }: (typeof partitions)[number]) => {
      if (topic === undefined || outcome !== succeeded) return outcome
      if (partition < 0 || partition >= topic.partitions) return noPartition
      if (offset < 0) return negative
      const committed = { ...resetShare(group, topic, offset), leaderEpoch: -1, committedMs: commitTimeMs(topic, agreedNowMs()) }
      commits.push({ topic: topicName, partition, committed })
      return succeeded
    }
    const topicId = topic !== undefined && outcome === succeeded ? client.topics.uuidOf(topic) : zeroUuid
    return { topicName, topicId, partitions: partitions.map((one) => ({ partitionIndex: one.partitionIndex, ...alter(one) })) }
  })
  if (!client.groups.hasRoomFor(group, commits)) return { ...logged(call, table, noRoom), responses: [] }
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  fenceShares(group, commits)
  client.groups.storeOffsets(groupId, commits, (error) => {
    if (error === undefined && commits.length > 0)
      audit(
        call,
        "group-reset",
        groupId,
        commits.map(({ committed, partition, topic }) => `${topic}/${partition} to ${committed.offset}`).join(", ")
      )
    answer.settle(error === undefined ? { ...succeeded, responses } : { ...notStored, responses: [] })
  })
  return answer
})
