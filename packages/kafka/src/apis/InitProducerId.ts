/**
 * InitProducerId: an idempotent producer gets an id that no other ever had.
 */
import * as Effect from "effect/Effect"
import { plainApi } from "../Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { bool, int16, int32, int64, nullable, optional, since, string } from "../codec/Field.js"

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

export const initProducerId = plainApi(table, ({ transactionalId }, { client }) => {
  // There are no transactions here.
  if (transactionalId !== null) return { errorCode: ErrorCode.unsupportedVersion, producerEpoch: -1 }
  return Effect.match(client.topics.newProducerId, {
    onSuccess: (producerId) => ({ errorCode: ErrorCode.none, producerId, producerEpoch: 0 }),
    onFailure: () => ({ errorCode: ErrorCode.coordinatorNotAvailable, producerEpoch: -1 })
  })
})
