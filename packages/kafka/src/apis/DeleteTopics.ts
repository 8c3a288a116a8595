/**
 * DeleteTopics: removes topics and all that is stored in them.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, nullable, nullableSince, optional, since, string, uuid, zeroUuid } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { distinct, repeatsIn } from "../requests/repeats.js"
import { clusterTarget, isRefusedByName, mayManage, maySee, noRightTo, quietly } from "../access/rights.js"
import { afterCatchUp, errorCodeOf, TopicMaker } from "../topics/TopicMaker.js"

const table = new ApiTable({
  key: 20,
  name: "DeleteTopics",
  versions: [0, 6],
  flexibleSince: 4,
  request: {
    topics: since(
      6,
      array({
        name: optional(nullable(string), null),
        topicId: uuid
      })
    ),
    topicNames: between(0, 5, array(string)),
    timeoutMs: int32
  },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    responses: array({
      name: nullableSince(6, string),
      topicId: since(6, uuid),
      errorCode: int16,
      errorMessage: since(5, optional(nullable(string), null))
    })
  }
})

type TopicAnswer = ResponseOf<typeof table>["responses"][number]

export const deleteTopics = api(
  table,
  Effect.map(TopicMaker, (maker): Handler<typeof table> => {
    const remove = (topic: Topic | undefined, named: Pick<TopicAnswer, "name" | "topicId">, { client }: Call) => {
      const answer = (errorCode: number, errorMessage: string | null = null): TopicAnswer => ({
        name: topic?.name ?? named.name,
        topicId: topic === undefined ? named.topicId : client.topics.uuidOf(topic),
        errorCode,
        errorMessage
      })
      // In Kafka only All on the cluster includes Delete, and that deletes any topic.
      const mayDeleteAll = client.isManager() || client.permissions.operation?.("delete", clusterTarget) === true
      const name = topic?.name ?? named.name
      if (!mayDeleteAll && name !== null && isRefusedByName(client, "describe", name))
        return Effect.succeed({ ...answer(ErrorCode.topicAuthorizationFailed, noRightTo("delete")), ...named })
      if (topic === undefined) {
        return Effect.succeed(
          answer(named.name === null ? ErrorCode.unknownTopicId : ErrorCode.unknownTopicOrPartition, "unknown topic")
        )
      }
      if (!mayDeleteAll && !mayManage(client, "delete", topic.name)) {
        const refused = answer(ErrorCode.topicAuthorizationFailed, noRightTo("delete"))
        return Effect.succeed(maySee(quietly(client), topic) ? refused : { ...refused, ...named })
      }
      return maker.delete(topic).pipe(
        Effect.andThen(client.topics.removeStored(topic)),
        Effect.match({
          onSuccess: () => answer(ErrorCode.none),
          onFailure: (error) => {
            if (error._tag === "UnknownTopic" && named.name === null) return answer(ErrorCode.unknownTopicId, "unknown topic")
            return answer(error._tag === "StorageError" ? ErrorCode.kafkaStorageError : errorCodeOf(error), error.message)
          }
        })
      )
    }

    return ({ topicNames, topics }, call) => {
      const wanted = [...topicNames.map((name) => ({ name, topicId: zeroUuid })), ...topics]
      const keyOf = ({ name, topicId }: (typeof wanted)[number]) => name ?? topicId
      const isRepeated = repeatsIn(wanted, keyOf)
      return afterCatchUp(maker, true, (behind) =>
        answerList(call, table, {
          field: "responses",
          rest: {},
          items: distinct(wanted, keyOf),
          each: (one) => {
            if (isRepeated(one))
              return { ...one, errorCode: ErrorCode.invalidRequest, errorMessage: "duplicate topic in the request" }
            if (behind !== undefined) return { ...one, errorCode: errorCodeOf(behind), errorMessage: behind.message }
            const { name, topicId } = one
            return remove(name === null ? call.client.topics.byUuid(topicId) : call.client.topics.get(name), one, call)
          }
        })
      )
    }
  })
)
