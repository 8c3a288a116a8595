/**
 * ShareGroupDescribe: the members of share groups, with their partitions.
 */
import { plainApi } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, bool, int16, int32, nullable, optional, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { describedAssignment, describeModern } from "../requests/groups/describeModern.js"

const table = new ApiTable({
  key: 77,
  name: "ShareGroupDescribe",
  versions: [1, 1],
  flexibleSince: 0,
  request: { groupIds: array(string), includeAuthorizedOperations: bool },
  response: {
    throttleTimeMs: optional(int32),
    groups: array({
      errorCode: int16,
      errorMessage: nullable(string),
      groupId: string,
      groupState: string,
      groupEpoch: int32,
      assignmentEpoch: int32,
      assignorName: string,
      members: array({
        memberId: string,
        rackId: nullable(string),
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: array(string),
        assignment: describedAssignment
      }),
      authorizedOperations: int32
    })
  }
})

export const shareGroupDescribe = plainApi(table, ({ groupIds, includeAuthorizedOperations }, call) => {
  const each = (groupId: string) => describeModern(call, table, "share", groupId, includeAuthorizedOperations)
  return answerList(call, table, { field: "groups", rest: {}, items: groupIds, each })
})
