/**
 * Admits the messages and outputs of one rule in their order, while those that are under way fit. The last one may exceed the limit.
 */
import { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"

interface Waiter {
  readonly bytes: number
  readonly isAbandoned: () => boolean
  readonly answer: (isAdmitted: boolean) => void
}

/** The publishers of a rule that holds no more than this are never slowed for the sake of other rules. */
const guaranteedBytes = 64 * 1024

export class OutputLine {
  /** The rule's part of the share of all rules. Beyond it, the rule's publishers are slowed. */
  private readonly fair: Allowance
  /** Beyond this, nothing more is admitted. */
  private readonly own: Allowance
  private waiters: Array<Waiter> = []

  constructor({ of }: Budget, bytesMax: () => number) {
    this.fair = of.ruleOutputs.forHolder(guaranteedBytes)
    this.own = new Allowance(() => of.ruleOutput.capped(bytesMax()), this.fair)
  }

  get isCongested(): boolean {
    return this.own.bytes > this.own.bytesMax / 4 || this.fair.freeBytes < 0
  }

  /** Returns false if there is no room now. */
  tryTake(bytes: number): boolean {
    // The limit may have been raised.
    this.admitWaiters()
    if (this.own.freeBytes < 0) return false
    this.own.take(bytes)
    return true
  }

  /** Resolves to false for an abandoned caller, so that a source that restarts does not pile up waiters. */
  takeLater(bytes: number, isAbandoned: () => boolean): Promise<boolean> {
    const { abandoned = [], wanted = [] } = Object.groupBy(this.waiters, (one) => (one.isAbandoned() ? "abandoned" : "wanted"))
    this.waiters = wanted
    for (const { answer } of abandoned) answer(false)
    return new Promise((answer) => {
      this.waiters.push({ bytes, isAbandoned, answer })
      this.admitWaiters()
    })
  }

  release(bytes: number): void {
    this.own.release(bytes)
    this.admitWaiters()
  }

  private admitWaiters(): void {
    while (this.waiters.length > 0 && this.own.freeBytes >= 0) {
      const [{ answer, bytes, isAbandoned }] = this.waiters.splice(0, 1)
      const isAdmitted = !isAbandoned()
      if (isAdmitted) this.own.take(bytes)
      answer(isAdmitted)
    }
  }
}
