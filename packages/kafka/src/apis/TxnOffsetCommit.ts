/**
 * TxnOffsetCommit: offsets that a group gets if the producer's transaction commits. Sent to the group's coordinator.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, nullable, optional, since, string } from "../codec/Field.js"
import { groupProblem } from "../access/groupRights.js"
import { checkOffsets } from "../requests/groups/checkOffsets.js"
import { limitNames } from "../groups/core/limitNames.js"
import { limits } from "../limits.js"
import type { PendingOffset } from "../transactions/core/TransactionRecords.js"
import { mayUseTransactionalId } from "../transactions/transactionCalls.js"
import { Transactions, type TransactionsService } from "../transactions/Transactions.js"

const table = new ApiTable({
  key: 28,
  name: "TxnOffsetCommit",
  versions: [0, 5],
  flexibleSince: 3,
  request: {
    transactionalId: string,
    groupId: string,
    producerId: int64,
    producerEpoch: int16,
    generationId: since(3, optional(int32, -1)),
    memberId: since(3, string),
    groupInstanceId: since(3, optional(nullable(string), null)),
    topics: array({
      name: string,
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(2, optional(int32, -1)),
        committedMetadata: nullable(string)
      })
    })
  },
  response: {
    throttleTimeMs: optional(int32),
    topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) })
  }
})

type Request = RequestOf<typeof table>

const abortableSince = 4
const addsSince = 5

const codeOfCoordinator = (errorCode: number, version: number): number => {
  if (errorCode === ErrorCode.producerFenced) return ErrorCode.invalidProducerEpoch
  if (errorCode === ErrorCode.transactionAbortable && version < abortableSince) return ErrorCode.invalidTxnState
  if (errorCode === ErrorCode.concurrentTransactions) return ErrorCode.coordinatorLoadInProgress
  return errorCode === ErrorCode.notCoordinator ? ErrorCode.coordinatorNotAvailable : errorCode
}

const store = Effect.fnUntraced(function* (
  transactions: TransactionsService,
  request: Request,
  offsets: ReadonlyArray<PendingOffset>,
  call: Call
) {
  const { client, version } = call
  const { tenant } = client.principal
  const { generationId, groupId, groupInstanceId, memberId, producerEpoch, producerId, transactionalId } = request
  const host = transactions.hostOf(tenant, groupId)
  if (host === undefined) return ErrorCode.notCoordinator
  const { pending } = yield* host.open(tenant)
  const enlisting = {
    tenant,
    transactionalId,
    producerId,
    producerEpoch,
    participants: [{ groupId }],
    adds: version >= addsSince
  }
  const { errorCode, serial } = yield* transactions.enlist(enlisting)
  if (errorCode !== ErrorCode.none) return codeOfCoordinator(errorCode, version)
  // One turn from here to the write, so that neither a marker nor a rebalance comes between.
  return yield* awaitCallback<number>((resume) => {
    const answer = (code: number) => resume(Effect.succeed(code))
    if (transactions.hostOf(tenant, groupId) !== host) return answer(ErrorCode.notCoordinator)
    const identity = { memberId, instanceId: groupInstanceId ?? undefined, generation: generationId }
    const problem = client.groups.commitProblem(groupId, identity, offsets, true)
    if (problem === "invalidCommitOffsetSize") {
      const limit = `${limitNames.memory}, or ${limits.commitBytesMax} bytes in one commit`
      call.log("warn", "a consumer group has no room for offsets", { groupId, limit })
    }
    if (problem !== undefined) return answer(ErrorCode[problem])
    if (!transactions.fence(tenant).admitsWrite(producerId, serial)) return answer(ErrorCode.invalidTxnState)
    if (offsets.length === 0) return answer(ErrorCode.none)
    const hasRoom = pending.add(groupId, producerId, { serial, offsets }, (error) =>
      answer(error === undefined ? ErrorCode.none : ErrorCode.coordinatorNotAvailable)
    )
    if (hasRoom) return
    const limit = `kafka.transactions.bytesMax, or ${limits.commitBytesMax} bytes of offsets in one transaction`
    call.log("warn", "a transaction limit is reached", { transactionalId, limit })
    answer(ErrorCode.invalidCommitOffsetSize)
  })
})

export const txnOffsetCommit = apiWith(table, Transactions, (request, call, transactions) => {
  const { client } = call
  const { groupId, transactionalId } = request
  const isAllowed = mayUseTransactionalId(client, transactionalId)
  const refusal = isAllowed ? groupProblem(client, groupId) : ErrorCode.transactionalIdAuthorizationFailed
  const { answerWith, commits, reachesGroup } = checkOffsets(request.topics, { refusal, isById: false }, client)
  if (!reachesGroup) return answerWith(ErrorCode.none)
  return store(transactions, request, commits, call).pipe(
    Effect.orElseSucceed(() => ErrorCode.coordinatorNotAvailable),
    Effect.map((errorCode) => {
      if (errorCode !== ErrorCode.none)
        call.log("info", "offsets of a transaction are refused", { transactionalId, groupId, errorCode })
      return answerWith(errorCode)
    })
  )
})
