/**
 * Cancels the consumers of a queue that keep a message for too long.
 */
import type { Consumers } from "../Consumers.js"
import type { Entry } from "../Entry.js"
import type { Queue } from "../Queue.js"
import type { QueueSubscription } from "../QueueSubscription.js"

export class ConsumerTimeouts {
  /** When a consumer may have kept a message for too long. */
  dueMs = Number.POSITIVE_INFINITY

  constructor(
    private readonly queue: Pick<Queue, "release" | "settings">,
    private readonly consumers: Consumers
  ) {}

  held(entry: Entry, subscription: QueueSubscription, nowMs: number): void {
    const timeoutMs = this.timeoutMsOf(subscription)
    if (timeoutMs === undefined) return
    entry.heldSinceMs = nowMs
    subscription.remember(entry)
    this.dueMs = Math.min(this.dueMs, nowMs + timeoutMs)
  }

  check(nowMs: number): void {
    if (this.dueMs > nowMs) return
    this.dueMs = Number.POSITIVE_INFINITY
    for (const subscription of this.consumers.all()) {
      const timeoutMs = this.timeoutMsOf(subscription)
      let entry = subscription.oldest()
      if (timeoutMs === undefined || entry === undefined) continue
      if (entry.heldSinceMs + timeoutMs > nowMs) {
        this.dueMs = Math.min(this.dueMs, entry.heldSinceMs + timeoutMs)
        continue
      }
      subscription.cancel()
      for (; entry !== undefined; entry = subscription.oldest()) this.queue.release(entry, true)
      subscription.consumer.cancelled("timeout")
    }
  }

  private timeoutMsOf({ options }: QueueSubscription): number | undefined {
    return options.timeoutMs ?? this.queue.settings.consumerTimeoutMs
  }
}
