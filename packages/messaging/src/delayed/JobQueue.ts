/**
 * Long jobs that run one after the other, a limited number of steps at a time. The owner decides when they continue.
 */
import { chargeTurn } from "@effectmq/runtime/scheduler/turns"

export class JobQueue {
  private readonly jobs: Array<Iterator<void>> = []
  private isRunning = false

  constructor(private readonly name: string) {}

  get isEmpty(): boolean {
    return this.jobs.length === 0
  }

  add(job: Iterator<void>): void {
    this.jobs.push(job)
  }

  /** Does nothing if a job calls it. */
  run(stepsMax: number): void {
    if (this.isRunning || this.isEmpty) return
    const fromMs = performance.now()
    this.isRunning = true
    try {
      for (let left = stepsMax; left > 0 && !this.isEmpty; left--) if (this.jobs[0]?.next().done === true) this.jobs.shift()
    } finally {
      this.isRunning = false
      chargeTurn(this.name, performance.now() - fromMs)
    }
  }
}
