/**
 * AlterPartitionReassignments: a partition moves only with its shard group.
 */
import * as Effect from "effect/Effect"
import { api, type Handler } from "../Api.js"
import { Broker } from "../Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { answerList } from "../internal/answerList.js"

const table = new ApiTable({
  key: 45,
  name: "AlterPartitionReassignments",
  versions: [0, 1],
  flexibleSince: 0,
  request: {
    timeoutMs: optional(int32, 60000),
    allowReplicationFactorChange: since(1, optional(bool, true)),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        replicas: optional(nullable(array(int32)), null)
      })
    })
  },
  response: {
    throttleTimeMs: optional(int32),
    allowReplicationFactorChange: since(1, bool),
    errorCode: int16,
    errorMessage: optional(nullable(string), null),
    responses: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: optional(nullable(string), null)
      })
    })
  }
})

const notMoved = "a partition moves with its shard group: use effectmq cluster drain, balance or replicate"

export const alterPartitionReassignments = api(
  table,
  Effect.map(Broker, ({ leaders }): Handler<typeof table> => {
    const judge = (replicas: ReadonlyArray<number> | null, current: ReadonlyArray<number> | undefined): number => {
      if (current === undefined) return ErrorCode.unknownTopicOrPartition
      if (replicas === null) return ErrorCode.noReassignmentInProgress
      return String(replicas) === String(current) ? ErrorCode.none : ErrorCode.invalidReplicaAssignment
    }
    return ({ allowReplicationFactorChange, topics }, call) => {
      const { client, session } = call
      if (!client.isManager()) {
        return { allowReplicationFactorChange, errorCode: ErrorCode.clusterAuthorizationFailed, responses: [] }
      }
      return answerList(call, table, {
        field: "responses",
        rest: { allowReplicationFactorChange, errorCode: ErrorCode.none },
        items: topics,
        each: ({ name, partitions }) => {
          const topic = client.topics.get(name)
          const now = topic === undefined ? [] : leaders(topic, session.connection)
          const answers = partitions.map(({ partitionIndex, replicas }) => {
            const errorCode = judge(replicas, now[partitionIndex]?.replicaNodes)
            return { partitionIndex, errorCode, errorMessage: errorCode === ErrorCode.invalidReplicaAssignment ? notMoved : null }
          })
          return { name, partitions: answers }
        }
      })
    }
  })
)
