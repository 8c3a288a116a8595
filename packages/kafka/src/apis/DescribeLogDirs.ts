/**
 * DescribeLogDirs: how much is stored of each partition. Every storage engine is told as a directory of its name.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int64, nullable, optional, since, string } from "../codec/Field.js"
import { charge } from "../requests/turns.js"
import { mayAskCluster, mayOnCluster, maySee, quietly } from "../access/rights.js"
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

type TopicAnswer = ResponseOf<typeof table>["results"][number]["topics"][number]

const unknownSize = -1

export const describeLogDirs = apiWith(table, Broker, ({ topics }, call, { options }) =>
  Effect.gen(function* () {
    const { client } = call
    if (!mayAskCluster(client, "describe")) {
      client.auditDenial?.(table.name)
      return { errorCode: ErrorCode.clusterAuthorizationFailed, results: [] }
    }
    const seesAll = mayOnCluster(client, "describe")
    const indexesByName = new Map(topics?.map(({ partitions, topic }) => [topic, partitions]))
    const wanted =
      topics === null ? client.topics.list() : [...indexesByName.keys()].flatMap((name) => client.topics.get(name) ?? [])
    const looking = topics === null ? quietly(client) : client
    const storedByName = yield* client.topics.stored(wanted)
    const byEngine = new Map<string, Array<TopicAnswer>>()
    for (const topic of wanted) {
      yield* charge(call)
      if (!seesAll && !maySee(looking, topic)) continue
      const stored = storedByName.get(topic.name)
      const indexes = [...new Set(indexesByName.get(topic.name) ?? stored)].filter((index) => stored?.has(index))
      const partitions: Array<TopicAnswer["partitions"][number]> = []
      for (const partitionIndex of indexes.sort((a, b) => a - b)) {
        yield* charge(call)
        const partitionSize = (yield* client.topics.openOrLog(topic, partitionIndex))?.shard.sizeBytes()
        if (partitionSize !== undefined) partitions.push({ partitionIndex, partitionSize, offsetLag: 0, isFutureKey: false })
      }
      const answers = byEngine.get(topic.engine) ?? []
      byEngine.set(topic.engine, answers)
      answers.push({ name: topic.name, partitions })
    }
    // The Java client takes an answer without a directory for a failed authorization.
    if (byEngine.size === 0) byEngine.set(options.current.engine, [])
    const results = Array.from(byEngine, ([engine, answers]) => ({
      errorCode: ErrorCode.none,
      logDir: `/${engine}`,
      topics: answers,
      totalBytes: unknownSize,
      usableBytes: unknownSize,
      isCordoned: false
    }))
    return { errorCode: ErrorCode.none, results }
  }).pipe(Effect.catch((error) => Effect.succeed({ errorCode: storageErrorCode(error), results: [] })))
)
