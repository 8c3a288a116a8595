/**
 * Long jobs that run one after the other, a limited number of steps at a time. The owner decides when they continue.
 */
export class JobQueue {
  private readonly jobs: Array<Iterator<void>> = []
  private isRunning = false

  get isEmpty(): boolean {
    return this.jobs.length === 0
  }

  add(job: Iterator<void>): void {
    this.jobs.push(job)
  }

  /** Does nothing if a job calls it. */
  run(stepsMax: number): void {
    if (this.isRunning) return
    this.isRunning = true
    try {
      for (let left = stepsMax; left > 0 && !this.isEmpty; left--) if (this.jobs[0]?.next().done === true) this.jobs.shift()
    } finally {
      this.isRunning = false
    }
  }
}
