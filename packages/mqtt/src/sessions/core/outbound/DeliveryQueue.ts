/**
 * Messages that wait in memory for one client, first in first out, with the memory that they take.
 */
import type { MemberBacklog, MessageGroup } from "@effectmq/messaging/subscribers/Subscriber"
import type { Delivery } from "./Delivery.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { allowedBytes, deliveryOverheadBytes } from "./Inflight.js"
import type { QueueLimit } from "./Receiver.js"
import type { AllWaiting, DeliveryTotals, SessionOptions } from "../SessionPorts.js"

/** A returned message looks for its place among this many deliveries at the front, so that a long queue costs no quadratic time. */
const searchedMax = 1024

export class DeliveryQueue {
  private readonly deliveries = new Fifo<Delivery>()
  sizeBytes = 0

  constructor(
    private readonly all: AllWaiting,
    private readonly totals: DeliveryTotals
  ) {}

  get size(): number {
    return this.deliveries.size
  }

  values(): Iterable<Delivery> {
    return this.deliveries.values()
  }

  isFull(options: SessionOptions): boolean {
    if (this.size === 0) return options.queueMax === 0
    return this.size >= options.queueMax || this.sizeBytes >= allowedBytes(options.queueBytesMax, this.all, options)
  }

  /** For a queue that is full. */
  reachedLimit({ queueBytesMax, queueMax }: SessionOptions): QueueLimit {
    if (this.size >= queueMax) return "queueMax"
    return this.sizeBytes >= queueBytesMax ? "queueBytesMax" : "waitingBytesMax"
  }

  push(delivery: Delivery): void {
    this.count(delivery)
    this.deliveries.push(delivery)
  }

  /** Puts a message of a shared subscription before the first newer one of that subscription. */
  insertByAge(delivery: Delivery): void {
    const { deliveries } = this
    const { group, publishedAtMs } = delivery
    for (let index = 0; index < Math.min(deliveries.size, searchedMax); index++) {
      const other = deliveries.at(index) as Delivery
      if (other.group !== group || other.publishedAtMs <= publishedAtMs) continue
      this.count(delivery)
      deliveries.unshift(delivery)
      for (let at = 0; at < index; at++) deliveries.set(at, deliveries.at(at + 1) as Delivery)
      return deliveries.set(index, delivery)
    }
    this.push(delivery)
  }

  backlogOf(group: MessageGroup, options: SessionOptions): MemberBacklog | undefined {
    const { size } = this
    for (const delivery of this.deliveries.values()) {
      if (delivery.group !== group) continue
      const fill = Math.max(size / options.queueMax, this.sizeBytes / allowedBytes(options.queueBytesMax, this.all, options))
      return { oldestAtMs: delivery.publishedAtMs, count: size, roomCount: Math.max(0, Math.floor(size / fill / 2) - size) }
    }
    return undefined
  }

  private count(delivery: Delivery): void {
    delivery.compact()
    this.add(delivery.sizeBytes + deliveryOverheadBytes)
    this.totals.queued++
  }

  shift(): Delivery {
    const delivery = this.deliveries.shift() as Delivery
    this.add(-delivery.sizeBytes - deliveryOverheadBytes)
    this.totals.queued--
    return delivery
  }

  private add(bytes: number): void {
    this.sizeBytes += bytes
    this.all.bytes += bytes
  }

  /** Takes out the first deliveries that pass the test. The rest keeps its order. */
  takeOut(leaves: (delivery: Delivery) => boolean, countMax: number): Array<Delivery> {
    const { deliveries } = this
    const [taken, kept]: [Array<Delivery>, Array<Delivery>] = [[], []]
    while (taken.length < countMax && deliveries.size > 0) {
      if (leaves(deliveries.peek() as Delivery)) taken.push(this.shift())
      else kept.push(deliveries.shift() as Delivery)
    }
    for (const delivery of kept.reverse()) deliveries.unshift(delivery)
    return taken
  }
}
