/**
 * InitProducerId: an idempotent producer gets an id that no other ever had. A transactional one gets the next epoch of its id, which fences
 * its predecessor and aborts what that has left open.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { bool, int16, int32, int64, nullable, optional, since, string } from "../codec/Field.js"
import { coordinate, mayUseTransactionalId } from "../transactions/transactionCalls.js"
import { Transactions } from "../transactions/Transactions.js"
import { mayProduceIdempotently } from "../access/rights.js"

const table = new ApiTable({
  key: 22,
  name: "InitProducerId",
  versions: [0, 5],
  flexibleSince: 2,
  request: {
    transactionalId: nullable(string),
    transactionTimeoutMs: int32,
    producerId: since(3, optional(int64, -1)),
    producerEpoch: since(3, optional(int16, -1)),
    enable2Pc: since(6, bool),
    keepPreparedTxn: since(6, bool)
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    producerId: optional(int64, -1),
    producerEpoch: int16,
    ongoingTxnProducerId: since(6, optional(int64, -1)),
    ongoingTxnProducerEpoch: since(6, optional(int16, -1))
  }
})

const refused = (errorCode: number) => ({ errorCode, producerEpoch: -1 })

export const initProducerId = apiWith(table, Transactions, (request, call, transactions) => {
  const { client } = call
  const { producerEpoch, producerId, transactionalId, transactionTimeoutMs: timeoutMs } = request
  if (transactionalId === null) {
    if (!mayProduceIdempotently(client)) {
      client.auditDenial?.(table.name)
      return refused(ErrorCode.clusterAuthorizationFailed)
    }
    return Effect.match(client.topics.newProducerId, {
      onSuccess: (given) => ({ errorCode: ErrorCode.none, producerId: given, producerEpoch: 0 }),
      onFailure: () => refused(ErrorCode.coordinatorNotAvailable)
    })
  }
  if (!mayUseTransactionalId(client, transactionalId)) return refused(ErrorCode.transactionalIdAuthorizationFailed)
  if (transactionalId === "" || producerId < 0 !== producerEpoch < 0) return refused(ErrorCode.invalidRequest)
  const { timeoutMsMax } = transactions.options()
  if (timeoutMs <= 0 || timeoutMs > timeoutMsMax) {
    call.log("info", "a producer's transaction timeout is refused", { transactionalId, timeoutMs, timeoutMsMax })
    return refused(ErrorCode.invalidTransactionTimeout)
  }
  const command = { kind: "init", timeoutMs, producer: producerId < 0 ? undefined : { producerId, producerEpoch } } as const
  return Effect.map(coordinate(transactions, call, { transactionalId, fencedSince: 4 }, command), (result) =>
    typeof result === "number" ? refused(result) : { errorCode: ErrorCode.none, ...result.producer }
  )
})
