/**
 * What the handlers of transactional requests share: rights, and how the coordinator's reply becomes an error code.
 */
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../sessions/Session.js"
import { describeRuling } from "../access/rights.js"
import type { Command } from "./core/decide.js"
import type { Transaction } from "./core/Transaction.js"
import type { TransactionsService } from "./Transactions.js"

/** Who may use a transactional id: who may publish to `$transactions/<id>`, which `#` does not match. */
export const mayUseTransactionalId = ({ permissions }: Client, transactionalId: string): boolean =>
  permissions.publish(`$transactions/${transactionalId}`, false)

/** A rule for Kafka's operation Describe decides; without one, who may use the id may. */
export const maySeeTransactionalId = (client: Client, transactionalId: string): boolean =>
  describeRuling(client, `$transactions/${transactionalId}`) ?? mayUseTransactionalId(client, transactionalId)

/** Names the limits that can refuse a command. */
export const transactionLimitOf = (kind: Command["kind"]): string =>
  kind === "init"
    ? "kafka.transactions.idsMax or kafka.transactions.bytesMax"
    : "kafka.transactions.openMax, kafka.transactions.bytesMax, or about 20,000 partitions in one transaction"

/** The state after the command, or an error code. `fencedSince`: the first version of the API that knows `PRODUCER_FENCED`. */
export const coordinate = (
  transactions: TransactionsService,
  call: Call,
  { fencedSince, transactionalId }: { readonly transactionalId: string; readonly fencedSince: number },
  command: Command
): Effect.Effect<Transaction | number> => {
  const { client, session, version } = call
  if (!mayUseTransactionalId(client, transactionalId)) return Effect.succeed(ErrorCode.transactionalIdAuthorizationFailed)
  if (transactionalId === "") return Effect.succeed(ErrorCode.invalidRequest)
  return Effect.map(transactions.submit(client.principal.tenant, transactionalId, command, session.connection.id), (reply) => {
    if (typeof reply !== "string") return reply
    if (reply === "policyViolation")
      call.log("warn", "a transaction limit is reached", { transactionalId, limit: transactionLimitOf(command.kind) })
    else call.log("info", "a transactional request is refused", { transactionalId, request: command.kind, reason: reply })
    return reply === "producerFenced" && version < fencedSince ? ErrorCode.invalidProducerEpoch : ErrorCode[reply]
  })
}

export const errorCodeOf = (result: Transaction | number): number => (typeof result === "number" ? result : ErrorCode.none)
