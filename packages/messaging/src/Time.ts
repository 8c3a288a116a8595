/**
 * Time as messaging takes it: given from outside, so that a simulation can hold it.
 */
import type { Time } from "@effectmq/queues/Time"

export type { Time }

/** The host's clock and event loop. */
export const systemTime: Time = {
  nowMs: () => Date.now(),
  uptimeMs: () => performance.now(),
  afterTick: (task) => {
    setImmediate(task)
  },
  after: (delayMs, task) => {
    // A host timer holds 2^31-1 ms at most; who waits longer looks again then.
    const timer = setTimeout(task, Math.min(Math.max(delayMs, 0), 2_147_483_647))
    return () => clearTimeout(timer)
  }
}
