/**
 * DescribeTransactions: the state of transactional ids, from their coordinator.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { consumerSlot, offsetsTopic, slotCount } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, optional, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import type { Transaction } from "../transactions/core/Transaction.js"
import { maySeeTransactionalId } from "../transactions/transactionCalls.js"
import { Transactions } from "../transactions/Transactions.js"
import type { Client } from "../sessions/Session.js"
import { mayLocate, quietly } from "../access/rights.js"

const table = new ApiTable({
  key: 65,
  name: "DescribeTransactions",
  versions: [0, 0],
  flexibleSince: 0,
  request: { transactionalIds: array(string) },
  response: {
    throttleTimeMs: optional(int32),
    transactionStates: array({
      errorCode: int16,
      transactionalId: string,
      transactionState: optional(string),
      transactionTimeoutMs: optional(int32),
      transactionStartTimeMs: optional(int64),
      producerId: optional(int64),
      producerEpoch: optional(int16),
      topics: optional(array({ topic: string, partitions: array(int32) }))
    })
  }
})

/** Those that the client may know of. A group is shown as Kafka shows it: as its partition of `__consumer_offsets`. */
const topicsOf = ({ participants }: Transaction, client: Client, image: Image) => {
  const slots = topicOf(image, defaultTenant, offsetsTopic)?.partitions ?? slotCount
  const partitionsByTopic = new Map<string, Set<number>>()
  for (const one of participants.values()) {
    const [topic, partition] =
      "groupId" in one ? [offsetsTopic, consumerSlot(client.principal.tenant, one.groupId, slots)] : [one.topic, one.partition]
    partitionsByTopic.set(topic, (partitionsByTopic.get(topic) ?? new Set<number>()).add(partition))
  }
  return Array.from(partitionsByTopic, ([topic, partitions]) => ({ topic, partitions: [...partitions] })).filter(({ topic }) => {
    const found = client.topics.get(topic)
    return found === undefined ? topic === offsetsTopic : mayLocate(quietly(client), found)
  })
}

export const describeTransactions = apiWith(
  table,
  Effect.all([Transactions, Metadata]),
  ({ transactionalIds }, call, [transactions, metadata]) => {
    const { client } = call
    const { tenant } = client.principal
    const describe = (transactionalId: string) => {
      const refused = (errorCode: number) => ({ errorCode, transactionalId })
      if (!maySeeTransactionalId(client, transactionalId)) return refused(ErrorCode.transactionalIdAuthorizationFailed)
      if (transactionalId === "") return refused(ErrorCode.invalidRequest)
      const host = transactions.hostOf(tenant, transactionalId)
      if (host === undefined || !client.coordinates(transactionalId)) return refused(ErrorCode.notCoordinator)
      if (host.isLoading(tenant)) return refused(ErrorCode.coordinatorLoadInProgress)
      const found = host.openByTenant.get(tenant)?.coordinator.get(transactionalId)
      if (found === undefined) return refused(ErrorCode.transactionalIdNotFound)
      return {
        ...found.producer,
        errorCode: ErrorCode.none,
        transactionalId,
        transactionState: found.phase,
        transactionTimeoutMs: found.timeoutMs,
        transactionStartTimeMs: found.startedMs,
        topics: topicsOf(found, client, metadata.image())
      }
    }
    return answerList(call, table, { field: "transactionStates", rest: {}, items: transactionalIds, each: describe })
  }
)
