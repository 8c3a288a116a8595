/**
 * ShareGroupHeartbeat: a member of a share group joins, stays or leaves, and is told which partitions to fetch (KIP-932).
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, int32, nullable, optional, string } from "../codec/Field.js"
import { groupTexts, memberTimes } from "../groups/groupConfigs.js"
import { answerHeartbeat, heartbeatResponse, withAccess } from "../requests/groups/heartbeats.js"

const table = new ApiTable({
  key: 76,
  name: "ShareGroupHeartbeat",
  versions: [1, 1],
  flexibleSince: 0,
  request: {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    rackId: optional(nullable(string), null),
    subscribedTopicNames: optional(nullable(array(string)), null)
  },
  response: heartbeatResponse
})

export const shareGroupHeartbeat = apiWith(
  table,
  Effect.all([Broker, Metadata]),
  ({ groupId, memberEpoch, memberId, rackId, subscribedTopicNames }, call, [{ options }, metadata]) => {
    const texts = groupTexts(metadata.image(), call.client.principal.tenant, groupId)
    const { heartbeatIntervalMs, sessionTimeoutMs } = memberTimes(texts, options.current.groups, "share")
    const request = {
      type: "share",
      memberId,
      instanceId: undefined,
      epoch: memberEpoch,
      sessionTimeoutMs,
      isFull: subscribedTopicNames !== null,
      rackId: rackId ?? undefined
    } as const
    return withAccess(call, groupId, subscribedTopicNames, (topicNames) =>
      answerHeartbeat(call, groupId, { ...request, topicNames }, heartbeatIntervalMs)
    )
  }
)
