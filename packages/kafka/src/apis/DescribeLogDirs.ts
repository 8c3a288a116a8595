/**
 * DescribeLogDirs: how much is stored of each partition. Every storage engine is told as a directory of its name.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { api, type Handler } from "../Api.js"
import { Broker, type BrokerService } from "../Broker.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int64, nullable, optional, since, string } from "../codec/Field.js"
import { maySee, quietly } from "../topics/rights.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"

const table = new ApiTable({
  key: 35,
  name: "DescribeLogDirs",
  // Kafka 4 has dropped 0, which has the fields of 1 and is all that kafka-python speaks.
  versions: [0, 5],
  flexibleSince: 2,
  request: {
    topics: nullable(
      array({
        topic: string,
        partitions: array(int32)
      })
    )
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: since(3, int16),
    results: array({
      errorCode: int16,
      logDir: string,
      topics: array({
        name: string,
        partitions: array({
          partitionIndex: int32,
          partitionSize: int64,
          offsetLag: int64,
          isFutureKey: bool
        })
      }),
      totalBytes: since(4, int64),
      usableBytes: since(4, int64),
      isCordoned: since(5, bool)
    })
  }
})

type Result = ResponseOf<typeof table>["results"][number]

const unknownSize = -1

const handlerOf =
  ({ options }: BrokerService): Handler<typeof table> =>
  ({ topics }, { client }) =>
    Effect.gen(function* () {
      const wanted = topics === null ? client.topics.list() : topics.flatMap(({ topic }) => client.topics.get(topic) ?? [])
      const byEngine = new Map<string, Array<Topic>>()
      const looking = topics === null ? quietly(client) : client
      for (const topic of wanted) {
        if (maySee(looking, topic)) byEngine.set(topic.engine, [...(byEngine.get(topic.engine) ?? []), topic])
      }
      // The Java client takes an answer without a directory for a failed authorization.
      if (byEngine.size === 0) byEngine.set(options.current.engine, [])
      const results: Array<Result> = []
      for (const [engine, found] of byEngine) {
        const answers = yield* Effect.forEach(found, (topic) => {
          const only = topics?.find((one) => one.topic === topic.name)?.partitions
          return Effect.map(client.topics.stored(topic), (partitions) => ({
            name: topic.name,
            partitions: partitions
              .filter(({ index }) => only === undefined || only.includes(index))
              .map(({ index, shard }) => ({
                partitionIndex: index,
                partitionSize: shard.sizeBytes(),
                offsetLag: 0,
                isFutureKey: false
              }))
          }))
        })
        results.push({
          errorCode: ErrorCode.none,
          logDir: `/${engine}`,
          topics: answers,
          totalBytes: unknownSize,
          usableBytes: unknownSize,
          isCordoned: false
        })
      }
      return { errorCode: ErrorCode.none, results }
    }).pipe(Effect.catchAll((error) => Effect.succeed({ errorCode: storageErrorCode(error), results: [] })))

export const describeLogDirs = api(table, Effect.map(Broker, handlerOf))
