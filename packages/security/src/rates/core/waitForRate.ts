/**
 * Waits for the time that a rate has asked for. The wait ends early when the limits change, so that raising or removing one takes effect at once.
 */
import type { RateLimiter } from "./RateLimiter.js"

const checkMs = 250

export interface RateWait {
  readonly rate: Pick<RateLimiter, "revision">
  readonly time: { after(delayMs: number, task: () => void): void }
  readonly waitMs: number
  /** Asked a few times a second. True ends the wait, for example because the connection has closed. */
  readonly isOver?: (() => boolean) | undefined
}

/** Calls `done` once, and never within this call. */
export const waitForRate = ({ isOver, rate, time, waitMs }: RateWait, done: () => void): void => {
  const { revision } = rate
  const wait = (leftMs: number): void =>
    time.after(Math.min(leftMs, checkMs), () => {
      if (leftMs <= checkMs || rate.revision !== revision || isOver?.() === true) done()
      else wait(leftMs - checkMs)
    })
  wait(waitMs)
}
