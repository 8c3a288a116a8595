/**
 * A consumer of a queue.
 */
import type { Consumer, ConsumeOptions, Subscription } from "../Queue.js"

/** What a subscription needs of its queue. */
export interface SubscriptionOwner {
  wake(): void
  whenCurrent(callback: () => void): void
  left(subscription: QueueSubscription, isLost?: boolean): void
}

export class QueueSubscription implements Subscription {
  unsettled = 0
  /** The consumer said that it has no room, and nothing else since. */
  private isFull = false
  isActive = true

  constructor(
    readonly consumer: Consumer,
    readonly options: ConsumeOptions,
    private readonly owner: SubscriptionOwner
  ) {}

  canTake(): boolean {
    const { prefetch } = this.options
    if (this.isFull || (prefetch !== 0 && this.unsettled >= prefetch)) return false
    if (this.consumer.hasRoom()) return true
    this.isFull = true
    return false
  }

  resume(): void {
    this.isFull = false
    if (this.isActive) this.owner.wake()
  }

  whenDrained(callback: () => void): void {
    this.resume()
    this.owner.whenCurrent(callback)
  }

  cancel(isLost?: boolean): void {
    if (!this.isActive) return
    this.isActive = false
    this.owner.left(this, isLost)
  }
}
