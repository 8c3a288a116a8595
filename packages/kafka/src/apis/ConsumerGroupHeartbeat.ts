/**
 * ConsumerGroupHeartbeat: a member joins, stays or leaves, says what it owns, and is told what it should own (KIP-848).
 */
import { randomUUID } from "node:crypto"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int32, nullable, optional, since, string } from "../codec/Field.js"
import { memberEpochs } from "../groups/core/Heartbeat.js"
import { isPartitionIndex, type PartitionKey, partitionKey } from "../groups/core/PartitionKey.js"
import { groupTexts, memberTimes } from "../groups/groupConfigs.js"
import {
  answerHeartbeat,
  heartbeatResponse,
  lookupUnits,
  refuseHeartbeat,
  topicPartitions,
  withAccess
} from "../requests/groups/heartbeats.js"
import { matchTopics } from "../requests/groups/TopicPatterns.js"
import { runInTurns, visitInTurns } from "../requests/turns.js"
import { mayRead, quietly } from "../access/rights.js"

const table = new ApiTable({
  key: 68,
  name: "ConsumerGroupHeartbeat",
  versions: [0, 1],
  flexibleSince: 0,
  request: {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    instanceId: optional(nullable(string), null),
    rackId: optional(nullable(string), null),
    rebalanceTimeoutMs: optional(int32, -1),
    subscribedTopicNames: optional(nullable(array(string)), null),
    subscribedTopicRegex: since(1, optional(nullable(string), null)),
    serverAssignor: optional(nullable(string), null),
    topicPartitions: optional(nullable(topicPartitions), null)
  },
  response: heartbeatResponse
})

type Request = RequestOf<typeof table>

/** Partitions of a deleted topic are left out: nobody waits for them. */
function* ownedOf({ topicPartitions }: Request, { client }: Call): Generator<number, Set<PartitionKey> | undefined> {
  if (topicPartitions === null) return undefined
  const owned = new Set<PartitionKey>()
  for (const { partitions, topicId } of topicPartitions) {
    const topic = client.topics.byUuid(topicId)
    yield lookupUnits
    if (topic === undefined) continue
    for (const index of partitions) {
      if (isPartitionIndex(index)) owned.add(partitionKey(topic.topicId, index))
      yield 1
    }
  }
  return owned
}

/** Matched again at each heartbeat, so that the member follows new topics and changes of its rights. */
const matchedNamesOf = ({ groupId, memberEpoch, memberId, subscribedTopicRegex }: Request, call: Call) => {
  const { groups, topics } = call.client
  const pattern = subscribedTopicRegex ?? groups.group(groupId)?.modern?.state.subscriptionsById.get(memberId)?.pattern
  if (!pattern || memberEpoch < 0) return Effect.succeed<ReadonlyArray<string>>([])
  return Effect.flatMap(matchTopics(call, pattern), (names) => {
    const looking = quietly(call.client)
    const readable: Array<string> = []
    const visit = visitInTurns(call, names, (name) => {
      const topic = topics.get(name)
      if (topic !== undefined && mayRead(looking, topic)) readable.push(name)
      return lookupUnits
    })
    // Members that may read all matches share one list, which is compared by identity.
    return Effect.map(visit, () => (readable.length === names.length ? names : readable))
  })
}

export const consumerGroupHeartbeat = apiWith(table, Effect.all([Broker, Metadata]), (request, call, [{ options }, metadata]) => {
  const { groupId, memberEpoch, rebalanceTimeoutMs, subscribedTopicNames, subscribedTopicRegex } = request
  const texts = groupTexts(metadata.image(), call.client.principal.tenant, groupId)
  const { heartbeatIntervalMs, sessionTimeoutMs } = memberTimes(texts, options.current.groups, "consumer")
  const needsId = call.version === 0 && request.memberId === "" && memberEpoch === memberEpochs.join
  const hasSubscription = subscribedTopicNames !== null || subscribedTopicRegex !== null
  return withAccess(call, groupId, subscribedTopicNames, (topicNames) =>
    Effect.matchEffect(Effect.zip(runInTurns(call, ownedOf(request, call)), matchedNamesOf(request, call)), {
      onFailure: (problem) =>
        Effect.succeed(refuseHeartbeat(call, groupId, ErrorCode.invalidRegularExpression, `the pattern is refused: ${problem}`)),
      onSuccess: ([owned, matchedNames]) =>
        answerHeartbeat(
          call,
          groupId,
          {
            type: "consumer",
            memberId: needsId ? randomUUID() : request.memberId,
            instanceId: request.instanceId ?? undefined,
            epoch: memberEpoch,
            sessionTimeoutMs,
            isFull: rebalanceTimeoutMs !== -1 && hasSubscription && request.topicPartitions !== null,
            rackId: request.rackId ?? undefined,
            rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? undefined : rebalanceTimeoutMs,
            topicNames,
            pattern: subscribedTopicRegex ?? undefined,
            matchedNames,
            assignor: request.serverAssignor ?? undefined,
            owned
          },
          heartbeatIntervalMs
        )
    })
  )
})
