/**
 * LeaveGroup: members go, or an operator takes them out.
 *
 * The last one is answered when the group is stored as empty. Else a crash would bring it back, and the next would wait out its session.
 */
import { apiWith } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { groupProblem } from "../access/groupRights.js"
import { auditChanges } from "../admin/auditChanges.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"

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

/** The reason that Java's admin client gives by default. */
const byAdmin = "member was removed by an admin"

export const leaveGroup = apiWith(table, auditChanges, ({ groupId, memberId, members }, call, audit) => {
  const { client, version } = call
  const problem = groupProblem(client, groupId)
  if (problem !== undefined) return { errorCode: problem }
  const leaving = version >= 3 ? members : [{ memberId, groupInstanceId: null }]
  const identities = leaving.map(({ groupInstanceId, memberId }) => ({ memberId, instanceId: groupInstanceId ?? undefined }))
  const codes = client.groups.leave(groupId, identities).map((error) => (error === undefined ? ErrorCode.none : ErrorCode[error]))
  const told = leaving.map(({ groupInstanceId, memberId }, at) => {
    return { memberId, groupInstanceId, errorCode: codes[at] ?? ErrorCode.none }
  })
  // A member that leaves by itself comes alone, and with its member id.
  const removed = (version >= 3 ? members : []).filter(
    (one, at) => codes[at] === ErrorCode.none && (members.length > 1 || one.memberId === "" || one.reason === byAdmin)
  )
  if (removed.length > 0)
    audit(call, "members-remove", groupId, removed.map((one) => one.groupInstanceId ?? one.memberId).join(", "))
  const response = version < 3 ? { errorCode: codes[0] ?? ErrorCode.none } : { errorCode: ErrorCode.none, members: told }
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  client.groups.whenWritten(groupId, () => answer.settle(response))
  return answer
})
