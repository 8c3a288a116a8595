/**
 * AlterPartitionReassignments: moves partitions to other replicas.
 */
import type { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, nullable, optional, since, string } from "../codec/Field.js"
import { reassign } from "../admin/reassignments.js"
import { mayOnCluster } from "../access/rights.js"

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

const entriesMax = 10_000

export const alterPartitionReassignments = apiWith(
  table,
  Effect.all([Broker, Metadata, Effect.context<Controller>()]),
  ({ allowReplicationFactorChange, topics }, call, [{ nodeId }, metadata, services]) => {
    const { client } = call
    const refused = (errorCode: number, errorMessage: string) => ({
      allowReplicationFactorChange,
      errorCode,
      errorMessage,
      responses: []
    })
    if (!mayOnCluster(client, "alter") || client.principal.tenant !== defaultTenant) {
      client.auditDenial?.(table.name)
      return refused(ErrorCode.clusterAuthorizationFailed, "partitions are moved by administrators of the default tenant")
    }
    if (topics.reduce((sum, { partitions }) => sum + partitions.length, topics.length) > entriesMax)
      return refused(ErrorCode.invalidRequest, `a request names at most ${entriesMax} topics and partitions`)
    const responses = Effect.forEach(topics, ({ name, partitions }) => {
      const asked = { topic: client.topics.get(name), mayResize: allowReplicationFactorChange }
      const one = ({ partitionIndex, replicas }: (typeof partitions)[number]) =>
        Effect.map(reassign(metadata.image(), nodeId, { ...asked, partition: partitionIndex, replicas }), (verdict) => ({
          partitionIndex,
          ...verdict
        }))
      return Effect.map(Effect.forEach(partitions, one, { concurrency: 16 }), (verdicts) => ({ name, partitions: verdicts }))
    })
    return Effect.map(Effect.provide(responses, services), (all) => ({
      allowReplicationFactorChange,
      errorCode: ErrorCode.none,
      responses: all
    }))
  }
)
