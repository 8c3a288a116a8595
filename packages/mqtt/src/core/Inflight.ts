/**
 * Messages that are in flight to one client, with what they take; and what those of all connected clients take together.
 *
 * Invariant: `AllWaiting.bytes` is the sum over the tables of connected clients, and the live queues of all.
 */
import type { Delivery } from "./Delivery.js"
import { PacketTable } from "./PacketTable.js"
import type { AllWaiting, DeliveryTotals, SessionOptions } from "./SessionPorts.js"

/** What each client may still have, in flight and in its queue, while all together have too much. */
const crowdedBytes = 64 * 1024

/** Of the bytes that one client may have, those that it may have now. */
export const allowedBytes = (bytesMax: number, all: AllWaiting, { waitingBytesMax }: SessionOptions): number =>
  waitingBytesMax === undefined || all.bytes < waitingBytesMax ? bytesMax : Math.min(bytesMax, crowdedBytes)

export class Inflight extends PacketTable<Delivery> {
  private bytes = 0

  constructor(
    private readonly all: AllWaiting,
    private isConnected: boolean,
    private readonly totals: DeliveryTotals = { inflight: 0, queued: 0 }
  ) {
    super()
  }

  isFull(options: SessionOptions): boolean {
    return this.bytes >= allowedBytes(options.inflightBytesMax, this.all, options)
  }

  override allocate(delivery: Delivery): number {
    this.add(delivery.sizeBytes)
    this.totals.inflight++
    return super.allocate(delivery)
  }

  override restore(delivery: Delivery): void {
    super.restore(delivery)
    this.totals.inflight++
    this.add(delivery.sizeBytes)
  }

  replaceMessage(delivery: Delivery, message: Delivery["message"]): void {
    if (this.get(delivery.packetId) !== delivery) return
    this.add((message?.sizeBytes ?? 0) - delivery.sizeBytes)
    delivery.message = message
  }

  land(delivery: Delivery): void {
    if (!this.delete(delivery.packetId)) return
    this.totals.inflight--
    this.add(-delivery.sizeBytes)
  }

  /** Its client has come or gone. */
  connected(isConnected: boolean): void {
    if (isConnected === this.isConnected) return
    this.isConnected = isConnected
    this.all.bytes += isConnected ? this.bytes : -this.bytes
  }

  private add(bytes: number): void {
    this.bytes += bytes
    if (this.isConnected) this.all.bytes += bytes
  }
}
