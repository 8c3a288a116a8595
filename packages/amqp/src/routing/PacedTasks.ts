/**
 * Runs tasks that publish into queues and that no connection pays for, in order: a work budget's worth per tick, and none while storage is behind.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { Time } from "@effectmq/runtime/clock/Time"
import { workUnitsPerTurn } from "@effectmq/network/budgets/ConnectionBudget"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { work } from "@effectmq/queues/scheduling/Work"

/** The budget assumes optimized code, and code that runs for the first time takes many times as long. So the scheduler ends a tick too. */
const unitsPerClockCheck = workUnitsPerTurn / 16

export class PacedTasks {
  private readonly waiting = new Fifo<() => void>()
  private spentUnits = 0
  private checkedUnits = 0
  /** The step of this tick, once a task has run in it. */
  private steps: Steps | undefined
  private isScheduled = false
  private isRunning = false

  constructor(
    private readonly name: string,
    private readonly time: Pick<Time, "afterTick">,
    private readonly isStopped: () => boolean = () => false,
    private readonly pressure?: WritePressure
  ) {}

  /** At once where nothing waits and the budget allows. */
  run(task: () => void): void {
    this.waiting.push(task)
    if (!this.isRunning) this.proceed()
  }

  private proceed(): void {
    const { name, pressure, time, waiting } = this
    this.isRunning = true
    try {
      while (waiting.length > 0 && this.spentUnits < workUnitsPerTurn && pressure?.isHigh !== true) {
        this.steps ??= new Steps(name, time)
        const before = work.units
        waiting.shift()?.()
        this.spend(work.units - before)
      }
    } finally {
      this.isRunning = false
    }
    if (this.isScheduled) return
    this.isScheduled = true
    if (pressure?.isHigh === true) pressure.wait(() => this.pause())
    else if (waiting.length > 0) this.pause()
    else time.afterTick(this.nextTick)
  }

  private pause(): void {
    const { name, time } = this
    const steps = new Steps(name, time)
    steps.resume(() => this.beginTick(steps))
  }

  private spend(units: number): void {
    this.spentUnits += units
    if (this.spentUnits - this.checkedUnits < unitsPerClockCheck) return
    this.checkedUnits = this.spentUnits
    if (this.steps?.isTimeOver() === true) this.spentUnits = workUnitsPerTurn
  }

  private readonly nextTick = (): void => this.beginTick(undefined)

  private beginTick(steps: Steps | undefined): void {
    this.steps = this.waiting.length > 0 ? steps : undefined
    this.isScheduled = false
    this.spentUnits = 0
    this.checkedUnits = 0
    if (this.waiting.length > 0 && !this.isStopped()) this.proceed()
  }
}
