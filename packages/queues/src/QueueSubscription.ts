/**
 * A consumer of a queue, with what it holds.
 */
import { type Entry, entryState } from "./Entry.js"
import { Fifo } from "./core/Fifo.js"
import type { Consumer, ConsumeOptions, Subscription } from "./Queue.js"

/** What a subscription needs of its queue. */
export interface SubscriptionOwner {
  wake(): void
  whenCurrent(callback: () => void): void
  left(subscription: QueueSubscription): void
}

export class QueueSubscription implements Subscription {
  unsettled = 0
  /** The consumer said that it has no room, and nothing else since. */
  private isFull = false
  isActive = true
  /** In the order given out; kept only where the queue looks at how long they are held. Settled ones stay for a while. */
  private readonly held = new Fifo<Entry>()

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

  cancel(): void {
    if (!this.isActive) return
    this.isActive = false
    this.owner.left(this)
  }

  remember(entry: Entry): void {
    if (this.held.length > this.unsettled * 2 + 1024) this.held.filter((one) => this.holds(one))
    this.held.push(entry)
  }

  /** What it has held for the longest time. */
  oldest(): Entry | undefined {
    for (let entry = this.held.at(0); entry !== undefined; entry = this.held.at(0)) {
      if (this.holds(entry)) return entry
      this.held.shift()
    }
    return undefined
  }

  private holds(entry: Entry): boolean {
    return entry.state === entryState.held && entry.holder === this
  }
}
