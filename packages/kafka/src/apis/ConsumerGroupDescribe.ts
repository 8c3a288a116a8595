/**
 * ConsumerGroupDescribe: the members of groups of KIP-848, with what each owns and should own. For a classic group clients then ask DescribeGroups.
 */
import { plainApi } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, bool, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { describedAssignment, describeModern } from "../requests/groups/describeModern.js"

const table = new ApiTable({
  key: 69,
  name: "ConsumerGroupDescribe",
  versions: [0, 1],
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
        instanceId: nullable(string),
        rackId: nullable(string),
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: array(string),
        subscribedTopicRegex: nullable(string),
        assignment: describedAssignment,
        targetAssignment: describedAssignment,
        memberType: since(1, int8)
      }),
      authorizedOperations: int32
    })
  }
})

export const consumerGroupDescribe = plainApi(table, ({ groupIds, includeAuthorizedOperations }, call) => {
  const each = (groupId: string) => describeModern(call, table, "consumer", groupId, includeAuthorizedOperations)
  return answerList(call, table, { field: "groups", rest: {}, items: groupIds, each })
})
