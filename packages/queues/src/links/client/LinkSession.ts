/**
 * The user's side of one stream to the queues of a shard group. When it ends, its calls fail, and its deliveries are lost unless the link
 * is resumable. Unanswered publishes go back to their queues, which repeat them.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import { type QueueAnswer, QueueNotice, QueueOperation, QueueReceipt, type QueueRequest } from "@effectmq/schemas/rpc/QueueLink"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { Wire, type WireHandler } from "../Wire.js"
import type { WritePressure } from "../../scheduling/WritePressure.js"
import { FanOut, type LinkedPublish, type PublishIds } from "./LinkedPublish.js"
import type { Call } from "../LinkTypes.js"
import { type DeliverySession, type LinkedConsumer, LinkedDelivery, type OpenDeliveries } from "./OpenDeliveries.js"

/** `answer` undefined: the stream has ended first. */
export type Answered = (answer: QueueAnswer | undefined, message?: QueueMessage) => void

export interface SessionOwner {
  readonly ids: PublishIds
  readonly deliveries: OpenDeliveries
  /** The first answer or notice has shown whether the session is resumable. */
  greeted(session: LinkSession): void
  notice(notice: Extract<QueueNotice, { readonly handle: number }>, message: QueueMessage | undefined): void
  closed(reason: string): void
}

const releaseMs = 250

/** What a publish costs beside its bytes while it is under way. */
export const publishBytes = 128

export class LinkSession implements WireHandler<QueueNotice>, DeliverySession {
  readonly wire: Wire<QueueRequest, QueueNotice>
  readonly consumers = new Map<number, LinkedConsumer>()
  /** Cancelled consumers whose deliveries the queue can still time out. */
  readonly formerConsumers = new Map<number, LinkedConsumer>()
  /** The epoch of the server's shard group, if the session is resumable. */
  ownerEpoch: number | undefined
  isGreeted = false
  private readonly sent = new Fifo<LinkedPublish>()
  private firstSent = 0
  private readonly calls = new Map<number, Answered>()
  private lastCall = 0
  /** Whether the server keeps source ids. The answer to the first attach tells, and no publish is sent before it. */
  private releasesSourceIds: boolean | undefined
  private readonly fanOut = new FanOut()
  private releasedCount = 0
  private isReleaseDue = false

  constructor(
    stream: NodeLink,
    private readonly time: Time,
    private readonly pressure: WritePressure,
    private readonly owner: SessionOwner
  ) {
    this.wire = new Wire(stream, time, this, QueueNotice)
  }

  publish(handle: number, publish: LinkedPublish): void {
    const { ids } = this.owner
    const message = publish.message as QueueMessage
    const { sourceId } = message
    if (!publish.isRepeat) publish.number = ids.nextNumber++
    const isCopy = this.releasesSourceIds === true && this.fanOut.isCopy(message)
    publish.bytes = (isCopy ? 0 : message.sizeBytes) + publishBytes
    this.sent.push(publish)
    this.pressure.add(publish.bytes)
    if (publish.isRepeat || message.mayBeRepeat) this.wire.begin(QueueOperation.repeat)
    const writer = this.wire.begin(isCopy ? QueueOperation.copy : QueueOperation.sourced)
    writer.bytes(sourceId === undefined ? ids.bytesOf(publish.number) : Buffer.from(sourceId, "latin1"))
    writer.varlong(handle)
    if (!isCopy) this.wire.writeMessage(message)
  }

  call(call: Call, answered: Answered): void {
    this.calls.set(++this.lastCall, answered)
    this.wire.control({ ...call, call: this.lastCall })
  }

  control(notice: QueueNotice, message: QueueMessage | undefined): void {
    const { deliveries } = this.owner
    if (notice.is === "welcome") {
      this.ownerEpoch = notice.epoch
      this.greet()
    } else if (notice.is === "lost") deliveries.loseClaims(notice.ids)
    else if (notice.is === "demoted") {
      for (const [consumer, rank] of notice.ranks) this.consumers.get(consumer)?.demoted(rank)
    } else if (notice.is === "placed") {
      const places = new Map(notice.places)
      for (const delivery of deliveries.all()) {
        const place = places.get(delivery.id)
        if (place !== undefined) delivery.place(place)
      }
    } else if (notice.is === "answer") {
      if (!this.isGreeted) this.greet()
      if (notice.delivery !== undefined) deliveries.lastId = notice.delivery.id
      this.releasesSourceIds ??= notice.releasesSourceIds
      this.releaseIdsLater()
      const answered = this.calls.get(notice.call)
      if (notice.hasMore !== true) this.calls.delete(notice.call)
      answered?.(notice, message)
    } else if (notice.is === "cancelled") {
      const consumer = this.consumers.get(notice.consumer) ?? this.formerConsumers.get(notice.consumer)
      consumer?.cancelled(notice.reason)
      if (notice.reason === "timeout") this.formerConsumers.delete(notice.consumer)
    } else if (notice.is === "alarm") {
      this.pressure.alarm = notice.reason
      this.pressure.alarmTenants = notice.tenants
    } else this.owner.notice(notice, message)
  }

  private greet(): void {
    this.isGreeted = true
    this.owner.greeted(this)
  }

  operation(operation: number, reader: ByteReader): void {
    if (operation === QueueOperation.receipts) return this.receipts(reader.varlong(), reader.varlong(), reader.varlong())
    if (operation !== QueueOperation.deliver) throw new BytesError(`the unknown operation ${operation}`)
    const consumer = this.consumers.get(reader.varlong())
    const delivery = new LinkedDelivery(this, reader.varlong(), reader.varlong(), reader.varlong(), reader.varlong())
    if (this.ownerEpoch !== undefined) {
      delivery.lane = reader.varlong()
      delivery.arrivedAtMs = reader.varlong()
      this.owner.deliveries.lastId = delivery.id
    }
    delivery.message = this.wire.readMessage()
    // For a consumer that is gone: its cancel gives the message back.
    consumer?.arrived(delivery)
  }

  closed(reason: string): void {
    this.pressure.alarm = undefined
    this.owner.closed(reason)
    // A server that keeps no ids could store a repeat twice.
    if (this.releasesSourceIds === true) this.repeatUnanswered()
    else this.receipts(this.firstSent, this.sent.length, QueueReceipt.failed)
    for (const answered of this.calls.values()) answered(undefined)
    this.calls.clear()
  }

  /** Lets the server forget the ids of the publishes that it has answered. */
  releaseIds(): void {
    const { ids } = this.owner
    const count = this.sent.at(0)?.number ?? ids.nextNumber
    if (!this.releasesSourceIds || ids.repeatCount > 0 || count <= this.releasedCount) return
    this.releasedCount = count
    this.fanOut.forget()
    this.wire.control({ is: "release-ids", before: ids.idOf(count) })
  }

  private releaseIdsLater(): void {
    if (!this.releasesSourceIds || this.isReleaseDue || this.releasedCount === this.owner.ids.nextNumber) return
    this.isReleaseDue = true
    this.time.after(releaseMs, () => {
      this.isReleaseDue = false
      this.releaseIds()
    })
  }

  private repeatUnanswered(): void {
    let bytes = 0
    for (let one = this.sent.shift(); one !== undefined; one = this.sent.shift()) {
      if (one.bytes === 0) continue
      bytes += one.bytes
      one.bytes = 0
      one.queue.repeat(one)
    }
    this.pressure.remove(bytes)
  }

  private receipts(first: number, count: number, receipt: number): void {
    const { sent } = this
    let bytes = 0
    for (let index = first - this.firstSent, end = index + count; index < end; index++) {
      const one = index >= 0 ? sent.at(index) : undefined
      if (one === undefined) throw new BytesError("a receipt for what was not published")
      if (one.bytes === 0) continue
      bytes += one.bytes
      one.bytes = 0
      one.queue.answer(one, receipt === QueueReceipt.accepted, receipt === QueueReceipt.refusedByRule)
    }
    for (; sent.at(0)?.bytes === 0; this.firstSent++) sent.shift()
    this.releaseIdsLater()
    this.pressure.remove(bytes)
  }
}
