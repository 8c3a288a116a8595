/**
 * SyncGroup: the leader says who gets what, and every member is answered with its part.
 */
import { ownCopy } from "@effectmq/runtime/memory/OwnCopies"
import { plainApi } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bytes, int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { noBytes } from "../groups/core/GroupMessages.js"
import { groupProblem } from "../access/groupRights.js"
import { limitNames } from "../groups/core/limitNames.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"

const table = new ApiTable({
  key: 14,
  name: "SyncGroup",
  versions: [0, 5],
  flexibleSince: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, optional(nullable(string), null)),
    protocolType: since(5, optional(nullable(string), null)),
    protocolName: since(5, optional(nullable(string), null)),
    assignments: array({ memberId: string, assignment: bytes })
  },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    errorCode: int16,
    protocolType: since(5, optional(nullable(string), null)),
    protocolName: since(5, optional(nullable(string), null)),
    assignment: bytes
  }
})

export const syncGroup = plainApi(table, (request, call) => {
  const { client } = call
  const { assignments, generationId, groupId, groupInstanceId, memberId, protocolName, protocolType } = request
  const problem = groupProblem(client, groupId)
  if (problem !== undefined) return { errorCode: problem, assignment: noBytes }
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  client.groups.sync(
    groupId,
    {
      memberId,
      instanceId: groupInstanceId ?? undefined,
      generation: generationId,
      protocolType: protocolType ?? undefined,
      protocolName: protocolName ?? undefined,
      assignments: new Map(assignments.map(({ assignment, memberId }) => [memberId, ownCopy(assignment)]))
    },
    ({ assignment, error, protocolName = null, protocolType = null }) => {
      if (error === "groupMaxSizeReached")
        call.log("warn", "a consumer group has no room for its assignment", { groupId, limit: limitNames.assignment })
      answer.settle({
        errorCode: error === undefined ? ErrorCode.none : ErrorCode[error],
        protocolName,
        protocolType,
        assignment
      })
    }
  )
  return answer
})
