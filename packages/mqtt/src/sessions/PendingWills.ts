/**
 * The wills that are on their way to their subscribers. A new connection of the same client waits for them, so that its first publish does
 * not overtake the will of its predecessor [MQTT-3.1.4-3].
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { endingMsMax } from "./EndingSessions.js"

interface Pending {
  count: number
  readonly waiters: Set<(isPublished: boolean) => void>
}

export class PendingWills {
  private readonly pendingByClientId = new Map<string, Pending>()

  constructor(
    private readonly time: Pick<Time, "after">,
    private readonly onPublished: (clientId: string) => void
  ) {}

  has(clientId: string): boolean {
    return this.pendingByClientId.has(clientId)
  }

  /** Returns the function to call when the will has arrived. */
  add(clientId: string): () => void {
    const pending = this.pendingByClientId.get(clientId) ?? { count: 0, waiters: new Set() }
    this.pendingByClientId.set(clientId, pending)
    pending.count++
    return () => {
      if (--pending.count > 0) return
      this.pendingByClientId.delete(clientId)
      this.onPublished(clientId)
      for (const waiter of pending.waiters) waiter(true)
    }
  }

  /** Calls back once the client's wills have arrived, and at once if none is pending. Passes false after `endingMsMax`. */
  whenPublished(clientId: string, done: (isPublished: boolean) => void): void {
    const waiters = this.pendingByClientId.get(clientId)?.waiters
    if (waiters === undefined) return done(true)
    const waiter = (isPublished: boolean): void => {
      stop()
      waiters.delete(waiter)
      done(isPublished)
    }
    const stop = this.time.after(endingMsMax, () => waiter(false))
    waiters.add(waiter)
  }
}
