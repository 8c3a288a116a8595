/**
 * DeleteShareGroupOffsets: a share group without members forgets topics. It begins there anew by `share.auto.offset.reset`.
 */
import { apiWith } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, nullable, optional, string, uuid, zeroUuid } from "../codec/Field.js"
import { auditChanges } from "../admin/auditChanges.js"
import { failed, succeeded } from "../admin/Administration.js"
import { logged } from "../requests/logged.js"
import { idleShareGroup, notStored, topicOutcome } from "../shares/idleShareGroup.js"
import { fenceShares } from "../groups/shareStore.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"

const table = new ApiTable({
  key: 92,
  name: "DeleteShareGroupOffsets",
  versions: [0, 0],
  flexibleSince: 0,
  request: { groupId: string, topics: array({ topicName: string }) },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    responses: array({ topicName: string, topicId: uuid, errorCode: int16, errorMessage: nullable(string) })
  }
})

const notRead = failed(ErrorCode.unknownTopicOrPartition, "the group has no offsets of the topic")

export const deleteShareGroupOffsets = apiWith(table, auditChanges, ({ groupId, topics }, call, audit) => {
  const { client } = call
  const group = idleShareGroup(client, groupId, "delete")
  if ("errorCode" in group) return { ...logged(call, table, group), responses: [] }
  const names = new Set<string>()
  const responses = topics.map(({ topicName }) => {
    const topic = client.topics.get(topicName)
    const allowed = topicOutcome(client, topic)
    const outcome = allowed === succeeded && !group.offsets.topics().has(topicName) ? notRead : allowed
    if (topic === undefined || outcome !== succeeded) return { topicName, topicId: zeroUuid, ...logged(call, table, outcome) }
    names.add(topicName)
    return { topicName, topicId: client.topics.uuidOf(topic), ...outcome }
  })
  const places = group.offsets.places((topic) => names.has(topic))
  const answer = new PendingAnswer<ResponseOf<typeof table>>()
  fenceShares(group, places)
  client.groups.removeOffsets(group, places, (error) => {
    if (error === undefined && names.size > 0) audit(call, "offsets-delete", groupId, [...names].join(", "))
    answer.settle(error === undefined ? { ...succeeded, responses } : { ...notStored, responses: [] })
  })
  return answer
})
