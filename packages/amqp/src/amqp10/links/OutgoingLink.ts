/**
 * A link on which the broker sends [AMQP-1.0 2.6.7]: keeps to the client's credit, and answers drain and echo.
 *
 * Invariant: messages leave in the order in which they were offered. One that finds no credit or no room waits here.
 */
import type { Delivery } from "@effectmq/queues/Queue"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { AmqpMessage } from "../../messages/AmqpMessage.js"
import { Amqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import type { Composite } from "../../codec/amqp10/Composite.js"
import { lookUp } from "../../codec/amqp10/Value.js"
import { DeliveryEncoder } from "../../messages/amqp10/DeliveryEncoder.js"
import type { Link, LinkSession } from "../Peer.js"

export interface Offer {
  readonly message: AmqpMessage
  readonly redelivered: boolean
  readonly failures: number
  readonly delivery: Delivery | undefined
}

export abstract class OutgoingLink implements Link {
  readonly handle: number
  isEnded = false
  servedAt = 0
  protected credit = 0
  protected readonly waiting = new Fifo<Offer>()
  private deliveryCount = 0
  private isDraining = false
  /** Counts flows: the end of a drain that was asked for earlier must not take the credit of a later one. */
  private flowCount = 0
  private isAsking = false
  private isFailing = false
  private echoState: "none" | "asking" | "askedAgain" = "none"
  private readonly messageBytesMax: number
  private readonly encoder = new DeliveryEncoder()

  constructor(
    protected readonly session: LinkSession,
    attach: Composite<"attach">
  ) {
    this.handle = attach.handle
    this.messageBytesMax = attach.maxMessageSize || Number.POSITIVE_INFINITY
  }

  /** Calls back, perhaps at once, when the source has offered all that it has for now. */
  protected abstract whenDrained(callback: () => void): void
  protected abstract available(): number | undefined
  protected abstract sent(deliveryId: number, message: AmqpMessage, delivery: Delivery | undefined): void

  start(): void {}

  reviewRights(): void {}

  end(_failed: boolean): void {
    this.isEnded = true
  }

  onFlow({ deliveryCount = 0, drain, echo, linkCredit, properties }: Composite<"flow">): void {
    if (lookUp(properties, "txn-id") !== undefined)
      throw new Amqp10Error("amqp:not-implemented", "transactional acquisition is not supported")
    // What is on its way to the client is not in its count yet.
    if (linkCredit !== undefined) this.credit = Math.max(0, linkCredit - ((this.deliveryCount - deliveryCount) | 0))
    this.isDraining = drain
    this.flowCount++
    this.resume()
    if (echo && !drain) this.echo()
  }

  hasRoom(): boolean {
    return this.waiting.size === 0 && this.canSend()
  }

  resume(): void {
    while (this.waiting.size > 0 && this.canSend()) {
      const { delivery, failures, message, redelivered } = this.waiting.peek() as Offer
      if (!this.transmit(message, redelivered, failures, delivery)) return
      this.waiting.shift()
    }
    this.resumeSource()
    if (this.isDraining && !this.isAsking) this.drain()
  }

  protected resumeSource(): void {}

  /** Calls back, perhaps at once, when `available` is up to date. */
  protected whenCounted(callback: () => void): void {
    callback()
  }

  protected offer(message: AmqpMessage, redelivered: boolean, failures: number, delivery: Delivery | undefined): void {
    if (!this.hasRoom() || !this.transmit(message, redelivered, failures, delivery))
      this.waiting.push({ message: message.compact(), redelivered, failures, delivery })
  }

  private canSend(): boolean {
    return this.credit > 0 && !this.isFailing && !this.isEnded && this.session.hasRoom(this)
  }

  private transmit(message: AmqpMessage, redelivered: boolean, failures: number, delivery: Delivery | undefined): boolean {
    const { encoder, session } = this
    const head = encoder.encode(message, redelivered, failures)
    const sizeBytes = head.position + message.bodySize + encoder.footer.length
    if (sizeBytes > this.messageBytesMax) {
      const why = `a message of ${sizeBytes} bytes is larger than the link's max-message-size`
      this.isFailing = true
      // Not within the queue's turn.
      session.peer.context.afterTick(() => session.fail(this, new Amqp10Error("amqp:link:message-size-exceeded", why)))
      return false
    }
    this.credit--
    this.deliveryCount = (this.deliveryCount + 1) >>> 0
    this.servedAt = ++session.peer.context.counters.delivered
    session.peer.opened?.account?.sent(1, message.bodySize)
    const { bodyEnd, bodyStart, bytes } = message
    this.sent(session.transmit(this, head, bytes, bodyStart, bodyEnd, encoder.footer, delivery === undefined), message, delivery)
    return true
  }

  /** The requests that arrive while the source is being asked share the next answer. */
  private echo(): void {
    if (this.echoState !== "none") return void (this.echoState = "askedAgain")
    this.echoState = "asking"
    this.whenCounted(() => {
      const wasAskedAgain = this.echoState === "askedAgain"
      this.echoState = "none"
      if (this.isEnded) return
      this.sendFlow(false)
      if (wasAskedAgain) this.echo()
    })
  }

  private drain(): void {
    const { flowCount, session } = this
    const finish = (): void => {
      this.isAsking = false
      if (this.isEnded || !this.isDraining) return
      if (flowCount !== this.flowCount) return this.drain()
      // Where the window or the socket held messages back, the session resumes the link, which asks again.
      if (session.isSending(this) || (this.credit > 0 && !session.hasRoom(this))) return
      const isEmpty = this.credit > 0
      this.isDraining = false
      this.deliveryCount = (this.deliveryCount + this.credit) >>> 0
      this.credit = 0
      this.resumeSource()
      this.sendFlow(true, isEmpty)
    }
    this.isAsking = true
    if (this.credit === 0) this.whenCounted(finish)
    else this.whenDrained(() => (this.credit === 0 ? this.whenCounted(finish) : finish()))
  }

  private sendFlow(drain: boolean, isEmpty = false): void {
    const { credit: linkCredit, deliveryCount, handle } = this
    const count = this.available()
    const available = count && (isEmpty ? 0 : Math.min(count, 0xffffffff))
    this.session.sendFlow({ handle, deliveryCount, linkCredit, available, drain })
  }
}
