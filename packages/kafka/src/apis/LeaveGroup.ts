/**
 * LeaveGroup: members go, or an operator takes them out.
 *
 * The last one is answered when the group is stored as empty. Else a crash would bring it back, and the next would wait out its session.
 */
import { plainApi } from "../Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { groupProblem } from "../groups/groupRights.js"
import { PendingAnswer } from "../PendingAnswer.js"

const table = new ApiTable({
  key: 13,
  name: "LeaveGroup",
  versions: [0, 5],
  flexibleSince: 4,
  request: {
    groupId: string,
    memberId: between(0, 2, string),
    members: since(
      3,
      array({
        memberId: string,
        groupInstanceId: optional(nullable(string), null),
        reason: since(5, optional(nullable(string), null))
      })
    )
  },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    errorCode: int16,
    members: since(3, optional(array({ memberId: string, groupInstanceId: nullable(string), errorCode: int16 })))
  }
})

export const leaveGroup = plainApi(table, ({ groupId, memberId, members }, { client, version }) => {
  const problem = groupProblem(client, groupId)
  if (problem !== undefined) return { errorCode: problem }
  const leaving = version >= 3 ? members : [{ memberId, groupInstanceId: null }]
  const identities = leaving.map(({ groupInstanceId, memberId }) => ({ memberId, instanceId: groupInstanceId ?? undefined }))
  const codes = client.groups.leave(groupId, identities).map((error) => (error === undefined ? ErrorCode.none : ErrorCode[error]))
  const told = leaving.map(({ groupInstanceId, memberId }, at) => {
    return { memberId, groupInstanceId, errorCode: codes[at] ?? ErrorCode.none }
  })
  const response = version < 3 ? { errorCode: codes[0] ?? ErrorCode.none } : { errorCode: ErrorCode.none, members: told }
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  client.groups.whenWritten(groupId, () => answer.settle(response))
  return answer
})
