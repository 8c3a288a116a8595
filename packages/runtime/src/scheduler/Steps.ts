/**
 * One long job as the scheduler sees it: a name, and the time until which the current step may run.
 */
import * as Effect from "effect/Effect"
import { thresholds } from "../Thresholds.js"
import { processScheduler, stepMsMax, stepMsMin, type TurnSource, unnamedJob } from "./Scheduler.js"

/** A job of so few items never pauses, so whether it runs synchronously does not depend on the speed of the machine. */
const unpausedItems = 32

export const isStepFull = (count: number): boolean => count >= thresholds.itemsPerStep && count % thresholds.itemsPerStep === 0

/** Paces one long job that is written with promises or callbacks: `if (steps.isDue()) await steps.pause()` between its items. */
export class Steps {
  /** Set by a job that drops its input when it falls behind. Other jobs then do not shorten its steps. */
  takesFullSteps = false
  private count = 0
  protected readonly jobBeganMs = performance.now()
  protected untilMs = this.jobBeganMs + processScheduler.current().firstStepMs(this.jobBeganMs)

  constructor(
    protected readonly jobName: string = unnamedJob,
    private readonly turnSource?: TurnSource
  ) {}

  isDue(): boolean {
    return isStepFull(++this.count) || (this.count > unpausedItems && this.isTimeOver())
  }

  /** Takes the place of `isDue` where even a few items can take long. */
  isTimeOver(): boolean {
    const nowMs = performance.now()
    const isOver = nowMs >= this.untilMs
    // The job may have waited for I/O until now, so only the time from here on is known to be its own.
    if (isOver) processScheduler.current().leave(nowMs)
    else if (nowMs - this.jobBeganMs >= stepMsMin) processScheduler.current().enter(this.jobName, nowMs)
    return isOver
  }

  /** Calls back after a turn of the event loop. */
  resume(task: () => void): void {
    const scheduler = processScheduler.current()
    const step = (): void => {
      this.untilMs = performance.now() + (this.takesFullSteps ? stepMsMax : scheduler.stepMs)
      task()
    }
    scheduler.reserveShare()
    scheduler.enqueue(this.jobName, step, this.turnSource)
  }

  pause(): Promise<void> {
    return new Promise((resolve) => this.resume(resolve))
  }
}

/** `Steps` for a job that waits for nothing but its pauses, so that its whole first step can be measured. */
export class SynchronousSteps extends Steps {
  private isInFirstStep = true

  override isTimeOver(): boolean {
    return performance.now() >= this.untilMs
  }

  override resume(task: () => void): void {
    this.endStep()
    super.resume(task)
  }

  /** The driver calls this when the job has ended. The scheduler measures the steps after a pause itself. */
  endStep(): void {
    if (this.isInFirstStep) processScheduler.current().addStep(this.jobName, performance.now() - this.jobBeganMs)
    this.isInFirstStep = false
  }
}

/** `steps.pause()` as an effect. */
export const pauseOf = (steps: Steps): Effect.Effect<void> => Effect.callback((resume) => steps.resume(() => resume(Effect.void)))

/**
 * Makes the pause for one long job, which runs it between its items. The pause lets the event loop turn once the job has taken 10 ms since
 * the last turn, or less if other jobs run too, and otherwise does nothing. Whatever the job reads may have changed after a pause.
 */
export const makePause = (name: string): Effect.Effect<void> => {
  const steps = new Steps(name)
  return Effect.suspend(() => (steps.isTimeOver() ? pauseOf(steps) : Effect.void))
}
