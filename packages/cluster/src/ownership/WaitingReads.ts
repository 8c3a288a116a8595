/**
 * Holds back reads that have no retriable error until a proof of ownership succeeds. One loop repeats the proof for all of them.
 *
 * A node that is cut off steps down within `stepDownMsMax`. A node that still has clients after that time is the best one that they can find,
 * so its reads are answered from the local state until a proof succeeds again. Time is counted in ticks, so that a pause of the process
 * does not count.
 */
export const stepDownMsMax = 10_000
/** Further reads are answered from the local state. */
export const waitingReadsMax = 50_000

const tickMs = 250
const ticksMax = stepDownMsMax / tickMs

interface Prover {
  confirm(done: (error: unknown) => void): void
  isLongCutOff?(): boolean
}

export interface Timers {
  after(delayMs: number, task: () => void): unknown
}

export class WaitingReads {
  private readonly waiting: Array<() => void> = []
  /** The number of waiting reads that arrived before the current proof began. */
  private coveredCount = 0
  private unprovenTicks = 0
  private isProving = false
  private hasFailed = false
  private isTicking = false

  constructor(
    private readonly prover: Prover,
    private readonly timers: Timers
  ) {}

  add(read: () => void): void {
    if (this.unprovenTicks >= ticksMax || this.waiting.length >= waitingReadsMax) return read()
    this.waiting.push(read)
    if (!this.hasFailed) this.prove()
  }

  private prove(): void {
    if (this.isProving) return
    this.isProving = true
    this.coveredCount = this.waiting.length
    this.prover.confirm((error) => {
      this.isProving = false
      this.hasFailed = error !== undefined
      if (!this.hasFailed) this.answerCovered()
      else if (this.prover.isLongCutOff?.() === true) this.stopWaiting()
    })
    this.scheduleTick()
  }

  private answerCovered(): void {
    this.unprovenTicks = 0
    for (const read of this.waiting.splice(0, this.coveredCount)) read()
    if (this.waiting.length > 0) this.prove()
  }

  private stopWaiting(): void {
    this.unprovenTicks = ticksMax
    this.coveredCount = 0
    for (const read of this.waiting.splice(0)) read()
  }

  /** The loop continues after the reads have been answered, in order to notice the end of the outage. */
  private get isUnproven(): boolean {
    return this.isProving || this.hasFailed
  }

  private scheduleTick(): void {
    if (this.isTicking || !this.isUnproven) return
    this.isTicking = true
    this.timers.after(tickMs, () => {
      this.isTicking = false
      if (!this.isUnproven) return
      if (++this.unprovenTicks >= ticksMax) this.stopWaiting()
      this.prove()
      this.scheduleTick()
    })
  }
}
