/**
 * DescribeGroups: the state of groups, and who is in them.
 */
import { type Call, plainApi } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, bytes, int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { metadataOf } from "../groups/core/GroupMembers.js"
import { noBytes } from "../groups/core/GroupMessages.js"
import { groupOperationsOf, groupProblem } from "../access/groupRights.js"
import { groupStateName } from "../groups/groupStateName.js"
import { answerList } from "../requests/answerList.js"
import { notAsked } from "../access/authorizedOperations.js"

const table = new ApiTable({
  key: 15,
  name: "DescribeGroups",
  versions: [0, 6],
  flexibleSince: 5,
  request: { groups: array(string), includeAuthorizedOperations: since(3, bool) },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    groups: array({
      errorCode: int16,
      errorMessage: since(6, optional(nullable(string), null)),
      groupId: string,
      groupState: string,
      protocolType: string,
      protocolData: string,
      members: array({
        memberId: string,
        groupInstanceId: since(4, optional(nullable(string), null)),
        clientId: string,
        clientHost: string,
        memberMetadata: bytes,
        memberAssignment: bytes
      }),
      authorizedOperations: since(3, optional(int32, notAsked))
    })
  }
})

type GroupAnswer = ResponseOf<typeof table>["groups"][number]

const nothing = { groupState: "", protocolType: "", protocolData: "", members: [] }

const describe = (groupId: string, { client, version }: Call): GroupAnswer => {
  const problem = groupProblem(client, groupId, "describe")
  if (problem !== undefined) return { errorCode: problem, groupId, ...nothing }
  const found = client.groups.group(groupId)
  const group = found?.modern === undefined ? found?.classic : undefined
  if (group === undefined) {
    // Older clients know a group that is not there by its state.
    return version < 6
      ? { errorCode: ErrorCode.none, groupId, ...nothing, groupState: "Dead" }
      : {
          errorCode: ErrorCode.groupIdNotFound,
          errorMessage: "there is no classic group of that id",
          groupId,
          ...nothing,
          groupState: "Dead"
        }
  }
  const isStable = group.state === "stable"
  return {
    errorCode: ErrorCode.none,
    groupId,
    groupState: groupStateName(group.state),
    protocolType: group.protocolType ?? "",
    protocolData: isStable ? (group.protocolName ?? "") : "",
    members: [...group.members.all()].map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId ?? null,
      clientId: member.clientId,
      clientHost: member.clientHost,
      memberMetadata: isStable ? metadataOf(member, group.protocolName) : noBytes,
      memberAssignment: member.assignment
    }))
  }
}

export const describeGroups = plainApi(table, ({ groups, includeAuthorizedOperations }, call) => {
  const each = (groupId: string) => ({
    ...describe(groupId, call),
    authorizedOperations: includeAuthorizedOperations ? groupOperationsOf(call.client, groupId) : notAsked
  })
  return answerList(call, table, { field: "groups", rest: {}, items: groups, each })
})
