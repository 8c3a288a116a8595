/**
 * The link on which a client declares and discharges its transactions [AMQP-1.0 4.2, 4.3]. Those that are open when it ends are rolled back.
 */
import { Amqp10Error, asAmqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import { type Composite, composite, compositeOf } from "../../codec/amqp10/Composite.js"
import { readRequest } from "../../codec/amqp10/Request.js"
import { binary } from "../../codec/amqp10/Value.js"
import { checkLimit, limits } from "../../codec/amqp10/limits.js"
import { OpenTransaction, transactionKey, transactionOf } from "../OpenTransaction.js"
import type { LinkSession } from "../Peer.js"
import { IncomingLink, settledTag } from "./IncomingLink.js"

export const coordinatorCapabilities = ["amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"]

export class CoordinatorLink extends IncomingLink {
  private readonly declaredKeys = new Set<string>()

  constructor(session: LinkSession, attach: Composite<"attach">) {
    super(session, attach, limits.requestBytesMax)
  }

  override end(): void {
    super.end()
    for (const key of this.declaredKeys) this.remove(key)?.work.rollback()
  }

  protected receive(bytes: Buffer, start: number, end: number, tag: number): void {
    const request = compositeOf(readRequest(bytes, start, end).body)
    if (tag === settledTag) throw new Amqp10Error("amqp:illegal-state", "a request to the coordinator must not be settled")
    if (request?.kind === "declare") this.declare(request, tag)
    else if (request?.kind === "discharge") this.discharge(request, tag)
    else throw new Amqp10Error("amqp:decode-error", "the coordinator takes declare and discharge only")
  }

  private declare({ globalId }: Composite<"declare">, tag: number): void {
    const { client, peer } = this.session
    if (globalId !== undefined) throw new Amqp10Error("amqp:not-implemented", "distributed transactions are not supported")
    const { transactionsPerConnectionMax: max = limits.transactionsPerConnectionMax } = peer.context.options
    checkLimit(peer.transactionsById.size + 1, max, "transactions on a connection", "amqp.transactionsPerConnectionMax")
    const txnId = binary(Buffer.from(peer.context.randomName()))
    peer.transactionsById.set(transactionKey(txnId), new OpenTransaction(peer, client))
    this.declaredKeys.add(transactionKey(txnId))
    this.answer(tag, composite("declared", { txnId }))
  }

  private discharge({ fail, txnId }: Composite<"discharge">, tag: number): void {
    const { peer } = this.session
    const transaction = transactionOf(peer.transactionsById, txnId)
    if (!this.declaredKeys.has(transactionKey(txnId)))
      throw new Amqp10Error("amqp:transaction:unknown-id", "the transaction was declared on another link")
    this.remove(transactionKey(txnId))
    if (fail === true || transaction.failure !== undefined) {
      transaction.work.rollback()
      if (fail === true) return this.accept(tag)
      throw new Amqp10Error("amqp:transaction:rollback", `the transaction is rolled back: ${transaction.failure?.message}`)
    }
    // What the client sends next must not overtake the transaction's messages.
    peer.hold()
    transaction.commit((error, isOutcomeUnknown) => {
      if (error === undefined) this.accept(tag)
      // Clients read any rejection as a rollback. A commit is in doubt for them only if the connection ends before its outcome.
      else if (isOutcomeUnknown)
        this.session.fail(this, new Amqp10Error("amqp:internal-error", "the outcome of the commit is unknown", "connection"))
      else this.reject(tag, asAmqp10Error(error))
      peer.release()
    })
  }

  private remove(key: string): OpenTransaction | undefined {
    const { transactionsById } = this.session.peer
    const transaction = transactionsById.get(key)
    transactionsById.delete(key)
    this.declaredKeys.delete(key)
    return transaction
  }
}
