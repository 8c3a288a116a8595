/**
 * ListPartitionReassignments: the partitions that are being copied to other nodes.
 */
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, nullable, optional, string } from "../codec/Field.js"
import { isReassigned, reassignmentOf } from "../admin/reassignments.js"
import { mayOnCluster } from "../access/rights.js"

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

export const listPartitionReassignments = apiWith(table, Metadata, ({ topics: asked }, { client }, metadata) => {
  if (!mayOnCluster(client, "describe")) {
    client.auditDenial?.(table.name)
    return { errorCode: ErrorCode.clusterAuthorizationFailed, topics: [] }
  }
  const image = metadata.image()
  const isAnyGroupMoving = groupsOf(image).some(isReassigned)
  const wanted = asked && new Map(asked.map(({ name, partitionIndexes }) => [name, new Set(partitionIndexes)]))
  const topics = client.topics.list().flatMap((topic) => {
    const { copies, name, owners = [] } = topic
    if (!isAnyGroupMoving && copies === undefined) return []
    const partitions = owners.flatMap((_, partitionIndex) => {
      const isAsked = wanted === null || wanted.get(name)?.has(partitionIndex) === true
      const moving = isAsked ? reassignmentOf(image, topic, partitionIndex) : undefined
      return moving === undefined ? [] : [{ partitionIndex, ...moving }]
    })
    return partitions.length === 0 ? [] : [{ name, partitions }]
  })
  return { errorCode: ErrorCode.none, topics }
})
