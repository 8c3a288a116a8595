/**
 * Those who wait for `Queue.whenCurrent`. Their connections wait with them, so a store that does not answer holds them only for a while.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

const waitMsMax = 1000

export class Observers {
  private readonly waiting = new Set<{ readonly position: number; readonly call: () => void }>()

  constructor(private readonly time: Time) {}

  get isEmpty(): boolean {
    return this.waiting.size === 0
  }

  add(position: number, callback: () => void, waitMs = waitMsMax): void {
    const call = (): void => {
      stop()
      if (this.waiting.delete(observer)) callback()
    }
    const observer = { position, call }
    const stop = this.time.after(waitMs, call)
    this.waiting.add(observer)
  }

  /** Calls those who wait for no more than this position. */
  notify(reached = Number.POSITIVE_INFINITY): void {
    for (const { call, position } of [...this.waiting]) if (position <= reached) call()
  }
}
