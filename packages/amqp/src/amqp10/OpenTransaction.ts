/**
 * A local transaction [AMQP-1.0 4]: 0.9.1's `Transaction`, with the deliveries of any session of the connection.
 */
import type { Delivery } from "@effectmq/queues/Queue"
import { type Settled, type Settling, settle, Transaction, type TransactionConnection } from "../amqp091/Transaction.js"
import type { Holder } from "../amqp091/Unacked.js"
import type { AmqpError } from "../codec/ReplyCode.js"
import type { ChannelTraces } from "../amqp091/ChannelTraces.js"
import type { HostClient } from "../connections/HostClient.js"
import { Amqp10Error } from "../codec/amqp10/Amqp10Error.js"
import type { Composite } from "../codec/amqp10/Composite.js"
import type { Value } from "../codec/amqp10/Value.js"

/** A link on which a queue's messages leave. */
export interface Sender extends Holder {
  readonly isEnded: boolean
  /** What becomes of a delivery that the client settles without an outcome. */
  readonly defaultSettling: Settling
  readonly traces: ChannelTraces | undefined
  unsettledCount: number
}

export interface Sent {
  readonly delivery: Delivery
  readonly sender: Sender
}

/** Of a delivery that the client has given an outcome and not settled. */
export interface Unsettled {
  /** The broker settles it. */
  committed(isWhole: boolean): void
  /** The client holds it again; false where its link has ended. */
  rolledBack(): boolean
}

export class OpenTransaction {
  readonly work: Transaction
  /** It can only be rolled back: a message or an outcome of it was refused. */
  failure: Amqp10Error | undefined = undefined
  /** By the tag that `work` knows; those that the client has settled have 0. */
  private readonly unsettled: Array<Unsettled | undefined> = [undefined]

  constructor(connection: TransactionConnection, { host, rights }: HostClient) {
    const unacked = { putBack: (settled: ReadonlyArray<Settled>) => this.putBack(settled) }
    this.work = new Transaction({ connection, host, rights, unacked })
  }

  settle({ delivery, sender }: Sent, how: Settling, unsettled: Unsettled | undefined): void {
    this.work.settle(unsettled === undefined ? 0 : this.unsettled.push(unsettled) - 1, delivery, sender, how)
  }

  commit(done: (error: AmqpError | undefined, isOutcomeUnknown: boolean) => void): void {
    this.work.commit((error, isOutcomeUnknown = false) => {
      if (!isOutcomeUnknown) for (const one of this.unsettled) one?.committed(error === undefined)
      done(error, isOutcomeUnknown)
    })
  }

  /** A delivery that the client has settled cannot be its again, so it returns to its queue as a failed attempt [AMQP-1.0 4.4.4.2]. */
  private putBack(settled: ReadonlyArray<Settled>): void {
    for (const { delivery, holder, tag } of settled)
      if (this.unsettled[tag]?.rolledBack() !== true) settle(holder.queue, delivery, "retry")
  }
}

export const transactionKey = (id: Value): string => (id.type === "binary" ? id.value.toString("latin1") : "")

/** A message with this state was dropped with its link. A client that does not wait for each outcome must not commit the rest. */
export const failTransactionOf = (byId: ReadonlyMap<string, OpenTransaction>, state: Composite | undefined): void => {
  const transaction = state?.kind === "transactionalState" ? byId.get(transactionKey(state.txnId)) : undefined
  if (transaction !== undefined) transaction.failure ??= new Amqp10Error("amqp:link:detach-forced", "the link of a message ended")
}

/** @throws Amqp10Error */
export const transactionOf = (byId: ReadonlyMap<string, OpenTransaction>, id: Value): OpenTransaction => {
  const transaction = byId.get(transactionKey(id))
  if (transaction === undefined) throw new Amqp10Error("amqp:transaction:unknown-id", "this connection has no such transaction")
  return transaction
}
