/**
 * A link to an exchange or a queue. A message is accepted when all its queues have it, released when it has no route, and rejected when a
 * queue, a right or an interceptor refuses it.
 */
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Publisher } from "@effectmq/queues/Queue"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"
import { withoutMqttOrigin } from "../../messages/withoutMqttOrigin.js"
import { AmqpMessage } from "../../messages/AmqpMessage.js"
import { replyAddress, replyTakerOf } from "../../publishing/replies.js"
import type { Exchange } from "../../exchanges/Exchange.js"
import {
  awaitSubscribers,
  checkCopies,
  decide,
  exchangeToPublish,
  give,
  learnToPublish,
  pass
} from "../../publishing/hostPublish.js"
import { divert } from "../../routing/passMessage.js"
import { noteUnroutableOf } from "../../publishing/unroutable.js"
import { type Address, parseAddress } from "../../messages/amqp10/Address.js"
import { Amqp10Error, asAmqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import { type Composite, composite } from "../../codec/amqp10/Composite.js"
import { ScannedMessage, withJoinAnnotation } from "../../codec/amqp10/Sections.js"
import { pairsOf, symbol, textOf } from "../../codec/amqp10/Value.js"
import { checkLimit, limits } from "../../codec/amqp10/limits.js"
import { isShortText } from "../../messages/amqp10/FieldValues.js"
import { type OpenTransaction, transactionOf } from "../OpenTransaction.js"
import type { LinkSession } from "../Peer.js"
import { acceptedOutcome, IncomingLink, settledTag } from "./IncomingLink.js"

const scanned = new ScannedMessage()
const released = composite("released", {})

/** The annotation by which JMS says that `to` is a topic: `x-opt-jms-dest` with the byte 1. */
const toJmsTopic = Buffer.from("\xa3\x0ex-opt-jms-dest\x51\x01", "latin1")

const refusalBy = (reason: string, description: string) =>
  new Amqp10Error("amqp:resource-limit-exceeded", description, "link", pairsOf(symbol, { reason: symbol(reason) }))
const full = refusalBy("maxlen", "a queue has refused the message")
const unavailable = refusalBy("unavailable", "storing the message failed, and it may or may not be in the queue")

const invalid = (description: string) => new Amqp10Error("amqp:precondition-failed", description)

export class PublisherLink extends IncomingLink implements Publisher {
  /** Each message says where it goes, by `to` or `subject`. */
  private readonly isAddressed: boolean
  private exchangeName = ""
  private routingKey = ""
  /** Where the client may publish by those two, while the epochs stay. */
  private exchange: Exchange | undefined = undefined
  private epoch = 0
  private rightsEpoch = 0
  private lastTo: string | undefined = undefined
  private lastAddress: Address | undefined = undefined
  /** Set while a message that has waited for its interceptor is received again. */
  private decided: Pipeline | undefined = undefined

  /** Without an address it is the anonymous terminus. @throws where the client may not publish there */
  constructor(
    session: LinkSession,
    attach: Composite<"attach">,
    private readonly address: Address | undefined,
    private readonly onEnd?: () => void
  ) {
    super(session, attach, session.peer.context.options.messageSizeMax)
    this.isAddressed = address?.kind !== "queue" && (address?.kind !== "exchange" || address.routingKey === undefined)
    if (address !== undefined && !this.isAddressed) this.aim(address, undefined)
    this.reviewRights()
  }

  protected override get isBlocked(): boolean {
    return this.session.peer.isAlarmed
  }

  override reviewRights(): void {
    if (!this.isAddressed) this.checkedExchange()
  }

  override end(): void {
    super.end()
    this.onEnd?.()
  }

  settled(tag: number, isAccepted: boolean, isByRule?: boolean): void {
    if (isAccepted) this.accept(tag)
    else this.answer(tag, composite("rejected", { error: (isByRule === true ? full : unavailable).value }))
  }

  protected receive(bytes: Buffer, start: number, end: number, tag: number, state: Composite | undefined): void {
    if (state?.kind !== "transactionalState") return this.publish(bytes, start, end, tag, undefined, undefined)
    const transaction = transactionOf(this.session.peer.transactionsById, state.txnId)
    try {
      this.publish(bytes, start, end, tag, transaction, state)
    } catch (error) {
      // A client that does not wait for each outcome must not commit the rest without this one.
      transaction.failure ??= asAmqp10Error(error)
      throw error
    }
  }

  private publish(
    bytes: Buffer,
    start: number,
    end: number,
    tag: number,
    transaction?: OpenTransaction,
    state?: Composite
  ): void {
    const { client, peer } = this.session
    const { counters } = peer.context
    let message = withoutMqttOrigin(this.messageOf(scanned.scan(bytes, start, end, this.isAddressed)))
    if (scanned.hasSeveralDataSections)
      message = message.withProperties(withJoinAnnotation(message.properties), message.exchange, message.routingKey)
    const { mayHaveCopies } = scanned
    if (client.rights.learn !== undefined) {
      const [learning, { decided }] = [learnToPublish(client, message, mayHaveCopies), this]
      if (learning !== undefined)
        return this.receiveWhenDecided(
          learning.then(() => decided),
          bytes,
          start,
          end,
          tag,
          state
        )
      this.exchange = undefined
    }
    const exchange = this.checkedExchange()
    if (mayHaveCopies) checkCopies(client, message, exchange.declaration.type === "topic" && client.rights.limitsKeys())
    const isAnswered = tag !== settledTag && transaction === undefined
    const wait =
      peer.intake.waitBeforeFirstPublish() ??
      (isAnswered && !peer.intake.isStopping && this.decided === undefined
        ? awaitSubscribers(client, exchange, message)
        : undefined)
    if (wait !== undefined) return this.receiveWhenDecided(wait, bytes, start, end, tag, state)
    const given = this.decided ?? peer.context.pipeline
    const pipeline = given?.mayWait === true ? decide(client, given, exchange, message) : given
    if (pipeline instanceof Promise) return this.receiveWhenDecided(pipeline, bytes, start, end, tag, state)
    const overQuota = peer.intake.admitPublish(message.bodySize, message.persistent)
    if (overQuota !== undefined) throw new Amqp10Error("amqp:resource-limit-exceeded", overQuota, "link")
    counters.published++
    counters.publishedBytes += message.bodySize
    const publisher = tag === settledTag ? undefined : this
    const isPassed = pipeline?.isActive === true && pipeline.isActiveFor(bytes.subarray(start, end))
    const passed = isPassed ? pass(client, pipeline, exchange, message) : undefined
    if (passed?.refusal !== undefined) {
      const { code, divert: store, reason, summary } = passed.refusal
      const condition = code === "denied" ? "amqp:unauthorized-access" : "amqp:precondition-failed"
      if (store === undefined) throw new Amqp10Error(condition, reason, "link", undefined, summary)
      if (transaction === undefined) return divert(store, publisher, tag)
      transaction.work.divert(store, message.sizeBytes)
      return this.answer(tag, acceptedOutcome, state)
    }
    message = passed?.message ?? message
    // Only a delay and further keys are read from the headers here, and reading them costs a conversion.
    const hasHeaders = exchange.isDelayed || mayHaveCopies
    if (transaction !== undefined) {
      if (this.lacksQueue())
        throw new Amqp10Error("amqp:not-found", `no queue '${this.routingKey}' in vhost '${client.host.name}'`)
      transaction.work.publish(exchange, message, hasHeaders, false, passed?.trace)
      this.answer(tag, acceptedOutcome, state)
    } else if (give(client, exchange, message, hasHeaders, publisher, tag, passed?.trace) === 0) {
      noteUnroutableOf(client.connection, exchange.name, message.routingKey)
      this.unroutable(tag)
    }
  }

  private receiveWhenDecided(decision: Promise<Pipeline | undefined>, ...delivery: Parameters<PublisherLink["receive"]>): void {
    this.session.peer.intake.awaitInterceptor(decision, (decided) => {
      this.decided = decided
      this.receiveAgain(...delivery)
      this.decided = undefined
    })
  }

  private unroutable(tag: number): void {
    const { session } = this
    session.peer.context.counters.unroutable++
    this.answer(tag, released)
    if (this.address?.kind === "queue" && this.lacksQueue())
      session.fail(this, new Amqp10Error("amqp:resource-deleted", `queue '${this.routingKey}' has been deleted`))
  }

  private lacksQueue(): boolean {
    const { client, peer } = this.session
    const { exchangeName, routingKey: name } = this
    if (exchangeName !== "" || client.host.topology.queue(name) !== undefined) return false
    return !name.startsWith(replyAddress) || replyTakerOf(peer.context, client.host, name) === undefined
  }

  private messageOf(found: ScannedMessage): AmqpMessage {
    const { receivedAtMs, username } = this.session.peer
    const { userId } = found
    checkLimit(found.sectionsEnd - found.sectionsStart, limits.sectionBytesMax, "bytes of properties and annotations")
    if (userId.type !== "null") {
      const user = userId.type === "binary" ? userId.value.toString() : undefined
      // Proton writes an empty one.
      if (user !== "" && (user === undefined || (user !== username && this.session.peer.opened?.mayImpersonate?.() !== true)))
        throw new Amqp10Error(
          "amqp:unauthorized-access",
          `user-id is '${user}', but the authenticated user is '${username ?? ""}'`
        )
    }
    if (this.isAddressed) this.aim(this.address ?? this.addressOf(found), textOf(found.subject))
    return new AmqpMessage(
      this.exchangeName,
      this.routingKey,
      found.bytes,
      found.sectionsStart,
      found.sectionsEnd,
      found.bodyStart,
      found.bodyEnd,
      false,
      found.durable,
      found.priority,
      found.ttlMs,
      receivedAtMs,
      messageFormat.amqp10
    )
  }

  private addressOf(found: ScannedMessage): Address {
    const to = textOf(found.to)
    if (to === undefined) throw invalid("a message on an anonymous link must have the property 'to'")
    if (to !== this.lastTo) this.lastAddress = parseAddress(to)
    this.lastTo = to
    if (this.lastAddress === undefined || this.lastAddress.kind === "management") throw invalid(`'${to}' is not a valid address`)
    const isPlain = this.lastAddress.kind === "queue" && this.lastAddress.isPlain
    if (!isPlain || !found.bytes.subarray(found.sectionsStart, found.sectionsEnd).includes(toJmsTopic)) return this.lastAddress
    return { kind: "exchange", exchange: "amq.topic", routingKey: to, isOld: true }
  }

  private aim(address: Address, subject: string | undefined): void {
    const exchange = address.kind === "exchange" ? address.exchange : ""
    const given = address.kind === "queue" ? address.queue : address.kind === "exchange" ? address.routingKey : undefined
    const routingKey = given ?? subject ?? ""
    if (!isShortText(routingKey)) throw invalid("the subject is too long for a routing key")
    if (exchange !== this.exchangeName || routingKey !== this.routingKey) this.exchange = undefined
    this.exchangeName = exchange
    this.routingKey = routingKey
  }

  private checkedExchange(): Exchange {
    const { client, peer } = this.session
    if (this.exchange !== undefined && this.epoch === client.host.epoch && this.rightsEpoch === peer.rightsEpoch)
      return this.exchange
    this.exchange = exchangeToPublish(client, this.exchangeName, this.routingKey)
    this.epoch = client.host.epoch
    this.rightsEpoch = peer.rightsEpoch
    return this.exchange
  }
}
