/**
 * DescribeTopicPartitions: the partitions of topics, by pages.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, nullable, optional, string, struct, uuid, zeroUuid } from "../codec/Field.js"
import { missingTopicCode } from "../topics/missingTopicCode.js"
import { positionOf } from "../topics/TopicList.js"
import { nextTurn, stepUnits } from "../requests/turns.js"
import { authorizedOperations, notAsked } from "../access/authorizedOperations.js"
import { isRefusedByName, maySee, quietly } from "../access/rights.js"

const table = new ApiTable({
  key: 75,
  name: "DescribeTopicPartitions",
  versions: [0, 0],
  flexibleSince: 0,
  request: {
    topics: array({
      name: string
    }),
    responsePartitionLimit: optional(int32, 2000),
    cursor: optional(
      nullable(
        struct({
          topicName: string,
          partitionIndex: int32
        })
      ),
      null
    )
  },
  response: {
    throttleTimeMs: optional(int32),
    topics: array({
      errorCode: int16,
      name: nullable(string),
      topicId: uuid,
      isInternal: bool,
      partitions: array({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: int32,
        replicaNodes: array(int32),
        isrNodes: array(int32),
        eligibleLeaderReplicas: nullable(array(int32)),
        lastKnownElr: nullable(array(int32)),
        offlineReplicas: array(int32)
      }),
      topicAuthorizedOperations: int32
    }),
    nextCursor: nullable(
      struct({
        topicName: string,
        partitionIndex: int32
      })
    )
  }
})

type TopicAnswer = ResponseOf<typeof table>["topics"][number]

/** Of one answer, whatever is asked for. */
const partitionsMax = 2000

const missing = (name: string, isRefused: boolean): TopicAnswer => ({
  errorCode: isRefused ? ErrorCode.topicAuthorizationFailed : missingTopicCode(name),
  name,
  topicId: zeroUuid,
  isInternal: false,
  partitions: [],
  topicAuthorizedOperations: notAsked
})

function* namesFrom(sorted: ReadonlyArray<Topic>, firstName: string): Generator<string> {
  for (let at = positionOf(sorted, firstName); at < sorted.length; at++) yield sorted[at].name
}

export const describeTopicPartitions = apiWith(table, Broker, ({ cursor, responsePartitionLimit, topics }, call, { leaders }) =>
  Effect.gen(function* () {
    const { client, session } = call
    const looking = topics.length === 0 ? quietly(client) : client
    const firstName = cursor?.topicName ?? ""
    const names =
      topics.length === 0
        ? namesFrom(client.topics.list(), firstName)
        : [...new Set(topics.map(({ name }) => name).filter((name) => name >= firstName))].sort()
    let left = Math.min(Math.max(responsePartitionLimit, 1), partitionsMax)
    const answers: Array<TopicAnswer> = []
    for (const name of names) {
      if (session.budget.charge(stepUnits)) yield* nextTurn(call)
      const topic = client.topics.get(name)
      const isShown = topic !== undefined && maySee(looking, topic)
      if (!isShown && topics.length === 0) continue
      const first = cursor?.topicName === name ? Math.max(cursor.partitionIndex, 0) : 0
      if (left === 0) return { topics: answers, nextCursor: { topicName: name, partitionIndex: first } }
      if (!isShown) {
        answers.push(missing(name, isRefusedByName(client, "describe", name)))
        continue
      }
      const end = Math.min(topic.partitions, first + left)
      answers.push({
        errorCode: ErrorCode.none,
        name,
        topicId: client.topics.uuidOf(topic),
        isInternal: false,
        partitions: leaders(topic, session)
          .slice(first, Math.max(end, first))
          .map((leader, index) => ({
            partitionIndex: first + index,
            leaderEpoch: client.topics.leaderEpoch(topic, first + index),
            ...leader,
            // Java's admin client takes no null here.
            eligibleLeaderReplicas: [],
            lastKnownElr: []
          })),
        topicAuthorizedOperations: authorizedOperations(client, topic)
      })
      left -= Math.max(end - first, 0)
      if (end < topic.partitions) return { topics: answers, nextCursor: { topicName: name, partitionIndex: end } }
    }
    return { topics: answers, nextCursor: null }
  })
)
