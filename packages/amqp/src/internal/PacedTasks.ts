/**
 * Runs tasks that publish into queues and that no connection pays for, in order: a work budget's worth per tick, and none while storage is behind.
 */
import { Fifo } from "@effectmq/messaging/core/Fifo"
import type { Time } from "@effectmq/messaging/Time"
import { workUnitsPerTurn } from "@effectmq/network/ConnectionBudget"
import type { WritePressure } from "../queue/WritePressure.js"
import { work } from "./Work.js"

export class PacedTasks {
  private readonly waiting = new Fifo<() => void>()
  private spentUnits = 0
  private isScheduled = false
  private isRunning = false

  constructor(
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
    const { pressure, waiting } = this
    this.isRunning = true
    try {
      while (waiting.length > 0 && this.spentUnits < workUnitsPerTurn && pressure?.isHigh !== true) {
        const before = work.units
        waiting.shift()?.()
        this.spentUnits += work.units - before
      }
    } finally {
      this.isRunning = false
    }
    if (this.isScheduled) return
    this.isScheduled = true
    if (pressure?.isHigh === true) pressure.wait(() => this.time.afterTick(this.nextTick))
    else this.time.afterTick(this.nextTick)
  }

  private readonly nextTick = (): void => {
    this.isScheduled = false
    this.spentUnits = 0
    if (this.waiting.length > 0 && !this.isStopped()) this.proceed()
  }
}
