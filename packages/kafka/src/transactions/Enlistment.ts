/**
 * The transactional side of one Produce request. A partition takes the first batch of a transaction only after the coordinator has said that
 * it is part of it [KIP-890]: else no marker would follow, and its readers would wait for ever.
 */
import {
  batchHeaderSizeBytes,
  batchIsTransactional,
  batchProducerId,
  readBatchHeader
} from "@effectmq/schemas/record/RecordBatch"
import type { Enlisted } from "@effectmq/schemas/rpc/TransactionRpcs"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { BatchProblem } from "../records/checkBatch.js"
import type { Partition } from "../topics/Partition.js"
import type { Producer } from "./core/Transaction.js"
import { mayUseTransactionalId, transactionLimitOf } from "./transactionCalls.js"
import type { TransactionsService } from "./Transactions.js"

/** Versions of Produce from which a client knows `TRANSACTION_ABORTABLE`, and leaves it to the broker to add partitions. */
const abortableSince = 11
const addsSince = 12

const problem = (errorCode: number, message: string): BatchProblem => ({ errorCode, message })

const denied = problem(
  ErrorCode.transactionalIdAuthorizationFailed,
  "the request has no transactional id that the client may use"
)
const fenced = problem(ErrorCode.invalidProducerEpoch, "the producer has a newer epoch")
const mixed = problem(ErrorCode.invalidProducerIdMapping, "the transactional batches of a request must have one producer")
const ended = problem(ErrorCode.invalidTxnState, "the transaction has ended")
const notAdded = problem(ErrorCode.invalidTxnState, "the partition was not added to the transaction")
const unfinished = problem(ErrorCode.invalidTxnState, "the producer has another transaction open in this partition")
/** The error on which every producer sends again without looking for another leader. */
const unreachable = problem(ErrorCode.notEnoughReplicas, "the coordinator of the transaction cannot answer now")

/** Whether the problem may be due to an outdated log: a former leader lacks the markers that its successor has stored. */
export const needsConfirmedLeader = (found: BatchProblem): boolean => found === unfinished

const problemOf = (errorCode: number, version: number): BatchProblem => {
  switch (errorCode) {
    case ErrorCode.producerFenced:
      return fenced
    case ErrorCode.transactionAbortable:
      return version >= abortableSince ? { ...notAdded, errorCode } : notAdded
    case ErrorCode.invalidProducerIdMapping:
      return problem(errorCode, "the transactional id has another producer id")
    case ErrorCode.policyViolation:
      return problem(errorCode, `a transaction limit is reached: ${transactionLimitOf("add")}`)
    case ErrorCode.concurrentTransactions:
      return version >= addsSince ? problem(errorCode, "the previous transaction has not ended yet") : unreachable
    default:
      return unreachable
  }
}

/** For a request without a transactional id. */
export const plainProblem = ({ producers }: Partition, batch: Buffer): BatchProblem | undefined => {
  if (batchIsTransactional(batch)) return denied
  return producers.transactions.isOpen(batchProducerId(batch)) ? unfinished : undefined
}

export class Enlistment {
  private readonly asked = new Set<Partition>()
  private readonly isAllowed: boolean
  private producer: Producer | undefined
  private answer: Enlisted | undefined

  constructor(
    private readonly transactions: TransactionsService,
    private readonly transactionalId: string,
    private readonly call: Call
  ) {
    this.isAllowed = mayUseTransactionalId(call.client, transactionalId)
  }

  /** A batch of the request, not checked yet. */
  want(partition: Partition, batch: Buffer): void {
    if (!this.isAllowed || batch.length < batchHeaderSizeBytes || !batchIsTransactional(batch)) return
    const { producerEpoch, producerId } = readBatchHeader(batch)
    if (producerId < 0 || !Number.isSafeInteger(producerId)) return
    this.producer ??= { producerId, producerEpoch }
    if (!partition.producers.continues(this.producer, this.transactionalId)) this.asked.add(partition)
  }

  /** Calls back when the batches can be judged, which may be at once. */
  ask(then: () => void): void {
    const { asked, call, producer, transactionalId, transactions } = this
    if (producer === undefined || asked.size === 0) return then()
    const participants = Array.from(asked, ({ index, topic }) => ({ topic: topic.name, partition: index }))
    const { tenant } = call.client.principal
    const asking = transactions.enlist({ ...producer, tenant, transactionalId, participants, adds: call.version >= addsSince })
    const proceeding = Effect.map(asking, (answer) => {
      this.answer = answer
      then()
    })
    transactions.run(
      Effect.catchDefect(proceeding, (error) =>
        Effect.sync(() => {
          call.log("warn", "a request of a Kafka client failed", { error: String(error) })
          call.session.connection.close("handler-fault")
        })
      )
    )
  }

  /** Of a batch that is valid otherwise, in the turn in which it is appended. */
  problemOf(partition: Partition, batch: Buffer): BatchProblem | undefined {
    const header = readBatchHeader(batch)
    if (!header.transactional) return plainProblem(partition, batch)
    if (!this.isAllowed) return denied
    const { answer, call, producer, transactionalId } = this
    const { producerEpoch, producerId } = header
    if (producerId !== producer?.producerId || producerEpoch !== producer.producerEpoch) return mixed
    const { producers } = partition
    if (producers.continues(producer, transactionalId)) return undefined
    const knownEpoch = producers.sequences.epochOf(producerId) ?? producerEpoch
    if (knownEpoch > producerEpoch) return fenced
    // Its marker has come meanwhile, or the partition was opened anew. The next try asks the coordinator.
    if (answer === undefined || !this.asked.has(partition)) return unreachable
    if (answer.errorCode !== ErrorCode.none) {
      const refusal = problemOf(answer.errorCode, call.version)
      const isRetried = refusal === unreachable || refusal.errorCode === ErrorCode.concurrentTransactions
      if (isRetried) producers.expect(header)
      return refusal
    }
    if (!this.transactions.fence(call.client.principal.tenant).admitsWrite(producerId, answer.serial)) return ended
    // The marker went to a newer leader, or was lost with the end of the log. If it was lost, the client's abort ends the transaction.
    if (knownEpoch < producerEpoch && producers.transactions.firstOffsetsByProducer.has(producerId)) return unfinished
    producers.enlisted(producer, transactionalId)
    return undefined
  }
}
