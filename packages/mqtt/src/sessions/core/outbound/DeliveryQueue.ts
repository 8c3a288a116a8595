/**
 * Messages that wait in memory for one client, first in first out, with the memory that they take.
 */
import type { Delivery } from "./Delivery.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { allowedBytes, deliveryOverheadBytes } from "./Inflight.js"
import type { QueueLimit } from "./Receiver.js"
import type { AllWaiting, DeliveryTotals, SessionOptions } from "../SessionPorts.js"

export class DeliveryQueue {
  private deliveries = new Fifo<Delivery>()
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
    delivery.compact()
    this.add(delivery.sizeBytes + deliveryOverheadBytes)
    this.deliveries.push(delivery)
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

  /** Takes out what `leaves`; the rest keeps its order. */
  takeOut(leaves: (delivery: Delivery) => boolean): Array<Delivery> {
    const taken: Array<Delivery> = []
    const { deliveries } = this
    this.deliveries = new Fifo()
    this.add(-this.sizeBytes)
    this.totals.queued -= deliveries.size
    for (const delivery of deliveries.values()) {
      if (leaves(delivery)) taken.push(delivery)
      else this.push(delivery)
    }
    return taken
  }
}
