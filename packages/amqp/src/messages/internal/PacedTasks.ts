/**
 * Runs tasks that publish into queues and that no connection pays for, in order: a work budget's worth per tick, and none while storage is behind.
 */
import { Fifo } from "@effectmq/messaging/core/Fifo"
import type { Time } from "@effectmq/messaging/Time"
import { workUnitsPerTurn } from "@effectmq/network/ConnectionBudget"
import type { WritePressure } from "@effectmq/queues/WritePressure"
import { work } from "../../exchanges/internal/Work.js"

/** The budget assumes optimized code, and code that runs for the first time takes many times as long. So the clock ends a tick too. */
const tickMsMax = 5
const unitsPerClockCheck = workUnitsPerTurn / 16

export class PacedTasks {
  private readonly waiting = new Fifo<() => void>()
  private spentUnits = 0
  private checkedUnits = 0
  private beganMs = 0
  private isScheduled = false
  private isRunning = false

  constructor(
    private readonly time: Pick<Time, "afterTick" | "uptimeMs">,
    private readonly isStopped: () => boolean = () => false,
    private readonly pressure?: WritePressure
  ) {}

  /** At once where nothing waits and the budget allows. */
  run(task: () => void): void {
    this.waiting.push(task)
    if (!this.isRunning) this.proceed()
  }

  private proceed(): void {
    const { pressure, waiting } = this
    this.isRunning = true
    try {
      while (waiting.length > 0 && this.spentUnits < workUnitsPerTurn && pressure?.isHigh !== true) {
        if (this.spentUnits === 0) this.beganMs = this.time.uptimeMs?.() ?? 0
        const before = work.units
        waiting.shift()?.()
        this.spend(work.units - before)
      }
    } finally {
      this.isRunning = false
    }
    if (this.isScheduled) return
    this.isScheduled = true
    if (pressure?.isHigh === true) pressure.wait(() => this.time.afterTick(this.nextTick))
    else this.time.afterTick(this.nextTick)
  }

  private spend(units: number): void {
    this.spentUnits += units
    if (this.spentUnits - this.checkedUnits < unitsPerClockCheck) return
    this.checkedUnits = this.spentUnits
    if ((this.time.uptimeMs?.() ?? 0) - this.beganMs >= tickMsMax) this.spentUnits = workUnitsPerTurn
  }

  private readonly nextTick = (): void => {
    this.isScheduled = false
    this.spentUnits = 0
    this.checkedUnits = 0
    if (this.waiting.length > 0 && !this.isStopped()) this.proceed()
  }
}
