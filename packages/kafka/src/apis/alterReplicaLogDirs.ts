/**
 * AlterReplicaLogDirs: a partition has one directory, its engine, so the call changes nothing. The rollback plan that
 * `kafka-reassign-partitions` prints names that directory.
 */
import * as Effect from "effect/Effect"
import { api, type Handler } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, optional, string } from "../codec/Field.js"
import { mayAskCluster, mayOnCluster, maySee } from "../access/rights.js"
import { charge } from "../requests/turns.js"

const table = new ApiTable({
  key: 34,
  name: "AlterReplicaLogDirs",
  versions: [0, 2],
  flexibleSince: 2,
  request: { dirs: array({ path: string, topics: array({ name: string, partitions: array(int32) }) }) },
  response: {
    throttleTimeMs: optional(int32),
    results: array({ topicName: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) })
  }
})

const handler: Handler<typeof table> = ({ dirs }, call) =>
  Effect.gen(function* () {
    const { client } = call
    const isAllowed = mayAskCluster(client, "alter")
    const results = []
    for (const { path, topics } of dirs) {
      for (const { name, partitions } of topics) {
        yield* charge(call)
        const found = client.topics.get(name)
        const topic = found !== undefined && (mayOnCluster(client, "alter") || maySee(client, found)) ? found : undefined
        const codeOf = (index: number): number => {
          if (!isAllowed) return ErrorCode.clusterAuthorizationFailed
          if (topic === undefined || index < 0 || index >= topic.partitions) return ErrorCode.unknownTopicOrPartition
          return path === `/${topic.engine}` ? ErrorCode.none : ErrorCode.logDirNotFound
        }
        results.push({
          topicName: name,
          partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode: codeOf(partitionIndex) }))
        })
      }
    }
    return { results }
  })

export const alterReplicaLogDirs = api(table, Effect.succeed(handler))
