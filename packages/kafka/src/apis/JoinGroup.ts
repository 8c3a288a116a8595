/**
 * JoinGroup: a member comes, or comes again, and is answered when the group has found together.
 */
import { randomUUID } from "node:crypto"
import { ownCopy } from "@effectmq/runtime/memory/OwnCopies"
import { plainApi } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, bytes, int16, int32, nullable, nullableSince, optional, since, string } from "../codec/Field.js"
import type { JoinResult } from "../groups/core/GroupMessages.js"
import { groupProblem } from "../access/groupRights.js"
import { limitNames } from "../groups/core/limitNames.js"
import { limits } from "../limits.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"

const table = new ApiTable({
  key: 11,
  name: "JoinGroup",
  versions: [0, 9],
  flexibleSince: 6,
  request: {
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: since(1, optional(int32, -1)),
    memberId: string,
    groupInstanceId: since(5, optional(nullable(string), null)),
    protocolType: string,
    protocols: array({ name: string, metadata: bytes }),
    reason: since(8, optional(nullable(string), null))
  },
  response: {
    throttleTimeMs: since(2, optional(int32)),
    errorCode: int16,
    generationId: optional(int32, -1),
    protocolType: since(7, optional(nullable(string), null)),
    protocolName: nullableSince(7, string),
    leader: string,
    skipAssignment: since(9, optional(bool)),
    memberId: string,
    members: array({ memberId: string, groupInstanceId: since(5, optional(nullable(string), null)), metadata: bytes })
  }
})

type Response = ResponseOf<typeof table>

/** The first version whose clients can be told an id and join with it. */
const memberIdSince = 4
/** The first version whose leader can be told not to assign. */
const skipSince = 9

const answerOf = (result: JoinResult, version: number): Response => ({
  errorCode: result.error === undefined ? ErrorCode.none : ErrorCode[result.error],
  generationId: result.generation,
  protocolType: result.protocolType ?? null,
  protocolName: result.protocolName ?? (version >= 7 ? null : ""),
  leader: result.leaderId,
  skipAssignment: result.skipAssignment,
  memberId: result.memberId,
  members: result.members.map(({ instanceId = null, memberId, metadata }) => ({
    memberId,
    groupInstanceId: instanceId,
    metadata
  }))
})

export const joinGroup = plainApi(table, (request, call) => {
  const { client, clientId, session, version } = call
  const { groupId, memberId, protocolType, sessionTimeoutMs } = request
  const errorCode =
    request.protocols.length > limits.protocolsPerMemberMax ? ErrorCode.invalidRequest : groupProblem(client, groupId)
  if (errorCode !== undefined) {
    return { errorCode, protocolName: version >= 7 ? null : "", leader: "", memberId, members: [] }
  }
  const instanceId = request.groupInstanceId ?? undefined
  const newMemberId = `${instanceId ?? clientId}-${randomUUID()}`
  // Who goes away before it was ever in a generation does not come back under its id: the others need not wait for it.
  const answer = new PendingAnswer<Response>(() => client.groups.abandon(groupId, memberId === "" ? newMemberId : memberId))
  client.groups.join(
    groupId,
    {
      memberId,
      instanceId,
      clientId,
      clientHost: `/${session.connection.remoteAddress}`,
      sessionTimeoutMs,
      rebalanceTimeoutMs: request.rebalanceTimeoutMs < 0 ? sessionTimeoutMs : request.rebalanceTimeoutMs,
      protocolType,
      protocols: request.protocols.map(({ metadata, name }) => ({ name, metadata: ownCopy(metadata) })),
      newMemberId,
      takesMemberId: version >= memberIdSince,
      canSkipAssignment: version >= skipSince
    },
    (result) => {
      const { error, limit } = result
      if (error === "groupMaxSizeReached")
        call.log("warn", "a consumer group has no room for a member", { groupId, limit: limit ?? limitNames.members })
      else if (limit !== undefined) call.log("warn", "a tenant has no room for another consumer group", { groupId, limit })
      answer.settle(answerOf(result, version))
    }
  )
  // The connection pays for an assignment that its member has caused in a consumer group.
  session.budget.charge(0)
  return answer
})
