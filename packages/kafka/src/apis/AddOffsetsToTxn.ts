/**
 * AddOffsetsToTxn: with protocol 1, a producer names a group before it commits offsets for it.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { int16, int32, int64, optional, string } from "../codec/Field.js"
import { mayUseGroup } from "../access/groupRights.js"
import { coordinate, errorCodeOf, mayUseTransactionalId } from "../transactions/transactionCalls.js"
import { Transactions } from "../transactions/Transactions.js"

const table = new ApiTable({
  key: 25,
  name: "AddOffsetsToTxn",
  versions: [0, 4],
  flexibleSince: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, groupId: string },
  response: { throttleTimeMs: optional(int32), errorCode: int16 }
})

export const addOffsetsToTxn = apiWith(table, Transactions, ({ groupId, transactionalId, ...producer }, call, transactions) => {
  if (!mayUseTransactionalId(call.client, transactionalId)) return { errorCode: ErrorCode.transactionalIdAuthorizationFailed }
  if (!mayUseGroup(call.client, groupId)) return { errorCode: ErrorCode.groupAuthorizationFailed }
  const command = { kind: "add", producer, participants: [{ groupId }] } as const
  const adding = coordinate(transactions, call, { transactionalId, fencedSince: 2 }, command)
  return Effect.map(adding, (result) => ({ errorCode: errorCodeOf(result) }))
})
