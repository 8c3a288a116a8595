/**
 * A link on which the client sends [AMQP-1.0 2.6]: gives credit, puts deliveries together from their transfers, and tells their outcomes.
 *
 * Invariant: every unsettled delivery that reaches `receive` gets one outcome, unless the link ends first.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { Amqp10Error, asAmqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import { type Composite, composite } from "../../codec/amqp10/Composite.js"
import type { TransferFields } from "../../codec/amqp10/Transfer.js"
import { binary, type Value } from "../../codec/amqp10/Value.js"
import { limits } from "../../codec/amqp10/limits.js"
import { failTransactionOf, transactionKey } from "../OpenTransaction.js"
import type { Link, LinkSession } from "../Peer.js"

/** The tag of a delivery that the client has settled. Else the tag is its id. */
export const settledTag = -1
/** Added to the tag where the client settles first, once it has seen the outcome. */
const settlesSecond = 2 ** 32
/** What keeping a part costs beside its bytes. */
const partOverheadBytes = 256

export const acceptedOutcome = composite("accepted", {})

interface Unfinished {
  tag: number
  state: Composite | undefined
  readonly parts: Array<Buffer>
  sizeBytes: number
  /** Taken from the memory budget. */
  heldBytes: number
}

/** Longer than any id that the broker gives. */
const transactionIdBytesMax = 64

/** Only the transaction: the rest may be megabytes of decoded values, which no budget counts. */
const keptState = (state: Composite | undefined): Composite | undefined => {
  if (state?.kind !== "transactionalState") return undefined
  const txnId = binary(Buffer.from(transactionKey(state.txnId).slice(0, transactionIdBytesMax), "latin1"))
  return { ...state, txnId, outcome: undefined }
}

export abstract class IncomingLink implements Link {
  readonly handle: number
  isEnded = false
  private readonly isSecond: boolean
  private deliveryCount: number
  private credit = 0
  /** Deliveries that wait for their outcome. */
  openCount = 0
  private unfinished: Unfinished | undefined = undefined

  constructor(
    protected readonly session: LinkSession,
    attach: Composite<"attach">,
    readonly messageBytesMax: number
  ) {
    this.handle = attach.handle
    this.isSecond = attach.rcvSettleMode === 1
    this.deliveryCount = attach.initialDeliveryCount ?? 0
  }

  /** A whole message. What it throws rejects the delivery, or ends the link where the delivery is settled. */
  protected abstract receive(bytes: Buffer, start: number, end: number, tag: number, state: Composite | undefined): void

  protected get isBlocked(): boolean {
    return false
  }

  start(): void {
    this.resume()
  }

  resume(): void {
    if (this.credit > limits.credit / 2 || this.openCount > limits.credit || this.isEnded || this.isBlocked) return
    this.credit = limits.credit
    this.sendFlow()
  }

  onFlow({ echo }: Composite<"flow">): void {
    if (echo) this.sendFlow()
  }

  reviewRights(): void {}

  end(): void {
    this.isEnded = true
    failTransactionOf(this.session.peer.transactionsById, this.unfinished?.state)
    this.drop()
  }

  /** The payload is `bytes[start, end)`. @throws Amqp10Error */
  onTransfer(transfer: TransferFields, bytes: Buffer, start: number, end: number): void {
    const { unfinished } = this
    const tag = unfinished === undefined ? this.begin(transfer) : unfinished.tag
    const sizeBytes = end - start + (unfinished?.sizeBytes ?? 0)
    if (transfer.aborted) this.drop()
    else if (sizeBytes > this.messageBytesMax)
      throw new Amqp10Error("amqp:link:message-size-exceeded", `the message is larger than ${this.messageBytesMax} bytes`)
    else if (unfinished === undefined && !transfer.more) this.take(bytes, start, end, tag, transfer.state)
    else
      this.gather(
        unfinished ?? { tag, state: undefined, parts: [], sizeBytes: 0, heldBytes: 0 },
        transfer,
        bytes.subarray(start, end)
      )
    this.resume()
  }

  private begin({ deliveryId, messageFormat, rcvSettleMode, resume, settled }: TransferFields): number {
    if (deliveryId < 0) throw new Amqp10Error("amqp:invalid-field", "the first transfer of a delivery lacks delivery-id")
    if (messageFormat > 0) throw new Amqp10Error("amqp:not-implemented", `message format ${messageFormat} is not supported`)
    if (resume) throw new Amqp10Error("amqp:not-implemented", "deliveries cannot be resumed")
    if (this.credit === 0) throw new Amqp10Error("amqp:link:transfer-limit-exceeded", "the link has no credit")
    this.credit--
    this.deliveryCount = (this.deliveryCount + 1) >>> 0
    return settled ? settledTag : this.isSecond && rcvSettleMode !== 0 ? deliveryId + settlesSecond : deliveryId
  }

  private gather(unfinished: Unfinished, { deliveryId, more, settled, state }: TransferFields, part: Buffer): void {
    if (deliveryId >= 0 && unfinished.tag !== settledTag && deliveryId !== unfinished.tag >>> 0)
      throw new Amqp10Error("amqp:invalid-field", "a delivery begins before the last one is complete")
    this.unfinished = unfinished
    if (settled) unfinished.tag = settledTag
    unfinished.state ??= keptState(state)
    unfinished.sizeBytes += part.length
    if (!more) {
      const whole = Buffer.concat([...unfinished.parts, part])
      this.drop()
      this.take(whole, 0, whole.length, unfinished.tag, unfinished.state)
      return
    }
    // A small part is copied: it would keep the whole chunk alive.
    const isCopied = part.length < part.buffer.byteLength - partOverheadBytes
    const heldBytes = (isCopied ? part.length : part.buffer.byteLength) + partOverheadBytes
    this.session.peer.takeMemory(heldBytes)
    unfinished.heldBytes += heldBytes
    const kept = isCopied ? Buffer.allocUnsafeSlow(part.length) : part
    if (isCopied) part.copy(kept)
    unfinished.parts.push(kept)
  }

  private drop(): void {
    if (this.unfinished !== undefined) this.session.peer.budget.memory.give(this.unfinished.heldBytes)
    this.unfinished = undefined
  }

  private take(bytes: Buffer, start: number, end: number, tag: number, state: Composite | undefined): void {
    // The client sends an unsettled message again, because it gets no outcome.
    if (tag !== settledTag && this.session.peer.hasSentClose) return
    if (tag !== settledTag) this.openCount++
    try {
      this.receive(bytes, start, end, tag, state)
    } catch (thrown) {
      const error = thrown instanceof BytesError ? new Amqp10Error("amqp:decode-error", thrown.message) : asAmqp10Error(thrown)
      if (error.scope !== "link") throw error
      this.reject(tag, error, state)
    }
  }

  /** Calls `receive` again for a delivery that it has put off. */
  protected receiveAgain(bytes: Buffer, start: number, end: number, tag: number, state: Composite | undefined): void {
    if (this.isEnded) return failTransactionOf(this.session.peer.transactionsById, state)
    if (tag !== settledTag) this.openCount--
    try {
      this.take(bytes, start, end, tag, state)
    } catch (error) {
      this.session.fail(this, error)
    }
  }

  protected accept(tag: number): void {
    if (tag === settledTag || tag >= settlesSecond) return this.answer(tag, acceptedOutcome)
    if (this.isEnded) return
    this.session.accept(tag)
    if (this.openCount-- > limits.credit) this.resume()
  }

  /** A client that has settled hears of it only by the end of the link. */
  protected reject(tag: number, error: Amqp10Error, state?: Composite): void {
    if (tag === settledTag) return this.session.fail(this, error)
    this.session.peer.logError(error)
    this.answer(tag, composite("rejected", { error: error.value }), state)
  }

  /** `within`: the state that the transfer had. */
  protected answer(tag: number, outcome: Value, within?: Composite): void {
    if (tag === settledTag || this.isEnded) return
    const state =
      within?.kind === "transactionalState" ? composite("transactionalState", { txnId: within.txnId, outcome }) : outcome
    this.session.send(composite("disposition", { role: true, first: tag >>> 0, settled: tag < settlesSecond, state }))
    if (this.openCount-- > limits.credit) this.resume()
  }

  private sendFlow(): void {
    this.session.sendFlow({ handle: this.handle, deliveryCount: this.deliveryCount, linkCredit: this.credit })
  }
}
