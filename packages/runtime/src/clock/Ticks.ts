/**
 * Periodic work that shares wake-ups. An idle process spends more processor time on waking up than on what its timers do, so periodic
 * timers fire at whole multiples of their period: all timers whose periods are multiples of 250 ms wake the process four times a second.
 *
 * The wall clock decides only the phase. Whatever it does, two ticks are between 0.2 and 1.2 periods apart, unless the process is late.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

/** A timer may fire slightly before its tick, and must not then fire again for the same tick. */
const gapShareMin = 0.2

export const msUntilTick = (periodMs: number, nowMs = Date.now()): number => {
  const leftMs = periodMs - (nowMs % periodMs)
  return leftMs < periodMs * gapShareMin ? leftMs + periodMs : leftMs
}

export const sleepUntilTick = (periodMs: number): Effect.Effect<void> =>
  Effect.clockWith((clock) => Effect.sleep(msUntilTick(periodMs, clock.currentTimeMillisUnsafe())))

/** Takes the place of `setInterval`. */
export class Ticker {
  private timer: ReturnType<typeof setTimeout>
  private isReferenced = true

  constructor(
    private readonly periodMs: number,
    private readonly task: () => void
  ) {
    this.timer = setTimeout(this.fire, msUntilTick(periodMs))
  }

  /** The ticker no longer keeps the process alive. */
  unref(): this {
    this.isReferenced = false
    this.timer.unref()
    return this
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private readonly fire = (): void => {
    this.timer = setTimeout(this.fire, msUntilTick(this.periodMs))
    if (!this.isReferenced) this.timer.unref()
    this.task()
  }
}

/** Sleeps until `isDue` returns true at a tick. The fiber does not run for the ticks before that. If `isDue` throws, the fiber dies. */
export const sleepUntilDue = (periodMs: number, isDue: () => boolean): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    const end = (outcome: Effect.Effect<void>): void => {
      ticker.stop()
      resume(outcome)
    }
    const ticker = new Ticker(periodMs, () => {
      try {
        if (isDue()) end(Effect.void)
      } catch (defect) {
        end(Effect.die(defect))
      }
    })
    return Effect.sync(() => ticker.stop())
  })

/** Runs the task at every tick, until the scope closes or the task throws. */
export const repeatOnTicks = (periodMs: number, task: () => void): Effect.Effect<void, never, Scope> => {
  const runTask = (): boolean => {
    task()
    return false
  }
  return Effect.asVoid(Effect.forkScoped(sleepUntilDue(periodMs, runTask), { startImmediately: true }))
}

/**
 * Runs a task at once, and again after each pause, until it fails. A step of Effect's `Schedule` copies the fiber's context, which in a
 * broker made a quarter of the garbage of an idle node.
 */
export const repeatEvery =
  (pauseMs: number) =>
  <E, R>(task: Effect.Effect<unknown, E, R>): Effect.Effect<never, E, R> =>
    Effect.forever(Effect.andThen(task, Effect.sleep(pauseMs)))
