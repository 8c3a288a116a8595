/**
 * The queue of connections that have used up their work budget. They continue round-robin, and together get about one budget per turn of the
 * event loop: many busy connections delay a quiet one no longer than one does.
 */
import { chargeTurn } from "@effectmq/runtime/scheduler/turns"
import { workUnitsPerTurn } from "../budgets/ConnectionBudget.js"

/** A turn also ends after this time, in case work costs more than was charged for it. */
const turnMsMax = 15
/** Connections that become busy in the same turn have not queued yet, and each would spend a whole budget. */
const budgetsPerTurnMax = 2

export class WorkTurns {
  /** Advances once per turn in which work was recorded. */
  turn = 0
  private units = 0
  private isScheduled = false
  private readonly waiting: Array<() => void> = []

  constructor(
    private readonly schedule: (run: () => void) => void,
    readonly nowMs: () => number
  ) {}

  record(units: number): void {
    this.units += units
    this.scheduleNext()
  }

  isOver(units: number, beganMs: number): boolean {
    return units >= workUnitsPerTurn || this.nowMs() - beganMs >= turnMsMax
  }

  /** All connections together have done so much in this turn that none gets its full budget. */
  get isCrowded(): boolean {
    return this.units > budgetsPerTurnMax * workUnitsPerTurn
  }

  enqueue(task: () => void): void {
    this.waiting.push(task)
    this.scheduleNext()
  }

  private scheduleNext(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.schedule(this.next)
  }

  private readonly next = (): void => {
    this.isScheduled = false
    this.turn++
    this.units = 0
    if (this.waiting.length === 0) return
    const beganMs = this.nowMs()
    for (let left = this.waiting.length; left > 0; left--) {
      this.waiting.shift()?.()
      if (this.isOver(this.units, beganMs)) break
    }
    chargeTurn("network.busy-connections", this.nowMs() - beganMs)
    if (this.waiting.length > 0) this.scheduleNext()
  }
}
