/**
 * OffsetDelete: a group forgets how far it has read, in topics that none of its members reads.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable, neverFlexible, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, optional, string } from "../codec/Field.js"
import { auditChanges } from "../admin/auditChanges.js"
import type { OffsetPlace } from "../groups/core/GroupOffsets.js"
import { groupProblem } from "../access/groupRights.js"
import { distinct } from "../requests/repeats.js"
import { afterWrites } from "../groups/afterWrites.js"
import { pendingOf } from "../transactions/pendingOf.js"
import { Transactions } from "../transactions/Transactions.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"
import { isRefusedByName, mayRead } from "../access/rights.js"

const table = new ApiTable({
  key: 47,
  name: "OffsetDelete",
  versions: [0, 0],
  flexibleSince: neverFlexible,
  request: { groupId: string, topics: array({ name: string, partitions: array({ partitionIndex: int32 }) }) },
  response: {
    errorCode: int16,
    throttleTimeMs: optional(int32),
    topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) })
  }
})

const refused = (errorCode: number): ResponseOf<typeof table> => ({ errorCode, topics: [] })

export const offsetDelete = apiWith(
  table,
  Effect.all([auditChanges, Transactions]),
  ({ groupId, topics }, call, [audit, transactions]) => {
    const { client } = call
    const refusal = groupProblem(client, groupId, "delete")
    if (refusal !== undefined) return refused(refusal)
    const group = client.groups.group(groupId)
    const pending = pendingOf(transactions, client.principal.tenant, groupId)
    if (pending === "loading") return refused(ErrorCode.coordinatorLoadInProgress)
    if ((group ?? pending) === undefined || group?.modern?.type === "share") return refused(ErrorCode.groupIdNotFound)
    // What members of another kind read cannot be told.
    const read =
      group?.modern?.topicNames() ??
      (group === undefined || group.classic.state === "empty" ? new Set<string>() : group.classic.topics())
    if (read === undefined) return refused(ErrorCode.nonEmptyGroup)
    const places: Array<OffsetPlace> = []
    const told = topics.map(({ name, partitions }) => {
      const topic = client.topics.get(name)
      const isDenied = topic === undefined ? isRefusedByName(client, "read", name) : !mayRead(client, topic)
      const problem = isDenied
        ? ErrorCode.topicAuthorizationFailed
        : read.has(name)
          ? ErrorCode.groupSubscribedToTopic
          : ErrorCode.none
      const answers = partitions.map(({ partitionIndex }) => {
        const isThere = topic !== undefined && partitionIndex >= 0 && partitionIndex < topic.partitions
        const errorCode = isThere || isDenied ? problem : ErrorCode.unknownTopicOrPartition
        if (errorCode === ErrorCode.none) places.push({ topic: name, partition: partitionIndex })
        return { partitionIndex, errorCode }
      })
      return { name, partitions: answers }
    })
    const answer = new PendingAnswer<ResponseOf<typeof table>>()
    const committedAt = ({ partition, topic }: OffsetPlace) => group?.offsets.get(topic, partition)
    const stored = distinct(places.filter(committedAt), ({ partition, topic }) => `${topic}/${partition}`)
    const written = afterWrites(2, (error) => {
      if (error === undefined && stored.length > 0)
        audit(call, "offsets-delete", groupId, stored.map(({ partition, topic }) => `${topic}/${partition}`).join(", "))
      answer.settle(
        error === undefined ? { errorCode: ErrorCode.none, topics: told } : refused(ErrorCode.coordinatorNotAvailable)
      )
    })
    if (group === undefined) written(undefined)
    else client.groups.removeOffsets(group, stored, written)
    if (pending === undefined) written(undefined)
    else pending.remove(groupId, places, written)
    return answer
  }
)
