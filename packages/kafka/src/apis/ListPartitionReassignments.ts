/**
 * ListPartitionReassignments: the partitions whose shard groups are being copied to other nodes.
 */
import { groupOf, groupsOf } from "@effectmq/metadata/core/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { api, type Handler } from "../Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, nullable, optional, string } from "../codec/Field.js"
import { isReassigned } from "../internal/reassignments.js"

const table = new ApiTable({
  key: 46,
  name: "ListPartitionReassignments",
  versions: [0, 0],
  flexibleSince: 0,
  request: {
    timeoutMs: optional(int32, 60000),
    topics: optional(
      nullable(
        array({
          name: string,
          partitionIndexes: array(int32)
        })
      ),
      null
    )
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: optional(nullable(string), null),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        replicas: array(int32),
        addingReplicas: array(int32),
        removingReplicas: array(int32)
      })
    })
  }
})

export const listPartitionReassignments = api(
  table,
  Effect.map(
    Metadata,
    (metadata): Handler<typeof table> =>
      ({ topics: asked }, { client }) => {
        if (!client.isManager()) return { errorCode: ErrorCode.clusterAuthorizationFailed, topics: [] }
        const image = metadata.image()
        if (!groupsOf(image).some(isReassigned)) return { errorCode: ErrorCode.none, topics: [] }
        const wanted = asked && new Map(asked.map(({ name, partitionIndexes }) => [name, new Set(partitionIndexes)]))
        const topics = client.topics.list().flatMap(({ name, owners = [] }) => {
          const partitions = owners.flatMap((groupId, partitionIndex) => {
            const group = groupOf(image, groupId)
            if (
              group === undefined ||
              !isReassigned(group) ||
              (wanted !== null && wanted.get(name)?.has(partitionIndex) !== true)
            )
              return []
            const addingReplicas = group.target.filter((nodeId) => !group.replicas.includes(nodeId))
            const removingReplicas = group.replicas.filter((nodeId) => !group.target.includes(nodeId))
            return [{ partitionIndex, replicas: [...group.target, ...removingReplicas], addingReplicas, removingReplicas }]
          })
          return partitions.length === 0 ? [] : [{ name, partitions }]
        })
        return { errorCode: ErrorCode.none, topics }
      }
  )
)
