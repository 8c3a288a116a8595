/**
 * Metadata: which topics there are, and where. A topic that is asked for by name is made where client and broker allow that.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import {
  array,
  between,
  bool,
  int16,
  int32,
  nullable,
  nullableSince,
  optional,
  since,
  string,
  uuid,
  zeroUuid
} from "../codec/Field.js"
import { offsetsTopic } from "@effectmq/metadata/core/placement/Placement"
import { answerList } from "../requests/answerList.js"
import { mayReadView, viewUuidOf } from "../fetch/offsetsView.js"
import { viewedSlotsOf } from "../cluster/viewedSlots.js"
import { missingTopicCode } from "../topics/missingTopicCode.js"
import { distinct } from "../requests/repeats.js"
import { authorizedOperations, clusterOperations, notAsked } from "../access/authorizedOperations.js"
import { isRefusedByName, mayCreate, mayLocate, maySee, quietly } from "../access/rights.js"
import { errorCodeOf, TopicMaker, topicNameProblem } from "../topics/TopicMaker.js"

export const table = new ApiTable({
  key: 3,
  name: "Metadata",
  versions: [0, 13],
  flexibleSince: 9,
  request: {
    topics: nullableSince(1, array({ topicId: since(10, uuid), name: nullableSince(10, string) })),
    allowAutoTopicCreation: since(4, optional(bool, true)),
    includeClusterAuthorizedOperations: between(8, 10, bool),
    includeTopicAuthorizedOperations: since(8, bool)
  },
  response: {
    throttleTimeMs: since(3, optional(int32)),
    brokers: array({ nodeId: int32, host: string, port: int32, rack: since(1, optional(nullable(string), null)) }),
    clusterId: since(2, nullable(string)),
    controllerId: since(1, int32),
    topics: array({
      errorCode: int16,
      name: nullableSince(12, string),
      topicId: since(10, uuid),
      isInternal: since(1, optional(bool)),
      partitions: array({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: since(7, int32),
        replicaNodes: array(int32),
        isrNodes: array(int32),
        offlineReplicas: since(5, optional(array(int32)))
      }),
      topicAuthorizedOperations: since(8, optional(int32, notAsked))
    }),
    clusterAuthorizedOperations: between(8, 10, optional(int32, notAsked)),
    errorCode: since(13, optional(int16))
  }
})

type Request = RequestOf<typeof table>
type TopicAnswer = ResponseOf<typeof table>["topics"][number]

/** Of a topic that is not there, or that the client may not know of. */
const missing = (name: string | null, errorCode: number, topicId: string = zeroUuid): TopicAnswer => ({
  errorCode,
  name,
  topicId,
  partitions: []
})

/**
 * Who asks for all topics wants to know what there is: some clients take an error of one partition, whose node is lost, for one of the whole
 * answer.
 */
const listed = (topic: TopicAnswer): TopicAnswer => ({
  ...topic,
  partitions: topic.partitions.map((partition) => ({ ...partition, errorCode: ErrorCode.none }))
})

export const metadata = api(
  table,
  Effect.gen(function* () {
    const broker = yield* Broker
    const maker = yield* TopicMaker
    const cluster = yield* Metadata

    const describe = (topic: Topic, { client, session }: Call, request: Request): TopicAnswer => ({
      errorCode: ErrorCode.none,
      name: topic.name,
      topicId: client.topics.uuidOf(topic),
      partitions: broker.leaders(topic, session).map((leader, partitionIndex) => ({
        partitionIndex,
        leaderEpoch: client.topics.leaderEpoch(topic, partitionIndex),
        ...leader
      })),
      ...(request.includeTopicAuthorizedOperations ? { topicAuthorizedOperations: authorizedOperations(client, topic) } : {})
    })

    /** It is not in the list of all topics, where clients that ignore `isInternal` would take it for a user's. */
    const describeOffsetsView = ({ client, session }: Call): TopicAnswer => {
      if (!mayReadView(client)) return missing(offsetsTopic, ErrorCode.topicAuthorizationFailed)
      const slots = viewedSlotsOf(cluster.image())
      const own = { errorCode: ErrorCode.none, leaderId: broker.nodeId, replicaNodes: [broker.nodeId], isrNodes: [broker.nodeId] }
      const leaders = slots === undefined ? [own] : broker.leaders(slots, session)
      const partitions = leaders.map((leader, partitionIndex) => ({ partitionIndex, leaderEpoch: -1, ...leader }))
      return { errorCode: ErrorCode.none, name: offsetsTopic, topicId: viewUuidOf(client), isInternal: true, partitions }
    }

    const byId = (topicId: string, call: Call, request: Request): TopicAnswer => {
      if (topicId === viewUuidOf(call.client)) return describeOffsetsView(call)
      const topic = call.client.topics.byUuid(topicId)
      if (topic !== undefined && maySee(call.client, topic)) return describe(topic, call, request)
      const isRefused = topic !== undefined && isRefusedByName(call.client, "describe", topic.name)
      return missing(
        call.version >= 12 ? null : "",
        isRefused ? ErrorCode.topicAuthorizationFailed : ErrorCode.unknownTopicId,
        topicId
      )
    }

    const byName = (name: string, call: Call, request: Request): TopicAnswer | Effect.Effect<TopicAnswer> => {
      if (name === offsetsTopic) return describeOffsetsView(call)
      const { client } = call
      const topic = client.topics.get(name)
      if (topic !== undefined) {
        return mayLocate(client, topic) ? describe(topic, call, request) : missing(name, ErrorCode.topicAuthorizationFailed)
      }
      if (isRefusedByName(client, "describe", name)) return missing(name, ErrorCode.topicAuthorizationFailed)
      if (!request.allowAutoTopicCreation || !broker.options.current.autoCreateTopics) {
        return missing(name, missingTopicCode(name))
      }
      if (topicNameProblem(name) !== undefined) return missing(name, ErrorCode.invalidTopic)
      if (!mayCreate(client, name)) return missing(name, ErrorCode.topicAuthorizationFailed)
      return Effect.match(maker.create(client.principal.tenant, name), {
        onSuccess: () => undefined,
        // Another client was quicker.
        onFailure: (error) => (error._tag === "TopicExists" ? undefined : errorCodeOf(error))
      }).pipe(
        Effect.map((errorCode) => {
          const made = client.topics.get(name)
          if (errorCode !== undefined || made === undefined) return missing(name, errorCode ?? ErrorCode.leaderNotAvailable)
          return describe(made, call, request)
        })
      )
    }

    const handler: Handler<typeof table> = (request, call) => {
      const { client, session, version } = call
      const rest = {
        brokers: broker.brokers(session).filter(({ isFenced }) => !isFenced),
        clusterId: broker.clusterId(),
        // Every node takes what a controller is asked for.
        controllerId: broker.nodeId,
        clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? clusterOperations(client) : notAsked
      }
      const { topics } = request
      if (topics === null || (version === 0 && topics.length === 0)) {
        const looking = quietly(client)
        const each = (topic: Topic) => (maySee(looking, topic) ? listed(describe(topic, call, request)) : undefined)
        return answerList(call, table, { field: "topics", rest, items: client.topics.list(), each })
      }
      // With a topic that is missing nothing may be done; kafka-python fails on "not asked" where it has asked.
      const complete = (one: TopicAnswer): TopicAnswer =>
        request.includeTopicAuthorizedOperations ? { topicAuthorizedOperations: 0, ...one } : one
      return answerList(call, table, {
        field: "topics",
        rest,
        items: distinct(topics, ({ name, topicId }) => name || topicId),
        each: ({ name, topicId }) => {
          const isById = name === null || (name === "" && topicId !== zeroUuid)
          const found = isById ? byId(topicId, call, request) : byName(name, call, request)
          return Effect.isEffect(found) ? Effect.map(found, complete) : complete(found)
        }
      })
    }
    return handler
  })
)
