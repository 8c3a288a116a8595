/**
 * FindCoordinator: which node looks after a group or a transactional id.
 */
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { mayDoWithGroup } from "../access/groupRights.js"
import { answerList } from "../requests/answerList.js"
import { maySeeTransactionalId } from "../transactions/transactionCalls.js"

export const table = new ApiTable({
  key: 10,
  name: "FindCoordinator",
  versions: [0, 6],
  flexibleSince: 3,
  request: {
    key: between(0, 3, string),
    keyType: since(1, int8),
    coordinatorKeys: since(4, array(string))
  },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    errorCode: between(0, 3, optional(int16)),
    errorMessage: between(1, 3, optional(nullable(string), null)),
    nodeId: between(0, 3, optional(int32)),
    host: between(0, 3, optional(string)),
    port: between(0, 3, optional(int32)),
    coordinators: since(
      4,
      optional(
        array({
          key: string,
          nodeId: int32,
          host: string,
          port: int32,
          errorCode: int16,
          errorMessage: optional(nullable(string), null)
        })
      )
    )
  }
})

type Coordinator = NonNullable<ResponseOf<typeof table>["coordinators"]>[number]

const groupKey = 0
const transactionKey = 1

export const findCoordinator = apiWith(table, Broker, ({ coordinatorKeys, key, keyType }, call, broker) => {
  const { client, session, version } = call
  const refused = (key: string, errorCode: number, errorMessage: string | null): Coordinator => {
    return { key, nodeId: -1, host: "", port: -1, errorCode, errorMessage }
  }
  const find = (key: string): Coordinator => {
    if (keyType === transactionKey) {
      if (!maySeeTransactionalId(client, key)) return refused(key, ErrorCode.transactionalIdAuthorizationFailed, null)
    } else if (keyType !== groupKey) {
      return refused(key, ErrorCode.unsupportedVersion, "this broker has coordinators only for groups and transactions")
    } else if (!mayDoWithGroup(client, "describe", key)) return refused(key, ErrorCode.groupAuthorizationFailed, null)
    const nodeId = broker.coordinatorOf(client.principal.tenant, key)
    const found = broker.brokers(session).find((one) => one.nodeId === nodeId && !one.isFenced)
    if (found === undefined) {
      const lost = nodeId === undefined ? "no coordinator is assigned yet" : `the coordinator, node ${nodeId}, is offline`
      return refused(key, ErrorCode.coordinatorNotAvailable, lost)
    }
    return { key, nodeId: found.nodeId, host: found.host, port: found.port, errorCode: ErrorCode.none }
  }
  return version >= 4
    ? answerList(call, table, { field: "coordinators", rest: {}, items: coordinatorKeys, each: find })
    : find(key)
})
