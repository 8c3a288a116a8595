/**
 * A link from a queue or a stream. When it ends, what the client has not settled returns to the queue.
 */
import type { ConsumeOptions, Consumer, Delivery, Queue, Subscription } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import type { AmqpMessage } from "../../messages/AmqpMessage.js"
import type { Settling } from "../../amqp091/Transaction.js"
import { ChannelTraces } from "../../amqp091/ChannelTraces.js"
import { consumerChanged } from "../../events/clientLifecycle.js"
import { refusalToConsume } from "../../connections/hostRights.js"
import { countsClose } from "../../queue/returnCounts.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { Amqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import type { Composite } from "../../codec/amqp10/Composite.js"
import { readSections } from "../../codec/amqp10/Sections.js"
import type { MessageTest } from "../filter/SourceFilters.js"
import { sectionBytesOf } from "../../messages/amqp10/DeliveryEncoder.js"
import type { Sender } from "../OpenTransaction.js"
import type { LinkSession } from "../Peer.js"
import { OutgoingLink } from "./OutgoingLink.js"
import { hasCounts } from "../../queue/knownCounts.js"

export interface ConsumerSource {
  readonly queue: Queue
  readonly options: ConsumeOptions
  /** Of a stream: a message must pass all. */
  readonly tests: ReadonlyArray<MessageTest>
  readonly defaultSettling: Settling
  readonly onEnd: (() => void) | undefined
}

export class ConsumerLink extends OutgoingLink implements Consumer, Sender {
  readonly isConsumer = true
  readonly name: string
  readonly queue: Queue
  readonly defaultSettling: Settling
  readonly subscription: Subscription
  unsettledCount = 0
  hasTimedOut = false
  traces: ChannelTraces | undefined = undefined
  /** Whether the connection's limit has left the queue without credit since the link last asked it to drain. */
  private wasAtLimit = false

  /** @throws Amqp10Error where another consumer has the queue for itself */
  constructor(
    session: LinkSession,
    attach: Composite<"attach">,
    readonly source: ConsumerSource
  ) {
    super(session, attach)
    this.name = attach.name
    this.queue = source.queue
    this.defaultSettling = source.defaultSettling
    const subscription = this.queue.consume(this, source.options)
    if (subscription === undefined) throw inExclusiveUse(this.queue)
    this.subscription = subscription
    if (this.queue.kind === "stream") session.peer.streamLinkCount++
    this.announce("created")
  }

  get unusedCredit(): number {
    return Math.max(0, this.credit - this.waiting.size)
  }

  /** For a queue that is elsewhere. At the connection's limit, the session resumes the link when there is room. */
  creditLeft(): number {
    const { session, source, unusedCredit } = this
    if (source.options.noAck || unusedCredit === 0) return unusedCredit
    const room = session.peer.unsettledMax - session.peer.unsettledCount
    this.wasAtLimit ||= room <= this.waiting.size
    if (room <= 0 && !session.hasRoom(this)) return 0
    return Math.max(0, Math.min(unusedCredit, room - this.waiting.size))
  }

  deliver(message: AmqpMessage, redelivered: boolean, delivery: Delivery | undefined): void {
    if (this.source.tests.length > 0 && !this.wants(message)) {
      if (delivery !== undefined) this.queue.ack(delivery)
      this.subscription.resume()
    } else this.offer(message, redelivered, delivery?.failures ?? 0, delivery)
  }

  cancelled(reason: "deleted" | "timeout"): void {
    const { name } = this.queue
    const error =
      reason === "deleted"
        ? new Amqp10Error("amqp:resource-deleted", `queue '${name}' has been deleted`)
        : new Amqp10Error("amqp:precondition-failed", `a message of queue '${name}' was not settled within the consumer time-out`)
    // After a time-out the queue has taken its messages back, and another consumer may hold them already.
    if (reason === "timeout") {
      this.hasTimedOut = true
      this.takeHeld()
    }
    this.session.fail(this, error)
  }

  override reviewRights(): void {
    const refusal = refusalToConsume(this.session.client, this.queue)
    if (refusal !== undefined) throw refusal
  }

  override end(failed: boolean): void {
    super.end(failed)
    this.subscription.cancel(failed)
    this.announce("deleted")
    if (this.queue.kind === "stream") this.session.peer.streamLinkCount--
    const { sent, unsent } = this.takeHeld()
    // RabbitMQ takes the end of a session for a failure, and the end of a link alone for a release.
    const isCounted = countsClose(this.session.peer, this.queue)
    const hasFailed = failed || this.defaultSettling === "retry" || (isCounted && this.session.isEnded)
    for (const { delivery } of sent) this.queue.release(delivery, hasFailed, isCounted)
    for (const delivery of unsent) this.queue.release(delivery, false)
    this.source.onEnd?.()
  }

  protected override resumeSource(): void {
    this.subscription.resume()
  }

  protected whenDrained(callback: () => void): void {
    // A queue that gets no credit seems to be empty. The drain begins again when the link is resumed.
    if (this.subscription.whenDrained === undefined || this.creditLeft() === 0) return callback()
    this.wasAtLimit = false
    this.subscription.whenDrained(() => (this.wasAtLimit && !this.isEnded ? this.whenDrained(callback) : callback()))
  }

  /** The proxy of a queue in another shard group has the counts of its last answer. */
  protected override whenCounted(callback: () => void): void {
    const { queue } = this
    if (queue instanceof RemoteQueue && queue.kind !== "stream" && hasCounts(queue)) queue.whenCurrent(callback)
    else callback()
  }

  protected available(): number | undefined {
    if (!hasCounts(this.queue)) return undefined
    return this.queue.kind === "stream" ? 0 : this.queue.counts().ready + this.waiting.size
  }

  protected sent(deliveryId: number, message: AmqpMessage, delivery: Delivery | undefined): void {
    const { session } = this
    if (delivery !== undefined) session.awaitOutcome(deliveryId, delivery, this)
    const { clientId, context, opened } = session.peer
    const spans = context.pipeline.spans
    if (spans?.isOn !== true) return
    const to = { tenant: opened?.tenant ?? "", protocol: "amqp", destination: this.queue.name, clientId } as const
    this.traces ??= new ChannelTraces()
    this.traces.delivered(spans, message, to, deliveryId, delivery !== undefined)
  }

  private announce(change: "created" | "deleted"): void {
    const { name: tag, queue, session, source } = this
    consumerChanged(session.peer, change, { channel: session.channel, tag, queue: queue.name, options: source.options })
  }

  private takeHeld() {
    const unsent: Array<Delivery> = []
    for (let offer = this.waiting.shift(); offer !== undefined; offer = this.waiting.shift())
      if (offer.delivery !== undefined) unsent.push(offer.delivery)
    return { sent: this.session.takeSent(this), unsent }
  }

  private wants(message: AmqpMessage): boolean {
    const bytes = sectionBytesOf(message)
    work.units += workUnits.rewrite + (bytes.length >> 2)
    const sections = readSections(bytes)
    const nowMs = this.session.peer.context.nowMs()
    return this.source.tests.every((test) => test(sections, nowMs))
  }
}

export const inExclusiveUse = ({ name }: Queue) => new Amqp10Error("amqp:resource-locked", `queue '${name}' is in exclusive use`)
