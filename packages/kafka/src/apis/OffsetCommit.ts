/**
 * OffsetCommit: how far a group has read, answered when it is durable.
 */
import { apiWith } from "../Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, int64, nullable, optional, since, string, uuid } from "../codec/Field.js"
import { auditCommits } from "../internal/admin/auditCommits.js"
import { checkOffsets } from "../internal/checkOffsets.js"
import { groupProblem } from "../groups/groupRights.js"
import { traceCommit } from "../internal/observeConsumer.js"
import { PendingAnswer } from "../PendingAnswer.js"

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

const byIdSince = 10
const groupNotFoundSince = 9

export const offsetCommit = apiWith(table, auditCommits, (request, call, auditCommit) => {
  const { client, version } = call
  const { generationIdOrMemberEpoch, groupId, groupInstanceId, memberId } = request
  const checks = { refusal: groupProblem(client, groupId), isById: version >= byIdSince }
  const { answerWith, commits, reachesGroup } = checkOffsets(request.topics, checks, client)
  if (!reachesGroup) return answerWith(ErrorCode.none)
  if (version >= groupNotFoundSince && generationIdOrMemberEpoch >= 0 && client.groups.group(groupId) === undefined) {
    return answerWith(ErrorCode.groupIdNotFound)
  }
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  const identity = { memberId, instanceId: groupInstanceId ?? undefined, generation: generationIdOrMemberEpoch }
  const audit = auditCommit?.(call, groupId, commits, generationIdOrMemberEpoch >= 0)
  const problem = client.groups.commit(groupId, identity, commits, (error) => {
    if (error === undefined) audit?.()
    if (error === undefined) traceCommit(call, groupId, commits)
    if (error === undefined) answer.settle(answerWith(ErrorCode.none))
    else if (error.reason === "too-large") answer.settle(answerWith(ErrorCode.invalidCommitOffsetSize))
    else answer.settle(answerWith(ErrorCode.coordinatorNotAvailable))
  })
  if (problem === "invalidCommitOffsetSize") call.log("warn", "a consumer group has no room for offsets", { groupId })
  return problem === undefined ? answer : answerWith(ErrorCode[problem])
})
