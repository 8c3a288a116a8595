/**
 * DescribeShareGroupOffsets: the first offset that a share group has not settled in each partition, and its lag. -1 where it is not known.
 */
import * as Effect from "effect/Effect"
import { type Call, plainApi } from "../requests/Api.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, nullable, optional, since, string, uuid, zeroUuid } from "../codec/Field.js"
import type { GroupOffsets } from "../groups/core/GroupOffsets.js"
import { groupProblem } from "../access/groupRights.js"
import { failed, succeeded } from "../admin/Administration.js"
import { answerList } from "../requests/answerList.js"
import { shareLag } from "../groups/core/shareText.js"
import { forEachInTurns } from "../requests/turns.js"
import { maySeeOffsets, quietly } from "../access/rights.js"

const table = new ApiTable({
  key: 90,
  name: "DescribeShareGroupOffsets",
  versions: [0, 1],
  flexibleSince: 0,
  request: { groups: array({ groupId: string, topics: nullable(array({ topicName: string, partitions: array(int32) })) }) },
  response: {
    throttleTimeMs: optional(int32),
    groups: array({
      groupId: string,
      topics: array({
        topicName: string,
        topicId: uuid,
        partitions: array({
          partitionIndex: int32,
          startOffset: int64,
          leaderEpoch: int32,
          lag: since(1, int64),
          errorCode: int16,
          errorMessage: nullable(string)
        })
      }),
      errorCode: int16,
      errorMessage: nullable(string)
    })
  }
})

type WantedGroup = RequestOf<typeof table>["groups"][number]
type WantedTopic = NonNullable<WantedGroup["topics"]>[number]

const askedAtOnceMax = 16
const denied = failed(ErrorCode.topicAuthorizationFailed, "not authorized to describe the topic")

const describeTopic = (offsets: GroupOffsets | undefined, { partitions, topicName }: WantedTopic, call: Call) => {
  const { topics } = call.client
  const topic = topics.get(topicName)
  const isDenied = topic !== undefined && !maySeeOffsets(call.client, topic)
  const describe = (partitionIndex: number) => {
    const unknown = { partitionIndex, startOffset: -1, leaderEpoch: 0, lag: -1, ...(isDenied ? denied : succeeded) }
    const stored = offsets?.get(topicName, partitionIndex)
    if (topic === undefined || isDenied || stored === undefined) return Effect.succeed(unknown)
    const known = { ...unknown, startOffset: stored.offset, leaderEpoch: Math.max(stored.leaderEpoch, 0) }
    return Effect.match(topics.look(topic, partitionIndex), {
      onFailure: () => known,
      onSuccess: (shard) => ({ ...known, lag: shareLag(stored, shard.startOffset(), shard.committedOffset()) })
    })
  }
  const topicId = topic === undefined || isDenied ? zeroUuid : topics.uuidOf(topic)
  return Effect.map(forEachInTurns(call, new Set(partitions), describe, askedAtOnceMax), (partitions) => ({
    topicName,
    topicId,
    partitions
  }))
}

const describeGroup = ({ groupId, topics }: WantedGroup, call: Call) => {
  const { client } = call
  const errorCode = groupProblem(client, groupId, "describe")
  if (errorCode !== undefined) return { groupId, topics: [], errorCode, errorMessage: null }
  const group = client.groups.group(groupId)
  const offsets = group?.modern?.type === "share" ? group.offsets : undefined
  const all = () =>
    [...(offsets?.topics() ?? [])].flatMap(([topicName, stored]) => {
      const topic = client.topics.get(topicName)
      return topic !== undefined && maySeeOffsets(quietly(client), topic) ? [{ topicName, partitions: [...stored.keys()] }] : []
    })
  const describing = forEachInTurns(call, topics ?? all(), (wanted) => describeTopic(offsets, wanted, call))
  return Effect.map(describing, (described) => ({ groupId, topics: described, ...succeeded }))
}

export const describeShareGroupOffsets = plainApi(table, ({ groups }, call) =>
  answerList(call, table, { field: "groups", rest: {}, items: groups, each: (group) => describeGroup(group, call) })
)
