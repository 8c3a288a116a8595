/**
 * The memory that the messages and outputs of one rule take while they are under way. The last one to be admitted may exceed the limit.
 */
export class OutputRoom {
  private usedBytes = 0
  private readonly waiters: Array<{ readonly bytes: number; readonly admit: () => void }> = []

  constructor(private readonly bytesMax: () => number) {}

  get isCongested(): boolean {
    return this.usedBytes > this.bytesMax() / 4
  }

  /** Returns false if there is no room now. */
  tryTake(bytes: number): boolean {
    if (this.waiters.length > 0 || this.usedBytes > this.bytesMax()) return false
    this.usedBytes += bytes
    return true
  }

  /** For a caller whose `tryTake` has failed. Callers are admitted in their order. */
  takeLater(bytes: number): Promise<void> {
    return new Promise((admit) => this.waiters.push({ bytes, admit }))
  }

  giveBack(bytes: number): void {
    this.usedBytes -= bytes
    while (this.usedBytes <= this.bytesMax()) {
      const waiter = this.waiters.shift()
      if (waiter === undefined) return
      this.usedBytes += waiter.bytes
      waiter.admit()
    }
  }
}
