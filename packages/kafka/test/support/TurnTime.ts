import { ManualTime } from "@effectmq/testing/fakes/ManualTime"

/** A task that schedules another one leaves it to the next `endTick`, as the event loop does. */
export class TurnTime extends ManualTime {
  private due: Array<() => void> = []

  override afterTick(task: () => void): void {
    this.due.push(task)
  }

  override get pending(): number {
    return this.due.length
  }

  override endTick(): void {
    for (const task of this.due.splice(0)) task()
  }
}
