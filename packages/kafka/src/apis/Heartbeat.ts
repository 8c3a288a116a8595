/**
 * Heartbeat: a member is there, and hears whether it has to join again.
 */
import { plainApi } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { groupProblem } from "../access/groupRights.js"

const table = new ApiTable({
  key: 12,
  name: "Heartbeat",
  versions: [0, 4],
  flexibleSince: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, optional(nullable(string), null))
  },
  response: { throttleTimeMs: since(1, optional(int32)), errorCode: int16 }
})

export const heartbeat = plainApi(table, ({ generationId, groupId, groupInstanceId, memberId }, { client }) => {
  const problem = groupProblem(client, groupId)
  if (problem !== undefined) return { errorCode: problem }
  const identity = { memberId, instanceId: groupInstanceId ?? undefined, generation: generationId }
  const error = client.groups.heartbeat(groupId, identity)
  return { errorCode: error === undefined ? ErrorCode.none : ErrorCode[error] }
})
