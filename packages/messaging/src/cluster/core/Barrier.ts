/**
 * Lets a caller wait for the operations that are under way now, and not for those that begin later.
 */
import { Watermark } from "./Watermark.js"

export class Barrier {
  private readonly operations = new Watermark()
  private readonly waiters: Array<{ readonly last: number; readonly done: () => void }> = []

  /** Returns the number to pass to `end`. */
  begin(): number {
    const number = this.operations.newest + 1
    this.operations.begin(number)
    return number
  }

  end(number: number): void {
    const { operations, waiters } = this
    operations.end(number)
    while (waiters[0] !== undefined && waiters[0].last <= operations.value) waiters.shift()?.done()
  }

  wait(done: () => void): void {
    const last = this.operations.newest
    if (this.operations.value >= last) done()
    else this.waiters.push({ last, done })
  }

  /** The operations will never end, and no longer matter. */
  release(): void {
    for (const { done } of this.waiters.splice(0)) done()
  }
}
