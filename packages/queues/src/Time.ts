/**
 * Time as queues and messaging take it: given from outside, so that a simulation can hold it.
 */
export interface Time {
  /** Wall clock, ms since 1970. Order and durability never depend on it. */
  nowMs(): number
  /** ms by a clock that nobody sets, for how long somebody was silent; where it is missing, the wall clock serves. */
  uptimeMs?(): number
  /** Runs the task after what this turn of the event loop still brings: what gathers until then goes out together. */
  afterTick(task: () => void): void
  /** Runs the task after about that long; returns how to stop it. */
  after(delayMs: number, task: () => void): () => void
}
