/**
 * Runs long work in small steps: some at once, and the rest in later turns of the event loop. Pieces of work take turns with each other.
 *
 * The first steps are limited only by their number, so short work never depends on the speed of the machine.
 */

export interface SlicedWork {
  /** Does a little, microseconds of it; answers whether there is more to do now. */
  step(): boolean
}

/** Steps of one piece of work before it is another's turn. */
const stepsInARow = 100

export class Slices {
  /** In the order of their turns. */
  private readonly waiting = new Set<SlicedWork>()
  /**
   * Every entry before this iterator has been deleted, and a new iterator would scan all their slots.
   * It must not be advanced while the set is empty, because it would then end for good.
   */
  private readonly nextWaiting = this.waiting.values()
  private stepsLeft: number
  private running = false
  private scheduled = false
  /** Set while work waits for the next turn. */
  private endPause: (() => () => boolean) | undefined

  constructor(
    /** Runs a task in the next turn of the event loop. */
    private readonly afterTick: (task: () => void) => void,
    /** Steps of all work together within one turn. */
    private readonly stepsPerTurn = 2000,
    /** Also limits the time of the turns in which work continues. See `shareNextTurn` in the package runtime. */
    private readonly shareNextTurn?: () => () => () => boolean
  ) {
    this.stepsLeft = stepsPerTurn
  }

  get pendingCount(): number {
    return this.waiting.size
  }

  /** Does the work until its `step` says that there is no more to do now. What is already under way goes on. */
  run(work: SlicedWork): void {
    this.waiting.add(work)
    this.scheduleTurn()
    this.goOn()
  }

  /** Visits one item in each step, and then calls `done`. */
  visit<A>(items: Iterator<A>, visit: (item: A) => void, done?: () => void): void {
    const step = () => {
      const next = items.next()
      if (next.done === true) done?.()
      else visit(next.value)
      return next.done !== true
    }
    this.run({ step })
  }

  private turn(): void {
    this.scheduled = false
    this.stepsLeft = this.stepsPerTurn
    const isTimeOver = this.endPause?.()
    this.endPause = undefined
    this.goOn(isTimeOver)
    if (this.waiting.size > 0) this.scheduleTurn()
  }

  private scheduleTurn(): void {
    if (this.scheduled) return
    this.scheduled = true
    this.afterTick(() => this.turn())
  }

  private goOn(isTimeOver?: () => boolean): void {
    if (this.running) return
    this.running = true
    try {
      while (this.stepsLeft > 0 && this.waiting.size > 0) {
        const work = this.nextWaiting.next().value as SlicedWork
        this.waiting.delete(work)
        if (this.someStepsOf(work)) this.waiting.add(work)
        // If no work waits, the steps that are left serve the next `run`, which may come much later.
        if (this.waiting.size > 0 && isTimeOver?.() === true) this.stepsLeft = 0
      }
      if (this.waiting.size > 0) this.endPause ??= this.shareNextTurn?.()
    } finally {
      this.running = false
    }
  }

  private someStepsOf(work: SlicedWork): boolean {
    for (let steps = 0; steps < stepsInARow && this.stepsLeft > 0; steps++) {
      this.stepsLeft--
      if (!work.step()) return false
    }
    return true
  }
}
