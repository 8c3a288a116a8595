/**
 * CreatePartitions: gives topics more partitions; there are never fewer.
 */
import { partitionsPerTopicCeiling } from "@effectmq/schemas/config/LimitKeys"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, nullable, optional, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { distinct, repeatsIn } from "../requests/repeats.js"
import { mayManage, noRightTo } from "../access/rights.js"
import { afterCatchUp, errorCodeOf, TopicMaker } from "../topics/TopicMaker.js"

const table = new ApiTable({
  key: 37,
  name: "CreatePartitions",
  versions: [0, 3],
  flexibleSince: 2,
  request: {
    topics: array({
      name: string,
      count: int32,
      assignments: nullable(
        array({
          brokerIds: array(int32)
        })
      )
    }),
    timeoutMs: int32,
    validateOnly: bool
  },
  response: {
    throttleTimeMs: optional(int32),
    results: array({
      name: string,
      errorCode: int16,
      errorMessage: optional(nullable(string), null)
    })
  }
})

type Wanted = RequestOf<typeof table>["topics"][number]
type Result = ResponseOf<typeof table>["results"][number]

export const createPartitions = api(
  table,
  Effect.gen(function* () {
    const maker = yield* TopicMaker

    const grow = (
      { assignments, count, name }: Wanted,
      validateOnly: boolean,
      call: Call,
      behind: MetadataError | undefined
    ): Effect.Effect<Result> => {
      const { client } = call
      const answer = (errorCode: number, errorMessage: string | null = null): Result => ({ name, errorCode, errorMessage })
      const refuse = (errorCode: number, message: string | null = null) => Effect.succeed(answer(errorCode, message))
      const topic = client.topics.get(name)
      if (!mayManage(client, "alter", name)) return refuse(ErrorCode.topicAuthorizationFailed, noRightTo("alter"))
      if (behind !== undefined) return refuse(errorCodeOf(behind), behind.message)
      if (topic === undefined) return refuse(ErrorCode.unknownTopicOrPartition, "unknown topic")
      if (count <= topic.partitions || count > partitionsPerTopicCeiling) {
        const message = `topic ${name} has ${topic.partitions} partitions: the count can only grow, up to the value of limits.partitionsPerTopicMax`
        return refuse(ErrorCode.invalidPartitions, message)
      }
      const assignment = assignments?.map(({ brokerIds }) => brokerIds)
      if (assignment !== undefined && assignment.length !== count - topic.partitions) {
        return refuse(ErrorCode.invalidReplicaAssignment, "each new partition needs exactly one assignment")
      }
      return Effect.match(maker.addPartitions(topic, count, undefined, { assignment, validateOnly }), {
        onSuccess: () => answer(ErrorCode.none),
        onFailure: (error) => answer(errorCodeOf(error), error.message)
      })
    }

    const handler: Handler<typeof table> = ({ topics, validateOnly }, call) => {
      const isRepeated = repeatsIn(topics, ({ name }) => name)
      return afterCatchUp(maker, true, (behind) =>
        answerList(call, table, {
          field: "results",
          rest: {},
          items: distinct(topics, ({ name }) => name),
          each: (wanted) =>
            isRepeated(wanted)
              ? { name: wanted.name, errorCode: ErrorCode.invalidRequest, errorMessage: "duplicate topic in the request" }
              : grow(wanted, validateOnly, call, behind)
        })
      )
    }
    return handler
  })
)
