/**
 * ListConfigResources: what has configs: topics, groups that were given some, and this broker.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int8, optional, since, string } from "../codec/Field.js"
import { mayDoWithGroup } from "../access/groupRights.js"
import { answerList } from "../requests/answerList.js"
import { resource } from "../configs/describeConfigs.js"
import { mayAskCluster, mayOnCluster, maySee, quietly } from "../access/rights.js"

const table = new ApiTable({
  key: 74,
  name: "ListConfigResources",
  versions: [0, 1],
  flexibleSince: 0,
  request: {
    resourceTypes: since(1, array(int8))
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    configResources: array({
      resourceName: string,
      resourceType: since(1, int8)
    })
  }
})

export const listConfigResources = apiWith(
  table,
  Effect.all([Broker, Metadata]),
  ({ resourceTypes }, call, [{ nodeId }, metadata]) => {
    const { client, version } = call
    if (!mayAskCluster(client, "describe-configs")) {
      client.auditDenial?.(table.name)
      return { errorCode: ErrorCode.clusterAuthorizationFailed, configResources: [] }
    }
    const seesAll = mayOnCluster(client, "describe-configs")
    // Version 0 asks for the metrics that clients are to send: none.
    if (version === 0) return { errorCode: ErrorCode.none, configResources: [] }
    const wants = (type: number) => resourceTypes.length === 0 || resourceTypes.includes(type)
    const looking = quietly(client)
    const configured = wants(resource.group) ? [...metadata.image().configsByKey.values()] : []
    const groupIds = configured.flatMap(({ kind, name, tenant }) =>
      kind === "group" && tenant === client.principal.tenant ? [name] : []
    )
    return answerList(call, table, {
      field: "configResources",
      rest: { errorCode: ErrorCode.none },
      items: [...(wants(resource.topic) ? client.topics.list() : []), ...(wants(resource.broker) ? [nodeId] : []), ...groupIds],
      each: (one) => {
        if (typeof one === "number") return { resourceName: String(one), resourceType: resource.broker }
        if (typeof one === "string") {
          return seesAll || mayDoWithGroup(looking, "describe", one)
            ? { resourceName: one, resourceType: resource.group }
            : undefined
        }
        return seesAll || maySee(looking, one) ? { resourceName: one.name, resourceType: resource.topic } : undefined
      }
    })
  }
)
