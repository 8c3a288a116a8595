/**
 * Messages that consumers gave back. Each takes its old place: they are given out again in their first order, whoever gave back first.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"

export class Returned<T> extends Fifo<T> {
  constructor(private readonly orderOf: (item: T) => number) {
    super()
  }

  giveBack(item: T): void {
    this.insert(this.indexAfter(this.orderOf(item)), item)
  }

  has(order: number): boolean {
    const index = this.indexAfter(order)
    return index > 0 && this.orderOf(this.at(index - 1) as T) === order
  }

  private indexAfter(order: number): number {
    let low = 0
    let high = this.length
    // Most come in order: look at the end first.
    if (high > 0 && this.orderOf(this.at(high - 1) as T) <= order) low = high
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.orderOf(this.at(middle) as T) <= order) low = middle + 1
      else high = middle
    }
    return low
  }
}
