/**
 * Messages that are in flight to one client, with what they take; and what those of all connected clients take together.
 *
 * Invariant: `AllWaiting.bytes` is the sum over the tables of connected clients, and the live queues of all.
 */
import type { Message } from "@effectmq/messaging/messages/Message"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Delivery } from "./Delivery.js"
import { PacketTable } from "./PacketTable.js"
import type { AllWaiting, DeliveryTotals, SessionOptions } from "../SessionPorts.js"
import { canUnload, unloadedBytesMin, unloadedOf } from "./UnloadedMessage.js"

/** What each client may still have, in flight and in its queue, while all together have too much. */
const crowdedBytes = 64 * 1024

/** Of the bytes that one client may have, those that it may have now. */
export const allowedBytes = (bytesMax: number, all: AllWaiting, { waitingBytesMax }: SessionOptions): number =>
  waitingBytesMax === undefined || all.bytes < waitingBytesMax ? bytesMax : Math.min(bytesMax, crowdedBytes)

/** An estimate of the memory of a delivery and of a message with its own buffer, beyond `sizeBytes`. */
export const deliveryOverheadBytes = 480

export class Inflight extends PacketTable<Delivery> {
  bytes = 0

  constructor(
    private readonly all: AllWaiting,
    private isConnected: boolean,
    private readonly totals: DeliveryTotals,
    private readonly budget: Budget
  ) {
    super()
  }

  isFull(options: SessionOptions): boolean {
    if (this.bytes >= allowedBytes(options.inflightBytesMax, this.all, options)) return true
    if (this.bytes < unloadedBytesMin) return false
    // A persistent session keeps its small messages when its client has gone, so disconnecting the client would not free them.
    const { of } = this.budget
    return this.all.bytes + this.all.offlineBytes >= (this.bytes < crowdedBytes ? of.smallInflight : of.inflight).bytesMax
  }

  /** The bytes that `unload` can free. */
  get unloadableBytes(): number {
    return this.bytes < unloadedBytesMin ? 0 : this.values().reduce((sum, one) => sum + (canUnload(one) ? one.sizeBytes : 0), 0)
  }

  /** Its client has gone. Once the offline sessions fill their share of the memory, the large messages are left to the log. */
  unload(): void {
    if (this.all.offlineBytes < this.budget.of.offlineInflight.bytesMax) return
    for (const one of this.values()) if (canUnload(one)) this.replaceMessage(one, unloadedOf(one.message as Message))
  }

  lowestOffset(source: number): number {
    let lowest = Number.POSITIVE_INFINITY
    for (const delivery of this.values()) if (delivery.source === source && delivery.offset < lowest) lowest = delivery.offset
    return lowest
  }

  override allocate(delivery: Delivery): number {
    this.add(delivery.sizeBytes + deliveryOverheadBytes)
    this.totals.inflight++
    return super.allocate(delivery)
  }

  override restore(delivery: Delivery): void {
    super.restore(delivery)
    this.totals.inflight++
    this.add(delivery.sizeBytes + deliveryOverheadBytes)
  }

  replaceMessage(delivery: Delivery, message: Delivery["message"]): void {
    if (this.get(delivery.packetId) !== delivery) return
    this.add((message?.sizeBytes ?? 0) - delivery.sizeBytes)
    delivery.message = message
  }

  land(delivery: Delivery): void {
    if (!this.delete(delivery.packetId)) return
    this.totals.inflight--
    this.add(-delivery.sizeBytes - deliveryOverheadBytes)
  }

  /** Its client has come or gone. */
  connected(isConnected: boolean): void {
    if (isConnected === this.isConnected) return
    const { bytes } = this
    if (bytes !== 0) this.add(-bytes)
    this.isConnected = isConnected
    if (bytes !== 0) this.add(bytes)
  }

  private add(bytes: number): void {
    this.bytes += bytes
    if (this.isConnected) this.all.bytes += bytes
    else this.all.offlineBytes += bytes
  }
}
