/**
 * OffsetCommit: how far a group has read, answered when it is durable.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type Call, type Handler, plainApi } from "../Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, int64, nullable, optional, since, string, uuid } from "../codec/Field.js"
import { commitTimeMs } from "../groups/core/GroupOffsets.js"
import type { OffsetCommit } from "../groups/GroupCoordinator.js"
import { groupProblem } from "../groups/groupRights.js"
import { traceCommit } from "../internal/observeConsumer.js"
import { PendingAnswer } from "../PendingAnswer.js"
import { mayRead } from "../topics/rights.js"

const table = new ApiTable({
  key: 8,
  name: "OffsetCommit",
  // Kafka 4 has dropped 1, with which older versions of Sarama commit whatever a broker advertises.
  versions: [1, 10],
  flexibleSince: 8,
  request: {
    groupId: string,
    generationIdOrMemberEpoch: optional(int32, -1),
    memberId: string,
    groupInstanceId: since(7, optional(nullable(string), null)),
    retentionTimeMs: between(2, 4, optional(int64, -1)),
    topics: array({
      name: between(0, 9, string),
      topicId: since(10, uuid),
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(6, optional(int32, -1)),
        commitTimestamp: between(1, 1, optional(int64, -1)),
        committedMetadata: nullable(string)
      })
    })
  },
  response: {
    throttleTimeMs: since(3, optional(int32)),
    topics: array({
      name: between(0, 9, string),
      topicId: since(10, uuid),
      partitions: array({ partitionIndex: int32, errorCode: int16 })
    })
  }
})

type Request = RequestOf<typeof table>
type Wanted = Request["topics"][number]["partitions"][number]

/** Of what a client writes beside an offset. */
const metadataCharactersMax = 4096
const byIdSince = 10
const groupNotFoundSince = 9

/** An error of the group goes before that of long metadata. */
const reachesGroup = ({ errorCode }: { readonly errorCode: number }): boolean =>
  errorCode === ErrorCode.none || errorCode === ErrorCode.offsetMetadataTooLarge

const problemOf = (topic: Topic | undefined, wanted: Wanted, { client, version }: Call): number => {
  if (topic === undefined) return version >= byIdSince ? ErrorCode.unknownTopicId : ErrorCode.unknownTopicOrPartition
  if (!mayRead(client, topic)) return ErrorCode.topicAuthorizationFailed
  if (wanted.partitionIndex < 0 || wanted.partitionIndex >= topic.partitions) return ErrorCode.unknownTopicOrPartition
  const isLong = (wanted.committedMetadata?.length ?? 0) > metadataCharactersMax
  return isLong ? ErrorCode.offsetMetadataTooLarge : ErrorCode.none
}

const handler: Handler<typeof table> = (request, call) => {
  const { client, version } = call
  const { generationIdOrMemberEpoch, groupId, groupInstanceId, memberId } = request
  const commits: Array<OffsetCommit> = []
  const nowMs = Date.now()
  const refusal = groupProblem(client, groupId)
  const checked = request.topics.map(({ name, partitions, topicId }) => {
    const topic = version >= byIdSince ? client.topics.byUuid(topicId) : client.topics.get(name)
    const told = partitions.map((wanted) => {
      const { committedLeaderEpoch, committedMetadata, committedOffset, partitionIndex } = wanted
      const errorCode = refusal ?? problemOf(topic, wanted, call)
      if (errorCode === ErrorCode.none && topic !== undefined) {
        const committed = {
          offset: committedOffset,
          leaderEpoch: committedLeaderEpoch,
          metadata: committedMetadata ?? "",
          committedMs: commitTimeMs(topic, nowMs)
        }
        commits.push({ topic: topic.name, partition: partitionIndex, committed })
      }
      return { partitionIndex, errorCode }
    })
    return { name, topicId, partitions: told }
  })
  /** What was not refused before has this code. */
  const answerWith = (errorCode: number): ResponseOf<typeof table> => ({
    topics: checked.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((one) => (errorCode !== ErrorCode.none && reachesGroup(one) ? { ...one, errorCode } : one))
    }))
  })
  if (!checked.some(({ partitions }) => partitions.some(reachesGroup))) return answerWith(ErrorCode.none)
  if (version >= groupNotFoundSince && generationIdOrMemberEpoch >= 0 && client.groups.group(groupId) === undefined) {
    return answerWith(ErrorCode.groupIdNotFound)
  }
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  const identity = { memberId, instanceId: groupInstanceId ?? undefined, generation: generationIdOrMemberEpoch }
  const problem = client.groups.commit(groupId, identity, commits, (error) => {
    if (error === undefined) traceCommit(call, groupId, commits)
    if (error === undefined) answer.settle(answerWith(ErrorCode.none))
    else if (error.reason === "too-large") answer.settle(answerWith(ErrorCode.invalidCommitOffsetSize))
    else answer.settle(answerWith(ErrorCode.coordinatorNotAvailable))
  })
  if (problem === "invalidCommitOffsetSize") call.log("warn", "a consumer group has no room for offsets", { groupId })
  return problem === undefined ? answer : answerWith(ErrorCode[problem])
}

export const offsetCommit = plainApi(table, handler)
