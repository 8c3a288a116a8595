/**
 * Messages that wait in memory for one client, first in first out, with what their payloads come to.
 */
import type { Delivery } from "./Delivery.js"
import { Fifo } from "@effectmq/messaging/core/Fifo"
import { allowedBytes } from "./Inflight.js"
import type { AllWaiting, DeliveryTotals, SessionOptions } from "./SessionPorts.js"

export class DeliveryQueue {
  private deliveries = new Fifo<Delivery>()
  private sizeBytes = 0

  constructor(
    private readonly all: AllWaiting,
    private readonly totals: DeliveryTotals = { inflight: 0, queued: 0 }
  ) {}

  get size(): number {
    return this.deliveries.size
  }

  isFull(options: SessionOptions): boolean {
    if (this.size === 0) return options.queueMax === 0
    return this.size >= options.queueMax || this.sizeBytes >= allowedBytes(options.queueBytesMax, this.all, options)
  }

  push(delivery: Delivery): void {
    delivery.compact()
    this.add(delivery.sizeBytes)
    this.deliveries.push(delivery)
    this.totals.queued++
  }

  shift(): Delivery {
    const delivery = this.deliveries.shift() as Delivery
    this.add(-delivery.sizeBytes)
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
