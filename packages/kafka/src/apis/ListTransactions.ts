/**
 * ListTransactions: the transactional ids that this node coordinates and the client may use. Admin clients ask every broker.
 */
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import type { RE2JS } from "re2js"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, int64, nullable, optional, since, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { compilePattern } from "../requests/groups/TopicPatterns.js"
import { phases } from "../transactions/core/Transaction.js"
import { maySeeTransactionalId } from "../transactions/transactionCalls.js"
import { Transactions, type TransactionsService } from "../transactions/Transactions.js"
import { quietly } from "../access/rights.js"

const table = new ApiTable({
  key: 66,
  name: "ListTransactions",
  versions: [0, 2],
  flexibleSince: 0,
  request: {
    stateFilters: array(string),
    producerIdFilters: array(int64),
    durationFilter: since(1, optional(int64, -1)),
    transactionalIdPattern: since(2, optional(nullable(string), null))
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    unknownStateFilters: array(string),
    transactionStates: array({ transactionalId: string, producerId: int64, transactionState: string })
  }
})

/** Kafka has two more, which no id is ever in here. */
const stateNames: ReadonlySet<string> = new Set([...phases, "PrepareEpochFence", "Dead"])

const refused = (errorCode: number): ResponseOf<typeof table> => ({ errorCode, unknownStateFilters: [], transactionStates: [] })

const list = (transactions: TransactionsService, request: RequestOf<typeof table>, pattern: RE2JS | undefined, call: Call) => {
  const { durationFilter, producerIdFilters, stateFilters } = request
  const client = quietly(call.client)
  const { tenant } = client.principal
  const hosts = transactions.hosts()
  if (hosts.some((host) => host.isLoading(tenant))) return Effect.succeed(refused(ErrorCode.coordinatorLoadInProgress))
  const [states, producerIds] = [new Set(stateFilters), new Set(producerIdFilters)]
  const nowMs = agreedNowMs()
  return answerList(call, table, {
    field: "transactionStates",
    rest: { errorCode: ErrorCode.none, unknownStateFilters: [...states].filter((name) => !stateNames.has(name)) },
    items: hosts.flatMap(({ openByTenant }) => [...(openByTenant.get(tenant)?.coordinator.all() ?? [])]),
    each: ([transactionalId, { phase, producer, startedMs }]) => {
      if (states.size > 0 && !states.has(phase)) return undefined
      if (producerIds.size > 0 && !producerIds.has(producer.producerId)) return undefined
      if (durationFilter >= 0 && nowMs - startedMs <= durationFilter) return undefined
      if (!maySeeTransactionalId(client, transactionalId)) return undefined
      call.session.budget.charge((transactionalId.length * (pattern?.programSize() ?? 0)) >> 3)
      if (pattern?.matches(transactionalId) === false) return undefined
      return { transactionalId, producerId: producer.producerId, transactionState: phase }
    }
  })
}

export const listTransactions = apiWith(table, Transactions, (request, call, transactions) => {
  const { transactionalIdPattern } = request
  if (transactionalIdPattern === null || transactionalIdPattern === "") return list(transactions, request, undefined, call)
  return Effect.matchEffect(compilePattern(transactionalIdPattern), {
    onSuccess: (pattern) => list(transactions, request, pattern, call),
    onFailure: (problem) => {
      call.log("info", "a pattern of transactional ids is refused", { problem })
      return Effect.succeed(refused(ErrorCode.invalidRegularExpression))
    }
  })
})
