/**
 * AddPartitionsToTxn: with protocol 1, a producer names partitions before it writes to them. All are added, or none. Versions from 4 on
 * are for calls between Kafka's brokers.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, bool, int16, int32, int64, optional, since, string } from "../codec/Field.js"
import { coordinate, errorCodeOf, mayUseTransactionalId } from "../transactions/transactionCalls.js"
import { Transactions } from "../transactions/Transactions.js"
import { isRefusedByName, mayWrite } from "../access/rights.js"

const topics = array({ name: string, partitions: array(int32) })
const topicResults = array({ name: string, resultsByPartition: array({ partitionIndex: int32, partitionErrorCode: int16 }) })

const table = new ApiTable({
  key: 24,
  name: "AddPartitionsToTxn",
  versions: [0, 3],
  flexibleSince: 3,
  request: {
    transactions: since(4, array({ transactionalId: string, producerId: int64, producerEpoch: int16, verifyOnly: bool, topics })),
    v3AndBelowTransactionalId: between(0, 3, string),
    v3AndBelowProducerId: between(0, 3, int64),
    v3AndBelowProducerEpoch: between(0, 3, int16),
    v3AndBelowTopics: between(0, 3, topics)
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: since(4, optional(int16)),
    resultsByTransaction: since(4, optional(array({ transactionalId: string, topicResults }))),
    resultsByTopicV3AndBelow: between(0, 3, topicResults)
  }
})

export const addPartitionsToTxn = apiWith(table, Transactions, (request, call, transactions) => {
  const { client } = call
  const { v3AndBelowTopics: wanted, v3AndBelowTransactionalId: transactionalId } = request
  const answerWith = (errorCodeOf: (topicIndex: number, partition: number) => number) => ({
    resultsByTopicV3AndBelow: wanted.map(({ name, partitions }, at) => ({
      name,
      resultsByPartition: partitions.map((index) => ({ partitionIndex: index, partitionErrorCode: errorCodeOf(at, index) }))
    }))
  })
  if (!mayUseTransactionalId(client, transactionalId)) return answerWith(() => ErrorCode.transactionalIdAuthorizationFailed)
  const found = wanted.map(({ name }) => client.topics.get(name))
  const isDenied = found.map((topic, at) =>
    topic === undefined ? isRefusedByName(client, "write", wanted[at].name) : !mayWrite(client, topic)
  )
  const problemOf = (at: number, index: number): number | undefined => {
    if (isDenied[at]) return ErrorCode.topicAuthorizationFailed
    return index < 0 || index >= (found[at]?.partitions ?? 0) ? ErrorCode.unknownTopicOrPartition : undefined
  }
  if (wanted.some(({ partitions }, at) => partitions.some((index) => problemOf(at, index) !== undefined))) {
    return answerWith((at, index) => problemOf(at, index) ?? ErrorCode.operationNotAttempted)
  }
  const producer = { producerId: request.v3AndBelowProducerId, producerEpoch: request.v3AndBelowProducerEpoch }
  const participants = wanted.flatMap(({ name, partitions }) => partitions.map((partition) => ({ topic: name, partition })))
  const adding = coordinate(transactions, call, { transactionalId, fencedSince: 2 }, { kind: "add", producer, participants })
  return Effect.map(adding, (result) => answerWith(() => errorCodeOf(result)))
})
