/**
 * The memory that the messages and outputs of one rule take while they are under way. The last one to be admitted may exceed the limit.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

interface Waiter {
  readonly bytes: number
  readonly isAbandoned: () => boolean
  readonly answer: (isAdmitted: boolean) => void
}

/** The publishers of a rule that holds no more than this are never slowed for the sake of other rules. */
const guaranteedBytes = 64 * 1024

/** The sum for all rules of the process. */
let processBytes = 0

export class OutputRoom {
  private usedBytes = 0
  private waiters: Array<Waiter> = []

  constructor(private readonly bytesMax: () => number) {}

  /** On a small node, or while memory is short, a rule is also congested once it holds more than all rules have left of their share of the memory budget. */
  get isCongested(): boolean {
    if (processMemory.isAmple && !processMemory.isShort) return this.usedBytes > this.bytesMax() / 4
    const freeBytes = Math.max(guaranteedBytes, processMemory.workingBytes / 8 - processBytes)
    return this.usedBytes > Math.min(this.bytesMax() / 4, freeBytes)
  }

  /** Returns false if there is no room now. */
  tryTake(bytes: number): boolean {
    // The limit may have been raised.
    this.admitWaiters()
    if (this.usedBytes > this.bytesMax()) return false
    this.add(bytes)
    return true
  }

  /** Callers are admitted in their order. Resolves to false for an abandoned caller, so that a source that restarts does not pile up waiters. */
  takeLater(bytes: number, isAbandoned: () => boolean): Promise<boolean> {
    const { abandoned = [], wanted = [] } = Object.groupBy(this.waiters, (one) => (one.isAbandoned() ? "abandoned" : "wanted"))
    this.waiters = wanted
    for (const { answer } of abandoned) answer(false)
    return new Promise((answer) => {
      this.waiters.push({ bytes, isAbandoned, answer })
      this.admitWaiters()
    })
  }

  giveBack(bytes: number): void {
    this.add(-bytes)
    this.admitWaiters()
  }

  private add(bytes: number): void {
    this.usedBytes += bytes
    processBytes += bytes
  }

  private admitWaiters(): void {
    while (this.waiters.length > 0 && this.usedBytes <= this.bytesMax()) {
      const { answer, bytes, isAbandoned } = this.waiters.shift() as Waiter
      const isAdmitted = !isAbandoned()
      if (isAdmitted) this.add(bytes)
      answer(isAdmitted)
    }
  }
}
