/**
 * EndTxn: commits or aborts. It is answered when the outcome is durable; the markers follow.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { bool, int16, int32, int64, optional, since, string } from "../codec/Field.js"
import { coordinate } from "../transactions/transactionCalls.js"
import { Transactions } from "../transactions/Transactions.js"

const table = new ApiTable({
  key: 26,
  name: "EndTxn",
  versions: [0, 5],
  flexibleSince: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, committed: bool },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    producerId: since(5, optional(int64, -1)),
    producerEpoch: since(5, optional(int16, -1))
  }
})

const protocol2Since = 5

export const endTxn = apiWith(table, Transactions, ({ committed, transactionalId, ...producer }, call, transactions) => {
  const command = { kind: "end", producer, isCommit: committed, protocol: call.version >= protocol2Since ? 2 : 1 } as const
  return Effect.map(coordinate(transactions, call, { transactionalId, fencedSince: 2 }, command), (result) => {
    if (typeof result !== "number") return { errorCode: ErrorCode.none, ...result.producer }
    // The coordinator takes no EndTxn by a connection that is older than the producer's newest.
    if (result === ErrorCode.notCoordinator && transactions.hostOf(call.client.principal.tenant, transactionalId) !== undefined) {
      call.session.endsAfterAnswer = true
    }
    return { errorCode: result }
  })
})
